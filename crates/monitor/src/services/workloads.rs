//! The workloads, nodes and targets of a hub, as a population that brings its verdicts.

use std::sync::Arc;

use rollcall_judge::error_rate::Errors;

use super::{
    Local,
    population::{Population, Subject},
};
use crate::{
    checks::{Changes, discovered},
    hub::{self, Hub, Report},
};

/// It has the other instances of the check table too, which are counted as usual.
#[derive(Debug)]
pub struct Workloads(pub Local);

impl Workloads {
    fn hub(&self) -> Arc<Hub> {
        self.0.check_table.hub().unwrap_or_default()
    }
}

fn has_verdict(subject: &dyn Subject) -> bool {
    discovered::source(subject.meta()) == Some(hub::SOURCE)
}

impl Population for Workloads {
    fn begin_sample(&self) {
        self.0.begin_sample();
    }

    fn each(&self, look: &mut dyn FnMut(&dyn Subject)) {
        self.0.each(&mut |subject| {
            if !has_verdict(subject) {
                look(subject);
            }
        });
    }

    fn each_verdict(&self, look: &mut dyn FnMut(&dyn Subject, Option<&Report>)) {
        let hub = self.hub();
        self.0.each(&mut |subject| {
            if has_verdict(subject) {
                look(subject, hub.of(&subject.service()).first());
            }
        });
    }

    fn has_changed(&self) -> bool {
        self.0.has_changed()
    }

    fn changes(&self) -> Option<Changes> {
        self.0.changes()
    }

    fn errors(&self, earlier: &[Errors]) -> Vec<Errors> {
        self.0.errors(earlier)
    }

    fn is_first_run(&self) -> bool {
        self.0.is_first_run()
    }

    fn is_incomplete(&self) -> bool {
        self.0.is_incomplete() || self.hub().reports.is_none()
    }
}
