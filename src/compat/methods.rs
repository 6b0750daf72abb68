//! The names that methods had in version 0.1.0.

use std::{net::IpAddr, sync::Arc, time::Duration};

use crate::{
    agent::{Agent, register::Refused},
    judge::policy::{damping, guard},
    model::{CheckKey, Schedule, TimeError},
    monitor::{
        checks::{Check, CheckTable, DirtySet, checkpoint::log::Recent},
        state::{CheckState, Sample, Stats},
    },
    probe::{
        Probe,
        egress::{self, Denied, Improper, RequestParts},
    },
    store::{WriteError, row::Health},
};

impl Agent {
    #[deprecated = "use `heartbeat`"]
    pub async fn hear(&self, id: &str, status: Health, output: &str) -> Result<(), Refused> {
        self.heartbeat(id, status, output).await
    }

    #[deprecated = "use `publish_now`"]
    pub async fn tell(&self, keys: Vec<CheckKey>) -> Result<(), (WriteError, Vec<CheckKey>)> {
        self.publish_now(keys).await
    }

    #[deprecated = "use `flushed`"]
    pub async fn kept(&self) {
        self.flushed().await;
    }

    #[deprecated = "use `end_instance_maintenance`"]
    pub async fn relieve(&self, instance: &str) -> Result<(), Refused> {
        self.end_instance_maintenance(instance).await
    }

    #[deprecated = "use `configure_holds`"]
    pub fn brake_by(&self, guard: guard::Config, damping: damping::Config) {
        self.configure_holds(guard, damping);
    }

    #[deprecated = "use `set_local_clients`"]
    pub fn hears_locally(&self, is_so: bool) {
        self.set_local_clients(is_so);
    }
}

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

impl Probe {
    #[deprecated = "use `detached`"]
    #[must_use]
    pub fn aside(self: &Arc<Self>) -> Arc<Self> {
        self.detached()
    }
}

impl Schedule {
    #[deprecated = "use `validate`"]
    pub fn vet(time: Duration) -> Result<(), TimeError> {
        Self::validate(time)
    }
}

impl egress::Policy {
    #[deprecated = "use `validate`"]
    pub fn vet(&self, address: IpAddr) -> Result<(), Denied> {
        self.validate(address)
    }

    #[deprecated = "use `validate_request`"]
    pub fn vet_request<'a>(
        &self,
        request: RequestParts<'_>,
        headers: impl Iterator<Item = &'a str>,
    ) -> Result<(), Improper> {
        self.validate_request(request, headers)
    }
}
