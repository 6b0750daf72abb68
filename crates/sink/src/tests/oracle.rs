//! Says from a script alone which pages are due, and compares that with what was heard. It uses nothing of the
//! daemon.

use super::{
    play::{Heard, Page, Receiver},
    script::{Fault, MINUTE, Ms, SECOND, Script, Span},
};

/// How often the truth is looked at.
const STEP: Ms = 250;

/// For so long a new instance is starting.
const START: Ms = 5 * MINUTE;

/// Spells that follow each other within this time are one outage.
const PAUSE: Ms = MINUTE;

/// So long an outage may take to page: detection, the wait for its cause, and a restart of the daemon.
pub(super) const NOTICED: Ms = 50 * SECOND;
const ERRORS_NOTICED: Ms = 8 * MINUTE;

/// So long after its end it may still ring.
const AFTERMATH: Ms = 12 * SECOND;

/// Two receivers ring, and hear of the end, less than this apart.
const SKEW: Ms = 5 * SECOND;

/// What one person would be woken for.
#[derive(Debug)]
struct Outage {
    /// The service that has failed first, or the host.
    root: String,
    /// The services that it takes down.
    services: Vec<&'static str>,
    span: Span,
    is_intermittent: bool,
    /// For how long no window has muted it; when that first exceeded the delay, and also the time to notice it.
    audible: Ms,
    may_page: Option<Ms>,
    must_page: Option<Ms>,
    spells: u32,
    /// Whether it begins as a dependency recovers, and so first looks like the rest of that outage.
    is_sequel: bool,
    /// Whether it is several that have fallen silent together.
    is_mixed: bool,
}

/// A service or a host that has fallen silent, with the index of its outage.
struct Silence {
    root: String,
    began: Ms,
    outage: usize,
}

/// Whether a service is out of order, and if so whether only by intermittent errors.
pub(super) fn is_out(script: &Script, service: &str, at: Ms) -> Option<bool> {
    let (mut failing, mut erring, mut serving, mut starting) = (0, 0, 0, 0);
    for index in script.instances_of(service) {
        let instance = &script.instances[index];
        match script.fault(index, at) {
            _ if !instance.registered.contains(&at) => {}
            _ if at < instance.starts && at < instance.registered.start + START => starting += 1,
            None => serving += 1,
            Some(Fault::Errs(200..1000)) => erring += 1,
            Some(_) => failing += 1,
        }
    }
    let is_down = failing > serving + erring || (serving + erring == 0 && starting > 0);
    (is_down || erring > serving).then_some(!is_down)
}

/// How long a dependent has to recover after its dependency. The manual gives it longer in a cluster.
pub(super) const fn grace(script: &Script) -> Ms {
    if script.peers == 0 { MINUTE } else { 2 * MINUTE }
}

fn root(script: &Script, service: &str, at: Ms) -> String {
    let own = script.instances_of(service);
    let is_silent = |it: &usize| script.own_fault(*it, at) == Some(Fault::IsSilent);
    let host = script.instances[own[0]].host;
    let there: Vec<_> =
        (0..script.instances.len()).filter(|it| script.instances[*it].host == host).collect();
    match script.service(service).needs {
        _ if there.len() > 1 && there.iter().all(is_silent) => format!("host=10.0.0.{host}"),
        Some(needed)
            if script.own_fault(own[0], at).is_none() && script.fault(own[0], at).is_some() =>
        {
            root(script, needed, at)
        }
        _ => service.to_owned(),
    }
}

/// Silent services that fail within the time `alike` of each other are one outage.
fn outages(script: &Script, alike: Ms) -> Vec<Outage> {
    let mut all: Vec<Outage> = Vec::new();
    let mut silences: Vec<Silence> = Vec::new();
    for at in (0..script.length / STEP).map(|step| step * STEP) {
        for service in script.services.iter().map(|it| it.name) {
            let Some(is_intermittent) = is_out(script, service, at) else { continue };
            let root = root(script, service, at);
            let known = all.iter().position(|it| it.root == root && at < it.span.end + PAUSE);
            let joined =
                silences.iter().find(|it| it.root == root && at < all[it.outage].span.end + PAUSE);
            let mut known = known.or(joined.map(|it| it.outage));
            let mut own = script.instances_of(service).into_iter();
            if known.is_none() && own.any(|it| script.own_fault(it, at) == Some(Fault::IsSilent)) {
                known = silences.last().filter(|it| at < it.began + alike).map(|it| it.outage);
                let outage = known.unwrap_or(all.len());
                silences.push(Silence { root: root.clone(), began: at, outage });
                if known.is_some() {
                    // The page rings for the first, and may not know the cause of the others yet.
                    all[outage].is_mixed = true;
                }
            }
            let index = known.unwrap_or_else(|| {
                let (services, span, audible, spells) = (Vec::new(), at..at, 0, 1);
                let is_sequel =
                    all.iter().any(|it| it.span.end == at && it.services.contains(&service));
                all.push(Outage {
                    root,
                    services,
                    span,
                    is_intermittent,
                    audible,
                    may_page: None,
                    must_page: None,
                    spells,
                    is_sequel,
                    is_mixed: false,
                });
                all.len() - 1
            });
            let is_muted = script.windows.iter().any(|it| it.0 == service && it.1.contains(&at));
            all[index].extend(service, at, is_muted, script);
        }
    }
    all
}

impl Outage {
    fn extend(&mut self, service: &'static str, at: Ms, is_muted: bool, script: &Script) {
        let delay = script.notify_after;
        if !self.services.contains(&service) {
            self.services.push(service);
        }
        if at < self.span.end {
            return;
        }
        self.spells += u32::from(at > self.span.end);
        self.span.end = at + STEP;
        if is_muted {
            return;
        }
        self.audible += STEP;
        if at + STEP >= self.span.start + delay {
            self.may_page.get_or_insert(at);
        }
        // A part of each crash passes before it is noticed.
        let unnoticed =
            Ms::from(self.spells - 1) * 6 * SECOND + Ms::from(self.is_sequel) * grace(script);
        let needed = if self.is_intermittent { ERRORS_NOTICED } else { NOTICED + unnoticed };
        if self.audible >= needed + delay {
            self.must_page.get_or_insert(at);
        }
    }

    /// Whether a page may be about it.
    fn explains(&self, page: &Page) -> bool {
        let first = page.services.iter().filter(|(_, at)| **at == page.rang);
        self.may_page.is_some_and(|at| (at - STEP..self.span.end + AFTERMATH).contains(&page.rang))
            && first.into_iter().any(|(name, _)| self.services.contains(&name.as_str()))
    }

    /// Whether the third page within two minutes has told of it in time. An update may take a minute.
    fn joins_third(&self, pages: &[&Page]) -> bool {
        let thirds = pages.windows(3).filter(|it| it[2].rang - it[0].rang < 2 * MINUTE + AFTERMATH);
        let named =
            thirds.flat_map(|it| self.services.iter().filter_map(|name| it[2].services.get(*name)));
        named.copied().any(|at| Some(at - MINUTE) <= self.must_page)
    }

    fn check(&self, pages: &[&Page]) -> Result<(), &'static str> {
        let own: Vec<_> = pages.iter().filter(|it| self.explains(it)).collect();
        match own[..] {
            [_, _, ..] => Err("a double page"),
            [page] if page.ended.is_none() => Err("a page that never ends"),
            [page] if page.ended < Some(self.span.end) && !self.is_intermittent => {
                Err("a false end")
            }
            [page]
                if self.root.starts_with("host")
                    && !self.is_mixed
                    && !page.cause.contains(&self.root) =>
            {
                Err("a page without the common cause")
            }
            [page] if self.must_page.is_some_and(|at| page.rang > at) => Err("a late page"),
            [] if self.must_page.is_some() && !self.joins_third(pages) => Err("a lost page"),
            _ => Ok(()),
        }
    }
}

/// Whether the pager and Alertmanager tell the same story of an outage, whichever that is.
fn agreement(outage: &Outage, heard: &Heard) -> Result<(), String> {
    let of =
        |receiver| heard.pages.iter().find(|it| it.receiver == receiver && outage.explains(it));
    match (of(Receiver::Pager), of(Receiver::Alertmanager)) {
        (None, None) => Ok(()),
        (Some(page), None) | (None, Some(page)) => Err(format!("only {:?} rings", page.receiver)),
        (Some(pager), Some(alert)) => {
            let rang = pager.rang - alert.rang;
            let ended = pager.ended.zip(alert.ended).map_or(0, |(pager, alert)| pager - alert);
            if rang.abs().max(ended.abs()) >= SKEW {
                return Err(format!("the pager rings {rang} ms later, and ends {ended} ms later"));
            }
            Ok(())
        }
    }
}

/// Takes the pages of one receiver.
pub(super) fn check_rate(pages: &[&Page]) -> Result<(), String> {
    let dense = pages.windows(4).find(|it| it[3].rang - it[0].rang < 2 * MINUTE);
    dense.map_or(Ok(()), |it| Err(format!("a fourth ring within two minutes: {:?}", it[3])))
}

/// Whether two silences are seen to begin within an interval depends on when they are probed. So any limit up to three
/// intervals may make them one.
pub(super) fn check(script: &Script, heard: &Heard) -> Result<(), String> {
    let is_right = |seconds| check_with(script, heard, seconds * SECOND).is_ok();
    let strict = check_with(script, heard, SECOND);
    strict
        .or_else(|fault| if (1..=6).map(|nth| nth * 5).any(is_right) { Ok(()) } else { Err(fault) })
}

fn check_with(script: &Script, heard: &Heard, alike: Ms) -> Result<(), String> {
    let outages = outages(script, alike);
    for receiver in [Receiver::Pager, Receiver::Alertmanager] {
        let pages: Vec<_> = heard.pages.iter().filter(|it| it.receiver == receiver).collect();
        if let Some(page) = pages.iter().find(|page| !outages.iter().any(|it| it.explains(page))) {
            return Err(format!("a false page: {page:?}"));
        }
        check_rate(&pages)?;
        for outage in &outages {
            outage
                .check(&pages)
                .map_err(|fault| format!("{fault} at {receiver:?} for {outage:?}"))?;
        }
    }
    for outage in &outages {
        agreement(outage, heard).map_err(|fault| format!("{fault} for {outage:?}"))?;
    }
    // It can have failed again just before the message.
    let still_fails = |(at, service): &&(Ms, String)| {
        (0..20).all(|ago| is_out(script, service, at - ago * SECOND) == Some(false))
    };
    heard
        .resolved
        .iter()
        .find(still_fails)
        .map_or(Ok(()), |it| Err(format!("falsely resolved: {it:?}")))
}
