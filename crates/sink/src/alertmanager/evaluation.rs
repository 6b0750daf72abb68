//! The rounds of evaluation. Each asks the rules about some services, enters their findings in the ledger, and hands
//! on the alerts that are news.

use std::{collections::BTreeSet, sync::Arc};

use tokio::{
    task::yield_now,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use rollcall_judge::incident::ServiceState;
use rollcall_model::{
    CheckKey, ServiceName,
    clock::{self, Timestamp},
};
use rollcall_monitor::{
    authority::Ruling,
    events::Subscription,
    incidents::{IncidentState, TICK},
    services::MAX_PAUSE,
};
use rollcall_runtime::cpu;

use super::{
    Alerter, FILE,
    accounts::Accounts,
    alert::{Alert, Labels},
    blind_spots::{self, DAEMON_ITSELF},
    doubts::Doubts,
    findings::Findings,
    incident::Context,
    ledger::Ledger,
    rules::Service,
    triggers::{Due, Recovered, Reviewed, Triggers},
    warnings::Outlook,
};

/// After an evaluation, the next waits this many times its CPU time. That bounds the share of a CPU
/// that a large service with a stream of transitions can take.
const REST: u32 = 9;

/// What one round looks at.
struct Round<'a> {
    services: BTreeSet<ServiceName>,
    recovered: &'a Recovered,
    doubts: &'a Doubts,
}

/// What a round has read about one service.
struct Inputs<'a> {
    name: &'a ServiceName,
    service: Service<'a>,
    /// The verdicts that an authority has stated, the worst first. If there are any, the statuses do not count.
    rulings: &'a [Ruling],
    incidents: &'a IncidentState,
    accounts: &'a Accounts,
    now: Timestamp,
}

impl Alerter {
    /// Calls `send` with every alert that begins, ends or is due again, and `report` every second.
    pub(super) async fn evaluate(
        &self,
        events: Subscription,
        send: impl Fn(&[Arc<Alert>]),
        mut report: impl FnMut(&Ledger) -> BTreeSet<Labels>,
        stop: &CancellationToken,
    ) {
        let check_table = &self.observed.check_table;
        let mut ledger = Ledger::load(&self.folder.join(FILE)).await;
        let mut reviewed = Reviewed::new(check_table);
        // What Alertmanager still holds is no news to it, and keeps the rules standing down. The rest
        // waits for a probe: it may have recovered, and would be a new page.
        send(&ledger.held(self.resend_interval * 2, clock::now()));
        let mut triggers = Triggers::new(events, &self.incidents, self.resend_interval);
        let mut is_saved = true;
        let mut doubts = Doubts::default();
        let mut accounts = Accounts::default();
        loop {
            let Due { mut services, recovered, is_resend, is_review, is_last } =
                triggers.next_due(check_table, stop).await;
            let started = Instant::now();
            let ((), took) = cpu::measure(async {
                if doubts.raise(&self.observed, is_resend) {
                    services.extend(ledger.services());
                }
                if is_review {
                    services.extend(doubts.settle(check_table).await);
                    services.extend(reviewed.review(&self.observed, &self.incidents, &ledger));
                }
                if is_resend {
                    services.extend(check_table.services().into_iter().chain(ledger.services()));
                }
                accounts.follow(&self.incidents.present());
                services.extend(accounts.take_outdated());
                let round = Round { services, recovered: &recovered, doubts: &doubts };
                let news = self.update(&mut ledger, &mut accounts, round).await;
                if !news.is_empty() {
                    is_saved = false;
                }
                send(&news);
                if is_resend {
                    send(&ledger.due(clock::now()));
                }
                // The file also says when the alerts were last held.
                if (is_resend || is_last) && ledger.firing().next().is_some() {
                    is_saved = false;
                }
                if is_review {
                    let delivered = report(&ledger);
                    if ledger.set_delivered(delivered, clock::now()) {
                        is_saved = false;
                    }
                }
            })
            .await;
            // Without a bound, the alerts could expire during the rest.
            let rest = MAX_PAUSE.min(took * REST);
            doubts.stall.expect(started + rest + TICK);
            if !is_saved && (is_review || is_last) {
                is_saved = self.save(&ledger).await;
            }
            if is_last {
                return;
            }
            stop.run_until_cancelled(sleep(rest)).await;
        }
    }

    /// Evaluates the rules for the services of a round. Returns the alerts that are news.
    async fn update(
        &self,
        ledger: &mut Ledger,
        accounts: &mut Accounts,
        Round { services, recovered, doubts }: Round<'_>,
    ) -> Vec<Arc<Alert>> {
        let mut changed = Vec::new();
        let quiet = ServiceState::default();
        for name in services {
            let mut snapshot = self.observed.snapshot();
            // Just after a stall, the catalog may be out of date without being known to be.
            if doubts.stall.is_recent() {
                snapshot.is_catalog_stale = true;
            }
            let instances = self.observed.check_table.service(name.as_str());
            let cluster = self.observed.cluster.as_ref();
            let shared = cluster.map(|cluster| cluster.of_service(&name)).unwrap_or_default();
            let now = clock::now();
            let incidents = self.incidents.present();
            accounts.follow(&incidents);
            let authority = self.observed.authority.as_deref();
            let rulings =
                authority.map(|authority| authority.rulings(name.as_str())).unwrap_or_default();
            let service = Service {
                instances: &instances,
                shared: &shared,
                snapshot: &snapshot,
                doubts,
                state: incidents.services.get(name.as_str()).unwrap_or(&quiet),
                profile: incidents.profiles.get(name.as_str()).map(Arc::as_ref),
            };
            let inputs = Inputs {
                name: &name,
                service,
                rulings: &rulings,
                incidents: &incidents,
                accounts,
                now,
            };
            // A check that recovers as soon as it has arrived has alerts that only its former owner
            // has sent. They must be known here to be ended.
            let earlier = match recovered.get(&name) {
                Some(keys) => self.update_service(ledger, &inputs, keys),
                None => Vec::new(),
            };
            let news = self.update_service(ledger, &inputs, &[]);
            let latest: BTreeSet<_> = news.iter().map(|alert| Arc::clone(&alert.labels)).collect();
            changed.extend(earlier.into_iter().filter(|alert| !latest.contains(&alert.labels)));
            changed.extend(news);
            yield_now().await;
        }
        changed
    }

    /// Evaluates the rules for one service, as if its `recovered` checks still failed. Returns what is news.
    fn update_service(
        &self,
        ledger: &mut Ledger,
        inputs: &Inputs<'_>,
        recovered: &[CheckKey],
    ) -> Vec<Arc<Alert>> {
        let Inputs { name, service, rulings, incidents, accounts, now } = *inputs;
        let mut findings = match &self.observed.authority {
            Some(authority) if !rulings.is_empty() => {
                self.rules.evaluate_rulings(service, rulings, &authority.id(), now)
            }
            Some(_) | None => self.rules.evaluate(service, recovered, now),
        };
        // A daemon whose own checks have all results sees there what is still awaited, and needs only a sample.
        let is_known = incidents.has_all_pages()
            || (self.observed.is_self_contained() && incidents.is_sampled);
        if !is_known {
            findings.is_awaited = true;
        }
        // The agents of an authority send their warnings themselves.
        if self.observed.authority.is_none() {
            let notices = self.observed.notices.borrow().clone();
            let is_withheld = self.incidents.withholds_warning(name.as_str());
            let outlook = Outlook { notices: notices.as_deref(), is_withheld };
            self.rules.judge_warning(service, outlook, now, &mut findings);
        }
        let context = Context { name, service, ledger, rules: &self.rules, accounts, now };
        context.apply(&mut findings, !recovered.is_empty());
        if *name == *DAEMON_ITSELF && !self.reports_to_hub {
            self.add_blind_spots(&mut findings, ledger, now);
        }
        for alert in &mut findings.firing {
            self.rules.template.add_common_labels(alert);
        }
        ledger.update(name, findings, service.snapshot.is_complete, now)
    }

    fn add_blind_spots(&self, findings: &mut Findings, ledger: &Ledger, now: Timestamp) {
        let notices = self.observed.notices.borrow().clone();
        let own = blind_spots::evaluate(&self.rules.template, notices.as_deref(), ledger, now);
        findings.firing.extend(own.firing);
        findings.undecided.extend(own.undecided);
        findings.exists |= own.exists;
    }
}
