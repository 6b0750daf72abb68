//! Hands the hub's reports to the path of a page: to the sampler as a [`Population`], and to the receivers as an
//! [`Authority`]. Neither of those knows of the hub.

use arcstr::ArcStr;

use rollcall_judge::{alarm::Alarm, error_rate::Errors, incident::why, workload::Condition};

use super::{Handle, Report, Role, Subject};
use crate::{
    authority::{Authority, Ruling},
    checks::{ChangeLog, Changes, discovered},
    notices::Latest,
    services::{
        Local,
        population::{self, Handover, Population},
    },
};

/// The workloads, nodes and targets of a hub. It has the other instances of the check table too, which are counted as usual.
#[derive(Debug)]
pub struct Workloads {
    pub local: Local,
    pub hub: Handle,
}

impl Population for Workloads {
    fn begin_sample(&self) {
        self.local.begin_sample();
    }

    fn each(&self, look: &mut dyn FnMut(&dyn population::Subject)) {
        self.local.each(&mut |subject| {
            if !discovered::has_stated_verdict(subject.meta()) {
                look(subject);
            }
        });
    }

    fn each_stated(&self, look: &mut dyn FnMut(&dyn population::Subject, Option<Handover<'_>>)) {
        let hub = self.hub.present();
        self.local.each(&mut |subject| {
            if discovered::has_stated_verdict(subject.meta()) {
                // Of several workloads with the same name, the worst counts.
                look(subject, hub.of(&subject.service()).first().map(Report::handover));
            }
        });
    }

    fn has_changed(&self) -> bool {
        self.local.has_changed()
    }

    fn changes(&self) -> Option<Changes> {
        self.local.changes()
    }

    fn errors(&self, earlier: &[Errors]) -> Vec<Errors> {
        self.local.errors(earlier)
    }

    fn change_log(&self) -> Option<&ChangeLog> {
        self.local.change_log()
    }

    fn is_first_run(&self) -> bool {
        self.local.is_first_run()
    }

    fn is_incomplete(&self) -> bool {
        self.local.is_incomplete() || self.hub.present().reports.is_none()
    }
}

impl Authority for Handle {
    fn id(&self) -> ArcStr {
        self.present().id.clone()
    }

    fn rulings(&self, service: &str) -> Vec<Ruling> {
        self.present().of(service).iter().map(Report::ruling).collect()
    }

    fn is_in_charge(&self) -> bool {
        let hub = self.present();
        hub.role == Role::Leader && !hub.is_outdated && hub.reports.is_some()
    }

    fn notices(&self) -> Latest {
        self.present().notices.clone()
    }
}

impl Report {
    fn handover(&self) -> Handover<'_> {
        let mut verdict = self.verdict.stated(self.node.is_some());
        if let Some(failure) = &mut verdict.failure {
            failure.is_symptom = !self.follows.is_empty();
        }
        Handover { verdict, shown: self.verdict.shown_health(), follows: &self.follows }
    }

    /// `alerts/` has rules that give their alerts the same labels.
    pub fn ruling(&self) -> Ruling {
        let Self { subject, verdict, node, .. } = self;
        let Subject { service, kind, namespace, name, .. } = &**subject;
        let condition = verdict.condition.as_str();
        let mut labels = Vec::new();
        let lead = if node.is_some() {
            labels.push(("node", name.clone()));
            String::new()
        } else if kind == Subject::CONFIGURED {
            format!("Service {service} is {condition}: ")
        } else if subject.is_network() {
            String::new()
        } else {
            labels.extend(["namespace", discovered::NAMESPACE].map(|key| (key, namespace.clone())));
            format!("{kind} {namespace}/{name} is {condition}: ")
        };
        Ruling {
            service: service.clone(),
            instance: subject.id.clone(),
            alarm: match verdict.condition {
                Condition::Fine => None,
                Condition::Degraded => Some(Alarm::Ticket),
                Condition::Down => Some(Alarm::Page),
            },
            is_node: node.is_some(),
            labels,
            description: format!(
                "{lead}{}.",
                why::in_words(verdict.evidence.cause.trim_end_matches('.'))
            ),
            pods: verdict.evidence.pods.clone(),
            hint: verdict.evidence.hint.clone(),
        }
    }
}
