//! Finds the blind spots that come from the daemon's network and its own health, and shows all in a metric.

use std::{sync::Arc, time::Duration};

use prometheus::IntGaugeVec;
use tokio::time::Instant;
use tracing::{info, warn};

use rollcall_judge::self_health::{Report, SelfHealth, Symptom};
use rollcall_probe::ResolverOutage;
use rollcall_runtime::housekeeping;

use super::{Cause, State, Statement};
use crate::checks::CheckTable;

/// How often lost anchors are looked for. A job's report may be due at any moment.
const WITH_ANCHORS: Duration = Duration::from_secs(1);

/// The task that looks for them.
#[derive(Debug)]
pub struct Watch<R> {
    pub check_table: Arc<CheckTable>,
    pub self_health: SelfHealth,
    /// Tells how it stands with the name servers of the checks.
    pub resolver: R,
    /// `rollcall_blind_spot`.
    pub gauges: IntGaugeVec,
}

impl<R: Fn() -> Option<ResolverOutage>> Watch<R> {
    /// Never returns.
    pub async fn run(self) {
        let mut shown = Vec::new();
        loop {
            let report = self.self_health.report(Instant::now());
            self.look(&report);
            shown = self.show(&shown);
            let pause = if report.anchors.is_empty() { housekeeping::IDLE } else { WITH_ANCHORS };
            housekeeping::tick(pause).await;
        }
    }

    /// A lost network has all three signs, and only the first that holds is told.
    fn look(&self, report: &Report) {
        let (uplink, blind_spots) = (self.check_table.uplink(), self.check_table.blind_spots());
        uplink.set_anchors_lost(report.symptoms.has(Symptom::AllAnchors));
        let cut = uplink.cut_since().map(|since| State::hiding(since, String::new()));
        let abstention = abstention(report).filter(|_| cut.is_none());
        let resolver = (self.resolver)().filter(|_| cut.is_none() && abstention.is_none());
        let resolver = resolver.map(|ResolverOutage { since, unbridged_since, detail }| State {
            since,
            hides_since: unbridged_since,
            detail,
        });
        blind_spots.set(Cause::CutOff, cut);
        blind_spots.set(Cause::Abstaining, abstention);
        blind_spots.set(Cause::Resolver, resolver);
    }

    /// Brings the metric and the log from what was `shown` to the present, and returns that.
    fn show(&self, shown: &[Statement]) -> Vec<Statement> {
        let due = self.check_table.blind_spots().due();
        let due: Vec<_> = due.iter().filter_map(|it| Statement::of(it, "")).collect();
        for &cause in Cause::ALL {
            let [old, new] = [shown, &due].map(|all| all.iter().find(|it| it.cause == cause));
            let level = |it: Option<&Statement>| it.map_or(0, |it| 1 + i64::from(it.is_page));
            self.gauges.with_label_values(&[cause.as_str()]).set(level(new));
            match new {
                _ if level(old) == level(new) => {}
                Some(new) => {
                    warn!(
                        detail = new.detail,
                        pages = new.is_page,
                        "Blind spot: {}",
                        new.summary()
                    );
                }
                None => info!(cause = cause.as_str(), "A blind spot has ended"),
            }
        }
        due
    }
}

fn abstention(report: &Report) -> Option<State> {
    let since = Instant::now().checked_sub(report.abstaining?)?;
    let is_implied = |it| it == Symptom::MostAnchors && report.symptoms.has(Symptom::AllAnchors);
    let symptoms = report.symptoms.iter().filter(|it| !is_implied(*it));
    let symptoms: Vec<_> = symptoms.map(Symptom::in_words).collect();
    let detail = match &symptoms[..] {
        [] => String::new(),
        all => format!("The reason is that {}", all.join(", and ")),
    };
    Some(State::hiding(since, detail))
}
