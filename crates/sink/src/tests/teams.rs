//! The teams of a world: how they are set up, what they do, and what each is due by the script alone.

use std::{collections::BTreeSet, sync::Mutex};

use arcstr::ArcStr;
use serde_json::json;

use rollcall_monitor::{incidents::Incidents, profiles::LabelKeys};

use super::{
    oracle::{NOTICED, grace, is_out},
    play::{Heard, Page, Said},
    reminders::{SLACK, UNNOTICED, may_worsen, seconds},
    script::{MINUTE, Ms, REMIND_EVERY, SECOND, Script, Span, Team},
};
use crate::selection::Selection;

const FALLBACK: &str = "rest";

pub(super) fn label_keys() -> LabelKeys {
    vec!["team".to_owned(), "shift".to_owned()].try_into().unwrap()
}

/// Those of a service at a moment.
pub(super) fn labels(script: &Script, service: &str, now: Ms) -> Vec<(ArcStr, ArcStr)> {
    let team = script.teams.iter().find(|it| it.name != FALLBACK && it.services.contains(&service));
    let shift = script.relabelled.map(|at| if now < at { "early" } else { "late" });
    let both = [("team", team.map(|it| it.name)), ("shift", shift)];
    both.into_iter().filter_map(|(name, value)| Some((name.into(), value?.into()))).collect()
}

pub(super) fn selection(script: &Script, team: &str) -> Selection {
    let webhook = |name| match name {
        FALLBACK => json!({ "fallback": true }),
        _ => json!({ "labels": { "team": name } }),
    };
    let all = [team].into_iter().chain(script.teams.iter().map(|it| it.name));
    Selection::among(&all.map(webhook).collect())
}

/// Acknowledges the open incidents under the ids that the team's chat has been given.
pub(super) async fn acknowledge(
    (script, team): (&Script, &'static str),
    incidents: &Incidents,
    heard: &Mutex<Heard>,
    now: Ms,
) {
    let ids: BTreeSet<_> = {
        let mut heard = heard.lock().unwrap();
        heard.teams.entry(team).or_default().chat.iter().map(|it| it.ack_id.clone()).collect()
    };
    let (own, present) = ([selection(script, team)], incidents.present());
    for (id, selection) in ids.iter().map(|id| Selection::read_id(id, &own).unwrap()) {
        let Some(incident) = present.history.incidents().find(|it| it.is_known_as(id)) else {
            continue;
        };
        let only = selection.unwrap().services_in(incident);
        let fails =
            |name: &&&str| only.contains(**name) && incident.services[**name].ended.is_none();
        let services = script.teams.iter().flat_map(|it| it.services).filter(fails);
        let given: Vec<_> = services.map(|name| (now, *name)).collect();
        if !given.is_empty() {
            incidents.acknowledge((incident, Some(&only)), team, "").await.unwrap();
            heard.lock().unwrap().teams.entry(team).or_default().acknowledged.extend(given);
        }
    }
}

/// What one team has heard, and what has truly happened.
struct Case<'a> {
    script: &'a Script,
    team: &'a Team,
    heard: &'a Heard,
}

impl Case<'_> {
    fn services(&self) -> impl Iterator<Item = &'static str> {
        self.team.services.iter().copied().filter(|it| !self.script.instances_of(it).is_empty())
    }

    /// Whether a service is down, and not muted, for all of a time.
    fn is_down(&self, service: &str, span: Span) -> bool {
        let is_muted =
            |at| self.script.windows.iter().any(|it| it.0 == service && it.1.contains(&at));
        span.end < self.script.length
            && seconds(span)
                .all(|at| is_out(self.script, service, at) == Some(false) && !is_muted(at))
    }

    /// The moments at which something that a service needs recovers.
    fn recoveries(&self, service: &str, span: Span) -> impl Iterator<Item = Ms> {
        let needs = |name: &str| self.script.service(name).needs;
        let chain: Vec<_> = std::iter::successors(needs(service), |it| needs(it)).collect();
        let is_failing = |name, at| is_out(self.script, name, at).is_some();
        seconds(span).filter(move |at| {
            chain.iter().any(|it| is_failing(*it, at - SECOND) && !is_failing(*it, *at))
        })
    }

    /// For so long after such a recovery, the service is expected to recover too. Nobody is woken for it meanwhile.
    const fn sequel(&self) -> Ms {
        grace(self.script) + NOTICED + self.script.notify_after
    }

    /// When that is overdue which an outage makes due at the end of a time.
    fn deadline(&self, service: &str, span: Span) -> Ms {
        let after = self.recoveries(service, span.clone()).map(|at| at + self.sequel());
        after.fold(span.end, Ms::max)
    }

    /// Whether a service fails for a reason of its own at any time.
    fn has_own_fault(&self, service: &str, span: Span) -> bool {
        let instances = self.script.instances_of(service);
        seconds(span).any(|at| instances.iter().any(|it| self.script.own_fault(*it, at).is_some()))
    }

    /// Whether an outage that was a dependency's turns out to be the service's own, which is news to its team.
    fn is_left_to_team(&self, service: &str, span: Span) -> bool {
        self.has_own_fault(service, span.clone())
            && self.recoveries(service, span.start - self.sequel()..span.end).next().is_some()
    }

    fn has_acknowledged(&self, before: Ms) -> bool {
        self.heard.acknowledged.iter().any(|(at, _)| *at <= before)
    }

    fn check_outage(&self, service: &str, since: Ms) -> Result<(), &'static str> {
        let noticed = since + NOTICED + self.script.notify_after;
        let is_told = |it: &Said| {
            it.is_critical
                && it.at <= noticed + MINUTE
                && it.services.iter().any(|it| it == service)
        };
        if self.is_down(service, since..noticed + MINUTE) && !self.heard.chat.iter().any(is_told) {
            return Err("an outage that its chat has not heard of");
        }
        let due = self.deadline(service, since..noticed + self.team.delay);
        let is_open = |it: &Page| it.rang <= due && it.ended.is_none_or(|ended| ended > since);
        if self.is_down(service, since..due)
            && !self.has_acknowledged(due)
            && !self.heard.pages.iter().any(is_open)
        {
            return Err("a lost page");
        }
        Ok(())
    }

    fn check_page(&self, page: &Page) -> Result<(), &'static str> {
        let was_out = |span: Span, how: fn(Option<bool>) -> bool| {
            self.services().any(|service| {
                seconds(span.clone()).any(|at| how(is_out(self.script, service, at)))
            })
        };
        let (rang, is_any) = (page.rang, |it: Option<bool>| it.is_some());
        let holds = |(given, service): &(Ms, &str)| {
            *given < rang - SECOND
                && page.services.iter().all(|(name, at)| *at > rang || name == service)
                && self.is_down(service, given - NOTICED - self.script.notify_after..rang)
                && !may_worsen(self.script, service, given - NOTICED..rang)
                && !self.is_left_to_team(service, *given..rang)
        };
        let has_rung = |other: &Page| {
            let is_same = |service: &String| {
                other.services.contains_key(service)
                    && self.is_down(service, other.rang..rang)
                    && !self.is_left_to_team(service, other.rang..rang)
            };
            other.rang < rang && page.services.iter().all(|(it, at)| *at > rang || is_same(it))
        };
        if !was_out(0..rang - self.team.delay + SECOND, is_any) {
            Err("a page before its delay")
        } else if !was_out(rang - UNNOTICED..rang + 1, is_any)
            && !was_out(rang - 8 * MINUTE..rang, |it| it == Some(true))
        {
            Err("a page for what has ended")
        } else if self.heard.acknowledged.iter().any(holds) {
            Err("a page in spite of an acknowledgement")
        } else if self.heard.pages.iter().any(has_rung) {
            Err("a double page")
        } else if page.ended.is_none() {
            Err("a page that never ends")
        } else {
            Ok(())
        }
    }

    fn check_message(&self, said: &Said, later: &[Said]) -> Result<(), &'static str> {
        let until = self.deadline(&said.services[0], said.at..said.at + REMIND_EVERY + SLACK);
        let is_open = said.is_critical && !matches!(&*said.event, "ended" | "merged");
        if said.acknowledged_by.as_ref().is_some_and(|it| it != self.team.name) {
            Err("another team's acknowledgement")
        } else if is_open
            && self.is_down(&said.services[0], said.at..until)
            && !self.has_acknowledged(until)
            && !later.iter().any(|it| it.key == said.key && it.at <= until)
        {
            Err("a lost reminder")
        } else {
            Ok(())
        }
    }

    fn check(&self) -> Result<(), String> {
        let Heard { chat, pages, acknowledged, .. } = self.heard;
        let mut named = chat
            .iter()
            .flat_map(|it| &it.services)
            .chain(pages.iter().flat_map(|it| it.services.keys()));
        if let Some(other) = named.find(|it| !self.team.services.contains(&it.as_str())) {
            return Err(format!("a message about {other}"));
        }
        for service in self.services() {
            let is_down = |at| self.is_down(service, at..at + 1);
            for since in
                seconds(0..self.script.length).filter(|at| is_down(*at) && !is_down(at - SECOND))
            {
                self.check_outage(service, since)
                    .map_err(|it| format!("{it}: {service} from {since}"))?;
            }
        }
        for page in pages {
            self.check_page(page).map_err(|it| format!("{it}: {page:?}"))?;
        }
        for (index, said) in chat.iter().enumerate() {
            self.check_message(said, &chat[index + 1..]).map_err(|it| format!("{it}: {said:?}"))?;
        }
        let is_untold = |(at, service): &&(Ms, &str)| {
            self.is_down(service, at - NOTICED - MINUTE..at + NOTICED)
                && !chat.iter().any(|it| it.acknowledged_by.is_some() && it.at >= *at)
        };
        acknowledged
            .iter()
            .find(is_untold)
            .map_or(Ok(()), |it| Err(format!("an untold acknowledgement: {it:?}")))
    }
}

pub(super) fn check(script: &Script, heard: &Heard) -> Result<(), String> {
    if heard.has_relabelled_page {
        return Err("a label that has changed has given a page another alert".to_owned());
    }
    let silence = Heard::default();
    for team in &script.teams {
        let heard = heard.teams.get(team.name).unwrap_or(&silence);
        let fault = Case { script, team, heard }.check();
        fault.map_err(|it| format!("team {}: {it}\n{}", team.name, heard.log.join("\n")))?;
    }
    Ok(())
}
