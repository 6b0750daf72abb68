//! The names that methods had in version 0.1.0.

#![allow(missing_docs, reason = "a deprecated method names its successor")]

use rollcall_model::CheckKey;

use crate::{
    checks::{Check, CheckTable, DirtySet, checkpoint::log::Recent},
    state::{CheckState, Sample, Stats},
};

impl CheckTable {
    #[deprecated = "use `dirty`"]
    pub const fn news(&self) -> &DirtySet {
        self.dirty()
    }
}

impl Check {
    #[deprecated = "use `current_output`"]
    pub fn said(&self, stats: &Stats) -> Option<String> {
        self.current_output(stats)
    }
}

impl DirtySet {
    #[deprecated = "use `output_changed`"]
    pub fn said(&self, key: &CheckKey) {
        self.output_changed(key);
    }

    #[deprecated = "use `take_outputs`"]
    pub fn take_said(&self) -> Vec<CheckKey> {
        self.take_outputs()
    }

    #[deprecated = "use `published`"]
    pub async fn told(&self) {
        self.published().await;
    }
}

impl Recent {
    #[deprecated = "use `flushed`"]
    pub async fn kept(&self, recorded: u64) {
        self.flushed(recorded).await;
    }
}

impl CheckState {
    #[deprecated = "use `sample`"]
    pub fn glance(&self) -> Sample {
        self.sample()
    }
}
