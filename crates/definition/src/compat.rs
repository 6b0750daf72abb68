//! The released forms of Consul's definitions of checks and services.

#![allow(missing_docs, reason = "the items are documented where they are defined")]

use std::{collections::BTreeMap, time::Duration};

use serde_json::Value;

use rollcall_model::{CheckId, InstanceId, ServiceName, front};
use rollcall_monitor::checks::CheckSpec;
use rollcall_probe::{Endpoint, Host, Protocol, egress::Origin};

use crate::{
    CheckDefinition as OwnCheck, DecodeError, Invalid, InvalidCheck, Kind, Naming, Programs,
    ServiceAddress, ServiceDefinition as OwnService, Status, Time, Weights, consul_type,
};

front! {
    /// A check as Consul defines it, with only the fields that are set.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct CheckDefinition {
        pub id: Option<CheckId>,
        pub name: Option<String>,
        pub notes: Option<String>,
        pub service_id: Option<InstanceId>,
        pub status: Option<Status>,
        pub ttl: Option<Time>,
        pub http: Option<String>,
        pub method: Option<String>,
        pub header: BTreeMap<String, Vec<String>>,
        pub body: Option<String>,
        pub disable_redirects: bool,
        pub tcp: Option<String>,
        pub tcp_use_tls: bool,
        pub udp: Option<String>,
        pub grpc: Option<String>,
        pub grpc_use_tls: bool,
        pub h2ping: Option<String>,
        pub h2ping_use_tls: Option<bool>,
        pub docker_container_id: Option<String>,
        pub shell: Option<String>,
        pub args: Vec<String>,
        pub os_service: Option<String>,
        pub alias_node: Option<String>,
        pub alias_service: Option<InstanceId>,
        pub tls_server_name: Option<String>,
        pub tls_skip_verify: bool,
        pub interval: Option<Time>,
        pub timeout: Option<Time>,
        pub success_before_passing: u32,
        pub failures_before_warning: u32,
        pub failures_before_critical: u32,
        pub deregister_critical_service_after: Option<Time>,
        pub output_max_size: i64,
        pub confirm_probes: u32,
        pub tripwire: bool,
    }
    from OwnCheck: Into, Default, Serde
}

front! {
    /// A service as Consul defines it, with only the fields that are set.
    #[derive(Debug, Clone, PartialEq)]
    pub struct ServiceDefinition {
        pub id: Option<InstanceId>,
        pub name: Option<ServiceName>,
        pub kind: Option<String>,
        pub tags: Vec<String>,
        pub meta: BTreeMap<String, String>,
        pub address: Option<Host>,
        pub tagged_addresses: BTreeMap<String, ServiceAddress>,
        pub port: u16,
        pub socket_path: Option<String>,
        pub check: Option<Box<CheckDefinition>> = boxed,
        pub checks: Vec<CheckDefinition> = list,
        pub weights: Option<Weights>,
        pub enable_tag_override: bool,
        pub proxy: Option<Value>,
        pub connect: Option<Value>,
        pub locality: Option<Value>,
    }
    from OwnService: Into, Default, Serde
}

impl CheckDefinition {
    pub const MIN_INTERVAL: Duration = OwnCheck::MIN_INTERVAL;

    fn own(&self) -> OwnCheck {
        self.clone().into()
    }

    pub fn is_empty(&self) -> bool {
        self.own().is_empty()
    }

    pub fn kind(&self) -> Option<Kind> {
        self.own().kind()
    }

    pub fn type_word(&self) -> &'static str {
        self.own().type_word()
    }

    pub fn validate(&self) -> Result<(), InvalidCheck> {
        self.own().validate()
    }

    pub fn deregister_after(&self) -> Option<Duration> {
        self.own().deregister_after()
    }

    pub fn max_output(&self) -> u16 {
        self.own().max_output()
    }

    pub fn initial_status(&self) -> Status {
        self.own().initial_status()
    }

    pub fn assigned(&self, naming: &Naming, programs: Programs) -> Result<CheckSpec, Invalid> {
        self.own().assigned(naming, programs)
    }

    pub fn assigned_by(
        &self,
        origin: Origin,
        naming: &Naming,
        programs: Programs,
    ) -> Result<CheckSpec, Invalid> {
        self.own().assigned_by(origin, naming, programs)
    }
}

impl ServiceDefinition {
    fn own(&self) -> OwnService {
        self.clone().into()
    }

    pub fn instance_id(&self) -> Option<InstanceId> {
        self.own().instance_id()
    }

    pub fn endpoint(&self) -> Endpoint {
        self.own().endpoint()
    }

    pub fn all_checks(&self) -> impl Iterator<Item = &CheckDefinition> {
        self.check.as_deref().into_iter().chain(&self.checks)
    }

    pub fn assigned(&self, programs: Programs) -> Result<Vec<CheckSpec>, Invalid> {
        self.own().assigned(programs)
    }

    pub fn sidecar(&self, port: impl FnOnce(&str) -> u16) -> Result<Option<Self>, DecodeError> {
        Ok(self.own().sidecar(port)?.map(Self::from))
    }
}

/// Consul's check type for a protocol.
pub const fn type_word(protocol: Protocol) -> &'static str {
    consul_type(protocol.own())
}
