//! Resolves names to addresses, and bridges outages of the resolver.
//!
//! If a name does not exist or has no address, that is a failure of the target: its operator forgot
//! or removed the name. So is a name that the resolver fails for while it resolves others
//! ([`super::witnesses`]). A resolver that is down, slow or failing (SERVFAIL) for all says nothing
//! about the target. In that case the last known addresses are used for up
//! to ten more minutes; after that, probes are inconclusive. People are told meanwhile ([`super::outage`]).
//!
//! An answer that arrives after its probe has stopped waiting is kept for the next probe
//! ([`super::late`]), however long the check's interval is.
//!
//! Names are looked up by the system's resolver ([`super::system`]), or by the check's own resolver
//! if it has one ([`super::stub`]).
//!
//! Two kinds of names are never looked up (RFC 6761): `localhost` is 127.0.0.1, then `::1`, even
//! without `/etc/hosts`, and names in `invalid` do not exist.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use rollcall_model::{Reason, sync::Mutex};

use super::{
    late::Late,
    outage::{Failing, ResolverOutage},
    stub,
    system::System,
    test_zone::TestZone,
    witnesses::Witnesses,
};
use crate::{
    dial::{self, Addresses, Family},
    fault::Fault,
};

/// How long the last known addresses of a name are used while it cannot be resolved. Long enough
/// for most outages of a resolver, and short compared with the time for which a released address
/// usually stays unused.
const GOOD_FOR: Duration = Duration::from_secs(600);

/// How long an answer that came too late is kept if no probe has used it yet: enough for a daily
/// check.
const UNUSED_FOR: Duration = Duration::from_secs(2 * 86_400);

/// Maximum number of names whose last known addresses are kept: about 3 MB with a few addresses
/// each. Further names have nothing to fall back on.
const MAX_KEPT: usize = 16 * 1024;

/// Minimum time between clean-ups that remove expired addresses to make room for new names.
const SWEEP: Duration = Duration::from_secs(60);

/// What is looked up: a name, at which resolver, and which of its addresses.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Question {
    pub(super) name: ArcStr,
    pub(super) resolver: Option<SocketAddr>,
    family: Family,
    extent: Extent,
}

/// How complete the addresses must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Extent {
    /// Some addresses suffice, though all are better.
    Some,
    /// All addresses, of both families.
    All,
}

/// The addresses of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) ips: Vec<IpAddr>,
    /// Whether these are all; otherwise, one family could not be resolved.
    pub(super) is_whole: bool,
}

impl Question {
    /// What to look up for a check.
    pub(super) fn of(name: &ArcStr, dial: &dial::Spec) -> Self {
        let (name, resolver) = (name.clone(), dial.resolver);
        let family = if resolver.is_some() { dial.usable() } else { Family::Any };
        let extent = match dial.addresses {
            Addresses::First => Extent::Some,
            Addresses::Each => Extent::All,
        };
        Self { name, resolver, family, extent }
    }

    /// The question whether the name has any address at all.
    pub(super) fn for_any(&self) -> Self {
        Self { extent: Extent::Some, ..self.clone() }
    }
}

/// Why a name has no addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Miss {
    /// It certainly does not exist, has no address, or cannot be resolved although others can.
    Absent(String),
    /// The resolver could not answer.
    Unknown(String),
    /// This host could not ask, or cannot use the answer.
    Ours(String),
}

/// Resolves names, and remembers their addresses in case resolving fails later.
#[derive(Debug, Default)]
pub(crate) struct Names {
    system: System,
    good: Arc<Mutex<Good>>,
    late: Late<Question>,
    witnesses: Witnesses,
    /// Whether each lookup stands alone: neither known addresses nor other names are used.
    pub(crate) is_forgetful: bool,
}

/// The last known addresses of names.
#[derive(Debug, Default)]
struct Good {
    kept: HashMap<Question, LastAnswer>,
    swept: Option<Instant>,
    failing: Failing,
}

/// The last answer to a question.
#[derive(Debug)]
struct LastAnswer {
    /// The addresses, or why there certainly are none.
    answer: Result<Vec<IpAddr>, Miss>,
    since: Instant,
    /// Whether it came too late for its probe, and no other has used it.
    is_unused: bool,
}

/// A lookup that continues in the background if it is dropped before its end.
struct Lookup<'a> {
    names: &'a Names,
    question: &'a Question,
    rest: Option<BoxFuture<'static, Result<Found, Miss>>>,
}

impl Lookup<'_> {
    /// Waits for the answer. Can be cancelled and called again.
    async fn answer(&mut self) -> Result<Found, Miss> {
        let start = || self.names.start(self.question.clone());
        let answer = self.rest.get_or_insert_with(start).await;
        self.rest = None;
        answer
    }
}

impl Drop for Lookup<'_> {
    fn drop(&mut self) {
        let Some(rest) = self.rest.take() else { return };
        let (good, question) = (Arc::clone(&self.names.good), self.question.clone());
        self.names.late.finish(self.question, async move {
            let answer = rest.await;
            good.lock().remember_late(&question, answer);
        });
    }
}

impl Names {
    pub(crate) fn new(zone: TestZone) -> Self {
        Self { witnesses: Witnesses::new(zone), ..Self::default() }
    }

    /// The counterpart for checks registered through the API: shares the known addresses, but does
    /// its own lookups.
    pub(crate) fn for_api(&self) -> Self {
        let (good, witnesses) = (Arc::clone(&self.good), self.witnesses.clone());
        Self { system: self.system.for_api(), good, witnesses, ..Self::default() }
    }

    /// A lookup that can outlive its probe.
    fn start(&self, question: Question) -> BoxFuture<'static, Result<Found, Miss>> {
        let system = self.system.clone();
        if self.is_forgetful {
            return Box::pin(look_up(system, question));
        }
        let (witnesses, good) = (self.witnesses.clone(), Arc::clone(&self.good));
        let ask = move |question| look_up(system.clone(), question);
        Box::pin(async move {
            let began = Instant::now();
            let answer = witnesses.resolve(&question, &ask).await;
            match &answer {
                Ok(_) | Err(Miss::Absent(_)) => good.lock().failing.answered(&question),
                Err(Miss::Unknown(text)) => good.lock().failing.failed(&question, began, text),
                Err(Miss::Ours(_)) => {}
            }
            answer
        })
    }

    /// `None` while the resolvers answer.
    pub(crate) fn outage(&self) -> Option<ResolverOutage> {
        let good = self.good.lock();
        good.failing.outage(|question| {
            let kept = good.kept.get(question).filter(|it| it.answer.is_ok())?;
            Some(kept.since + GOOD_FOR)
        })
    }

    /// The addresses of a name that a check may use, in the order to try them. Falls back to the
    /// last known addresses after half of the time left, so that there is time to use them.
    pub(super) async fn find(
        &self,
        name: &ArcStr,
        dial: &dial::Spec,
        deadline: Instant,
    ) -> Result<Vec<IpAddr>, Fault> {
        let question = Question::of(name, dial);
        let found = match known(name) {
            Some(found) => found,
            None => self.ask(&question, deadline).await,
        };
        let found = found.map_err(|miss| match miss {
            Miss::Absent(text) => Fault::new(Reason::Dns, text),
            Miss::Unknown(text) | Miss::Ours(text) => Fault::inconclusive(Reason::Dns, text),
        })?;
        let arranged = dial.arrange(found);
        if arranged.is_empty() {
            let detail = format!("`{name}` has no address of the requested family");
            return Err(Fault::new(Reason::Dns, detail));
        }
        Ok(arranged)
    }

    /// The resolver's answer, or the last known addresses if it cannot answer.
    async fn ask(&self, question: &Question, deadline: Instant) -> Result<Vec<IpAddr>, Miss> {
        let mut lookup = Lookup { names: self, question, rest: None };
        let now = Instant::now();
        let half = now + deadline.saturating_duration_since(now) / 2;
        let found = match timeout_at(half, lookup.answer()).await {
            Ok(found) => found,
            Err(_elapsed) => match self.recall(question) {
                Some(known) => return known,
                None => lookup.answer().await,
            },
        };
        match found {
            Ok(found) => {
                self.good.lock().remember(question, &found, false);
                Ok(found.ips)
            }
            Err(miss @ (Miss::Unknown(_) | Miss::Ours(_))) => {
                self.recall(question).unwrap_or(Err(miss))
            }
            Err(Miss::Absent(text)) => {
                self.good.lock().kept.remove(question);
                Err(Miss::Absent(text))
            }
        }
    }

    /// The last answer, if it is still usable.
    fn recall(&self, question: &Question) -> Option<Result<Vec<IpAddr>, Miss>> {
        if self.is_forgetful {
            return None;
        }
        let mut good = self.good.lock();
        let kept = good.kept.get_mut(question).filter(|kept| kept.is_usable())?;
        kept.is_unused = false;
        Some(kept.answer.clone())
    }
}

impl LastAnswer {
    fn is_usable(&self) -> bool {
        self.since.elapsed() <= if self.is_unused { UNUSED_FOR } else { GOOD_FOR }
    }
}

impl Good {
    fn remember(&mut self, question: &Question, found: &Found, is_unused: bool) {
        // An incomplete answer does not replace known addresses that are still usable.
        let is_recent = |kept: &LastAnswer| kept.answer.is_ok() && kept.since.elapsed() <= GOOD_FOR;
        if !found.is_whole && self.kept.get(question).is_some_and(is_recent) {
            return;
        }
        // Per family, keep as many addresses as can be used, plus one to show that there are more:
        // a name may have a thousand.
        let mut room = [dial::MAX_ASKED + 1; 2];
        let has_room = |ip: &&IpAddr| {
            let left = &mut room[usize::from(ip.is_ipv4())];
            let has_room = *left > 0;
            *left = left.saturating_sub(1);
            has_room
        };
        self.keep(question, Ok(found.ips.iter().filter(has_room).copied().collect()), is_unused);
    }

    /// Keeps an answer that no probe waited for.
    fn remember_late(&mut self, question: &Question, answer: Result<Found, Miss>) {
        match answer {
            Ok(found) => self.remember(question, &found, true),
            Err(absent @ Miss::Absent(_)) => self.keep(question, Err(absent), true),
            Err(Miss::Unknown(_) | Miss::Ours(_)) => {}
        }
    }

    fn keep(&mut self, question: &Question, answer: Result<Vec<IpAddr>, Miss>, is_unused: bool) {
        let now = Instant::now();
        let new = LastAnswer { answer, since: now, is_unused };
        if let Some(kept) = self.kept.get_mut(question) {
            *kept = new;
            return;
        }
        if self.kept.len() >= MAX_KEPT && self.swept.is_none_or(|last| now - last >= SWEEP) {
            self.swept = Some(now);
            self.kept.retain(|_, kept| kept.since.elapsed() <= GOOD_FOR);
        }
        if self.kept.len() < MAX_KEPT {
            self.kept.insert(question.clone(), new);
        }
    }
}

async fn look_up(system: System, question: Question) -> Result<Found, Miss> {
    let Question { name, resolver, family, extent } = question;
    if let Some(at) = resolver {
        return stub::ask(at, &name, family, extent).await;
    }
    let ips = match extent {
        Extent::Some => system.find(&name).await?,
        Extent::All => system.find_all(&name).await?,
    };
    Ok(Found { ips, is_whole: true })
}

/// The answer for names that are never looked up.
fn known(name: &str) -> Option<Result<Vec<IpAddr>, Miss>> {
    let bare = name.trim_end_matches('.');
    let top = bare.rsplit('.').next().unwrap_or(bare);
    if bare.eq_ignore_ascii_case("localhost") {
        return Some(Ok(vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]));
    }
    let is_invalid = top.eq_ignore_ascii_case("invalid");
    is_invalid.then(|| Err(Miss::Absent(format!("`{name}` does not exist, by definition"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn question(name: &str) -> Question {
        Question::of(&name.into(), &dial::Spec::default())
    }

    fn whole(ips: &[IpAddr]) -> Found {
        Found { ips: ips.to_vec(), is_whole: true }
    }

    /// One probe's attempt to resolve `shop`, whose lookup takes five seconds and ends like this.
    async fn slowly(names: &Names, answer: Result<Found, Miss>) {
        let rest = Box::pin(async {
            tokio::time::sleep(Duration::from_secs(5)).await;
            answer
        });
        let mut lookup = Lookup { names, question: &question("shop"), rest: Some(rest) };
        timeout_at(Instant::now() + Duration::from_secs(2), lookup.answer()).await.unwrap_err();
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_answer_is_kept_for_the_next_probe_of_an_hourly_check() {
        let (names, shop) = (Names::default(), question("shop"));
        let (ip, hour) = (IpAddr::from(Ipv4Addr::LOCALHOST), Duration::from_secs(3600));
        slowly(&names, Ok(whole(&[ip]))).await;
        assert_eq!(names.recall(&shop), None);
        tokio::time::sleep(hour).await;
        assert_eq!(names.recall(&shop), Some(Ok(vec![ip])));
        slowly(&names, Err(Miss::Unknown("no server answers".into()))).await;
        tokio::time::sleep(hour).await;
        assert_eq!(names.recall(&shop), None, "it has been used, and is too old");
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_answer_that_the_name_is_gone_replaces_its_addresses() {
        let (names, shop) = (Names::default(), question("shop"));
        names.good.lock().remember(&shop, &whole(&[Ipv4Addr::LOCALHOST.into()]), false);
        let gone = Miss::Absent("no such name".into());
        slowly(&names, Err(gone.clone())).await;
        tokio::time::sleep(Duration::from_secs(8)).await;
        assert_eq!(names.recall(&shop), Some(Err(gone)));
    }

    #[test]
    fn names_of_the_standard_are_not_looked_up() {
        let both = [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()];
        for name in ["localhost", "LocalHost."] {
            assert_eq!(known(name).unwrap().unwrap(), both, "{name}");
        }
        for name in ["shop.invalid", "INVALID", "a.b.invalid."] {
            assert!(matches!(known(name), Some(Err(Miss::Absent(_)))), "{name}");
        }
        for name in ["invalid.example", "localhost.example", "localhost6", "shop"] {
            assert_eq!(known(name), None, "{name}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn what_was_good_last_serves_for_ten_minutes() {
        let names = Names::default();
        let (shop, ip) = (question("shop"), IpAddr::from(Ipv4Addr::LOCALHOST));
        names.good.lock().remember(&shop, &whole(&[ip]), false);
        tokio::time::advance(GOOD_FOR).await;
        assert_eq!(names.recall(&shop), Some(Ok(vec![ip])));
        assert_eq!(names.recall(&question("other")), None);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(names.recall(&shop), None);
        names.good.lock().remember(&shop, &whole(&[ip]), false);
        assert_eq!(names.recall(&shop), Some(Ok(vec![ip])));
    }

    #[tokio::test(start_paused = true)]
    async fn names_beyond_the_bound_are_kept_once_others_are_too_old() {
        let names = Names::default();
        let ip = IpAddr::from(Ipv4Addr::LOCALHOST);
        for n in 0..=MAX_KEPT {
            names.good.lock().remember(&question(&n.to_string()), &whole(&vec![ip; 1000]), false);
        }
        assert_eq!(names.good.lock().kept.len(), MAX_KEPT);
        assert_eq!(names.recall(&question(&MAX_KEPT.to_string())), None);
        assert_eq!(names.recall(&question("0")).unwrap().unwrap().len(), dial::MAX_ASKED + 1);
        tokio::time::advance(GOOD_FOR + SWEEP).await;
        names.good.lock().remember(&question("new"), &whole(&[ip]), false);
        assert_eq!(names.good.lock().kept.len(), 1);
        assert_eq!(names.recall(&question("new")), Some(Ok(vec![ip])));
    }

    #[tokio::test(start_paused = true)]
    async fn a_part_of_the_addresses_does_not_take_the_place_of_all() {
        let names = Names::default();
        let (shop, ips) = (question("shop"), [1, 2].map(|n| IpAddr::from([10, 0, 0, n])));
        let part = Found { ips: vec![ips[0]], is_whole: false };
        names.good.lock().remember(&shop, &whole(&ips), false);
        names.good.lock().remember(&shop, &part, false);
        assert_eq!(names.recall(&shop), Some(Ok(ips.to_vec())));
        tokio::time::advance(GOOD_FOR + Duration::from_secs(1)).await;
        names.good.lock().remember(&shop, &part, false);
        assert_eq!(names.recall(&shop), Some(Ok(part.ips)));
    }
}
