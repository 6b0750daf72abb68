//! Says why a service pages or why not, and who is told, for `rollcall explain` and the web page.

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::{
    incident::{ServiceState, list},
    page::{Hold, Page, timing::STARTING},
    service::{Condition, Counts, State},
    workload::{self, Verdict},
};
use rollcall_model::{Millis, clock::Timestamp, duration::Period};
use rollcall_monitor::{blind_spots::Statement, profiles::Profile};
use rollcall_sink::{
    messages::Severity,
    recipients::{Recipient, Recipients},
};

use crate::view::DaemonView;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageExplanation {
    /// `quiet`, `held`, `open` or `closing`.
    state: String,
    /// What holds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// When that changes at the latest (RFC 3339), if this is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until: Option<String>,
    pub text: String,
    /// Absent at a daemon that sees only a part of the service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub told: Option<Told>,
    /// What the daemon cannot see at present, so that the rest may be out of date.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blind_spots: Vec<String>,
}

/// The receivers of a service, each by a name such as `webhook 2 (slack)`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Told {
    pages: Vec<ArcStr>,
    tickets: Vec<ArcStr>,
    pub text: String,
}

impl Told {
    fn new(recipients: &Recipients, service: &str, profile: &Profile) -> Self {
        let name = |webhook: &Recipient| match webhook.delay {
            delay if delay.is_zero() => ArcStr::from(webhook.to_string()),
            delay => arcstr::format!("{webhook} after {}", Period::from(delay)),
        };
        let told_of = |severity| -> Vec<ArcStr> {
            let webhooks = recipients.told_of(service, &profile.labels, severity).map(name);
            webhooks.chain(recipients.has_alertmanager.then(|| "Alertmanager".into())).collect()
        };
        let pages = if profile.never_pages { Vec::new() } else { told_of(Severity::Critical) };
        let tickets = told_of(Severity::Warning);
        let words = |names: &[ArcStr]| match names {
            [] => "nobody".to_owned(),
            names => list(names, names.len()),
        };
        let mut text = if profile.never_pages {
            format!("It never pages, and its tickets go to {}.", words(&tickets))
        } else if pages == tickets {
            format!("Its pages and tickets go to {}.", words(&pages))
        } else {
            format!("Its pages go to {}. Its tickets go to {}.", words(&pages), words(&tickets))
        };
        if pages.is_empty() && tickets.is_empty() {
            text.push_str(
                " Only Prometheus' rules can tell of its outage, if you have loaded them.",
            );
        }
        Self { pages, tickets, text }
    }
}

impl PageExplanation {
    /// `None` if no sample has had the service. A dependency is named only if it `is_visible`.
    pub(crate) fn of(
        view: &DaemonView,
        service: &str,
        is_visible: impl Fn(&str) -> bool,
    ) -> Option<Self> {
        let (counts, present) =
            (view.services.sampled().get(service)?.health.counts(), view.incidents.present());
        let blind_spots = view.blind_spots();
        let blind_spots = blind_spots.iter().map(Statement::summary).collect();
        if !view.sees_all() {
            let text = format!(
                "This daemon sees only a part of {service}, so a hub or Prometheus' rules decide whether it pages."
            );
            return Some(Self {
                state: "quiet".to_owned(),
                reason: None,
                until: None,
                text,
                told: None,
                blind_spots,
            });
        }
        let follows = present.services.failure(service).and_then(|it| it.follows.as_deref());
        let follows = follows.map(|it| if is_visible(it) { it } else { "a dependency" });
        let page = present.services.get(service).cloned().unwrap_or_default();
        let hub = view.hub().filter(|_| counts.in_service() > 0);
        let found = hub.as_ref().and_then(|it| it.of(service).first());
        let evidence = found.map_or_else(|| evidence(counts), |it| of_verdict(&it.verdict));
        let profile = present.profiles.get(service).cloned().unwrap_or_default();
        let told = Told::new(&view.reload.recipients.load(), service, &profile);
        let mut explanation = Self::new(service, &evidence, &page, follows);
        if let Some(symptom) = view.symptom(service) {
            let sentence = symptom.without_output().sentence(service);
            explanation.text = format!("{} It has a ticket, because {sentence}.", explanation.text);
        }
        Some(Self { told: Some(told), blind_spots, ..explanation })
    }

    fn new(service: &str, evidence: &str, known: &ServiceState, follows: Option<&str>) -> Self {
        let mut reason = None;
        let (state, until, text) = match known.page {
            Page::Open => {
                let part = follows.map(|it| format!(" as part of the outage of {it}"));
                ("open", None, format!("pages{}: {evidence}.", part.unwrap_or_default()))
            }
            Page::Closing { until } => {
                let end = format!("Its page closes at {}, unless it fails again.", time(until));
                ("closing", Some(until), format!("has paged, and now {evidence}. {end}"))
            }
            Page::Held { reason: hold, until } => {
                reason = Some(hold.as_str().to_owned());
                let limit =
                    until.map(|it| format!(" That ends by {}.", time(it))).unwrap_or_default();
                (
                    "held",
                    until,
                    format!("does not page yet: {evidence}, but {}.{limit}", in_words(hold)),
                )
            }
            Page::Quiet => {
                let until = known.starting_since.map(|since| since + STARTING);
                let limit = until
                    .map(|it| format!(" Failures of its new instances count from {}.", time(it)));
                let doubt = known.undecided_check.as_ref().map(|it| {
                    format!(" Its check {it} has just failed, and further probes will show how often it does.")
                });
                let more: String = limit.into_iter().chain(doubt).collect();
                ("quiet", until, format!("does not page: {evidence}.{more}"))
            }
        };
        let until = until.map(|it| Timestamp::from_millis(it).to_string());
        Self {
            state: state.to_owned(),
            reason,
            until,
            text: format!("{service} {text}"),
            told: None,
            blind_spots: Vec::new(),
        }
    }
}

fn of_verdict(verdict: &Verdict) -> String {
    if verdict.is_interrupted && verdict.condition == workload::Condition::Fine {
        return "its pods may yet start".to_owned();
    }
    format!("it is {}", verdict.condition)
}

fn evidence(counts: Counts) -> String {
    let (failing, total) = (counts.failing(), counts.in_service());
    let extent = match (counts.errors(), counts.verdict().condition, failing) {
        (Some(percent), ..) => return format!("about {percent} % of its probes fail"),
        (_, Condition::Maintenance, _) => return "it is in maintenance".to_owned(),
        (_, Condition::Unknown, 0) => return "no instance has a recent result".to_owned(),
        (.., 0) if counts.sum(&[State::Starting]) > 0 => {
            return "only instances that are starting do not serve".to_owned();
        }
        (.., 0) => return "no instance fails".to_owned(),
        _ if total == 1 => "its only instance fails".to_owned(),
        (.., 1) => format!("1 of {total} instances fails"),
        _ => format!("{failing} of {total} instances fail"),
    };
    if counts.pages() {
        extent
    } else {
        format!("{extent}, and at least as many serve or may serve")
    }
}

const fn in_words(hold: Hold) -> &'static str {
    match hold {
        Hold::Muted => "it is muted",
        Hold::Recovering => "its latest probes have passed",
        Hold::Delayed => "it has to fail for longer",
        Hold::Unconfirmed => "no probe has confirmed that since the daemon started",
        Hold::Verifying => "what fails is being probed again",
        Hold::LookingAround => "its dependencies and neighbours are being probed for the cause",
        Hold::Dependency => "it fails with a dependency, whose page has not opened",
        Hold::Settling => "probes are about to show what else fails",
        Hold::Agreeing => "another daemon is about to say which pages ring with it",
    }
}

fn time(at: Millis) -> String {
    jiff::Timestamp::from_millisecond(at).unwrap_or_default().strftime("%H:%M:%S UTC").to_string()
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_receivers_of_pages_and_of_tickets_are_named() {
        let (chat, pager) = (json!({ "format": "slack" }), json!({ "format": "pagerduty" }));
        let late = json!({ "format": "ntfy", "delay": "5m" });
        let of_others = json!({ "format": "slack", "services": ["db"] });
        let all = [
            (json!([of_others, {}]), false, false),
            (json!([pager]), false, false),
            (json!([of_others, chat, late]), false, false),
            (json!([chat, pager]), true, false),
            (json!([chat, pager]), false, true),
        ];
        let texts = all.map(|(webhooks, has_alertmanager, never_pages)| {
            let profile = Profile { never_pages, ..Profile::default() };
            Told::new(&Recipients::among(webhooks, has_alertmanager), "web", &profile).text + "\n"
        });
        expect![[r"
            Its pages and tickets go to nobody. Only Prometheus' rules can tell of its outage, if you have loaded them.
            Its pages go to webhook 1 (pagerduty). Its tickets go to nobody.
            Its pages and tickets go to webhook 2 (slack) and webhook 3 (ntfy) after 5m.
            Its pages go to webhook 1 (slack), webhook 2 (pagerduty) and Alertmanager. Its tickets go to webhook 1 (slack) and Alertmanager.
            It never pages, and its tickets go to webhook 1 (slack).
        "]]
        .assert_eq(&texts.concat());
    }

    #[test]
    fn each_state_says_why_and_until_when() {
        let all = [
            (0, Page::Quiet, None, None),
            (1, Page::Quiet, Some(0), None),
            (2, Page::Held { reason: Hold::Delayed, until: Some(30_000) }, None, None),
            (2, Page::Held { reason: Hold::Muted, until: None }, None, None),
            (3, Page::Open, None, Some("db")),
            (0, Page::Closing { until: 90_000 }, None, None),
        ];
        let texts = all.map(|(failing, page, starting_since, follows)| {
            let page = ServiceState { page, starting_since, ..ServiceState::default() };
            PageExplanation::new("web", &evidence(Counts::failing_of(failing, 3)), &page, follows)
                .text
                + "\n"
        });
        expect![[r"
            web does not page: no instance fails.
            web does not page: 1 of 3 instances fails, and at least as many serve or may serve. Failures of its new instances count from 00:05:00 UTC.
            web does not page yet: 2 of 3 instances fail, but it has to fail for longer. That ends by 00:00:30 UTC.
            web does not page yet: 2 of 3 instances fail, but it is muted.
            web pages as part of the outage of db: 3 of 3 instances fail.
            web has paged, and now no instance fails. Its page closes at 00:01:30 UTC, unless it fails again.
        "]]
        .assert_eq(&texts.concat());
    }
}
