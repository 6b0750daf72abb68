//! Reads the probes that kubelet runs for a container.

use std::{net::IpAddr, num::NonZeroU32, time::Duration};

use k8s_openapi::{
    api::core::v1::{Container, HTTPGetAction, Probe},
    apimachinery::pkg::util::intstr::IntOrString,
};

use rollcall_judge::workload::probe::Role;
use rollcall_model::Schedule;
use rollcall_probe::{
    Host,
    kubernetes::{Action, HttpGet, Transport},
};

use super::path;
use crate::check::{self, Draft, Timing};

/// The probe of a container that becomes its check.
#[derive(Debug)]
pub(super) struct Inherited {
    pub(super) draft: Draft,
    pub(super) role: Role,
    pub(super) initial_delay: Duration,
    /// The host that the probe names instead of the pod's address.
    host: Option<String>,
}

impl Inherited {
    /// The readiness probe, or else the liveness probe, as far as they use the network.
    pub(super) fn of(container: &Container) -> Option<Self> {
        let read = |probe: &Option<Probe>, role| Self::read(container, probe.as_ref()?, role);
        read(&container.readiness_probe, Role::Readiness)
            .or_else(|| read(&container.liveness_probe, Role::Liveness))
    }

    fn read(container: &Container, probe: &Probe, role: Role) -> Option<Self> {
        let port_of = |port: &IntOrString| match port {
            IntOrString::Int(number) => check::port(*number),
            IntOrString::String(name) => named_port(container, name),
        };
        let (action, port, host) = if let Some(http) = &probe.http_get {
            (Action::Http(request(http)), port_of(&http.port)?, http.host.clone())
        } else if let Some(tcp) = &probe.tcp_socket {
            (Action::Tcp, port_of(&tcp.port)?, tcp.host.clone())
        } else {
            let grpc = probe.grpc.as_ref()?;
            let service = grpc.service.clone().unwrap_or_default();
            (Action::Grpc { service, transport: Transport::Plain }, check::port(grpc.port)?, None)
        };
        let positive = |value: Option<i32>, default: u32| {
            let given = value.and_then(|value| u32::try_from(value).ok());
            given.and_then(NonZeroU32::new).map_or(default, NonZeroU32::get)
        };
        let seconds = |value, default| {
            Duration::from_secs(positive(value, default).into()).min(Schedule::LONGEST)
        };
        let timing = Timing {
            interval: seconds(probe.period_seconds, 10),
            timeout: seconds(probe.timeout_seconds, 1),
            failures: NonZeroU32::new(positive(probe.failure_threshold, 3))?,
            successes: NonZeroU32::new(positive(probe.success_threshold, 1))?,
        };
        Some(Self {
            draft: Draft { id: container.name.clone(), action, port, timing, is_kubelets: true },
            role,
            initial_delay: seconds(probe.initial_delay_seconds, 0),
            host: host.filter(|host| !host.is_empty()),
        })
    }

    /// The role of the check at one address. kubelet probes only the `primary` one, or a named host.
    pub(super) fn role_at(&self, host: Option<&Host>, primary: IpAddr) -> Role {
        if self.host.is_some() || host == Some(&Host::Ip(primary)) {
            self.role
        } else {
            Role::Other
        }
    }

    /// Where the probe goes: to the `chosen` addresses, unless it names a host. That must be one of
    /// the pod's `own` addresses, which include loopback on the host's network.
    pub(super) fn hosts(
        &self,
        chosen: &[Host],
        own: &[IpAddr],
        has_host_network: bool,
    ) -> Vec<Host> {
        let Some(host) = &self.host else { return chosen.to_vec() };
        let address = if host == "localhost" { "127.0.0.1" } else { host }.parse::<IpAddr>().ok();
        let is_own = |ip: &IpAddr| own.contains(ip) || (has_host_network && ip.is_loopback());
        address.filter(is_own).map(Host::Ip).into_iter().collect()
    }
}

fn request(http: &HTTPGetAction) -> HttpGet {
    let headers = http.http_headers.iter().flatten();
    HttpGet {
        path: path::requested(http.path.as_deref().unwrap_or_default()),
        transport: match http.scheme.as_deref() {
            Some("HTTPS") => Transport::UnverifiedTls,
            Some(_) | None => Transport::Plain,
        },
        headers: headers.map(|header| (header.name.clone(), header.value.clone())).collect(),
        is_kubelets: true,
        ..HttpGet::default()
    }
}

pub(super) fn named_port(container: &Container, name: &str) -> Option<u16> {
    let found = container.ports.as_ref()?.iter().find(|port| port.name.as_deref() == Some(name))?;
    check::port(found.container_port)
}
