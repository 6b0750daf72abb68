//! The state of several services in one sentence.

use rollcall_judge::service::Condition;

use super::format;
use crate::view::DaemonView;

/// Most services that a sentence names.
const MAX_NAMED: usize = 4;

#[derive(Debug)]
pub(super) struct Headline {
    pub(super) condition: Condition,
    pub(super) text: String,
}

/// Whether a service is a job whose first report or deadline has not come. Nothing is wrong with it.
pub(super) fn is_not_due(view: &DaemonView, service: &str, condition: Condition) -> bool {
    condition == Condition::Unknown && view.jobs.has(service)
}

/// Such as `Shop is`, `Shop and Search are` or `Shop, Search, Mail, API and 4 more are`, with the verb in these forms.
pub(super) fn subject(names: &[&str], [one, many]: [&str; 2]) -> String {
    format!("{} {}", format::list(names, MAX_NAMED), if names.len() == 1 { one } else { many })
}

impl Headline {
    /// Counts the services. `not_due` is the number of further ones for which [`is_not_due`] holds. `None` if there
    /// are none at all.
    pub(super) fn counting(conditions: &[Condition], not_due: usize) -> Option<Self> {
        let Some(&worst) = conditions.iter().min() else {
            let text = || "No job has been due yet".to_owned();
            return (not_due > 0).then(|| Self { condition: Condition::Up, text: text() });
        };
        let subject = match (count(conditions, worst), worst) {
            (1, _) => "1 service is".to_owned(),
            (_, Condition::Up) => "All services are".to_owned(),
            (count, _) => format!("{} services are", format::number(count)),
        };
        Some(Self::of(&subject, worst, conditions))
    }

    /// The same, but names those that are down or degraded.
    pub(super) fn naming(services: &[(&str, Condition)], not_due: usize) -> Option<Self> {
        let conditions: Vec<_> = services.iter().map(|(_, condition)| *condition).collect();
        match conditions.iter().min() {
            Some(&worst) if worst <= Condition::Degraded => {
                let names: Vec<_> =
                    services.iter().filter(|it| it.1 == worst).map(|it| it.0).collect();
                Some(Self::of(&subject(&names, ["is", "are"]), worst, &conditions))
            }
            _ => Self::counting(&conditions, not_due),
        }
    }

    fn of(subject: &str, worst: Condition, conditions: &[Condition]) -> Self {
        let state = match worst {
            Condition::Unknown => "of unknown status",
            Condition::Maintenance => "in maintenance",
            Condition::Down | Condition::Degraded | Condition::Up => worst.as_str(),
        };
        let text = match (worst, count(conditions, Condition::Degraded)) {
            (Condition::Down, degraded @ 1..) => {
                format!("{subject} {state}, {} degraded", format::number(degraded))
            }
            _ => format!("{subject} {state}"),
        };
        Self { condition: worst, text }
    }
}

fn count(conditions: &[Condition], wanted: Condition) -> usize {
    conditions.iter().filter(|condition| **condition == wanted).count()
}
