//! A scheduled check that runs a module.

use std::sync::Arc;

use super::{Findings, Module, ModuleTarget, http};
use crate::{
    CommonSettings, Endpoint, Host, Kind, Probe, ProbeSpec, ProbeType, dns, fault::Fault, grpc,
    icmp, tcp, trace::Trace, websocket,
};

/// Stands for the instance's address and port in a target.
const INSTANCE: &str = "{instance}";

/// A module with its target.
#[derive(Debug, PartialEq)]
pub(crate) struct Check {
    module: Arc<Module>,
    target: String,
    pub(crate) protocol: ProbeType,
}

impl Probe {
    /// The check that runs a module against a target, by default the instance. Also returns the
    /// endpoint in the target, if it names one of its own.
    #[doc(hidden)]
    pub fn of_module(
        module: &Arc<Module>,
        target: Option<&str>,
    ) -> Result<(Self, Option<Endpoint>), String> {
        let target = target.unwrap_or(INSTANCE).to_owned();
        let check = Check { module: Arc::clone(module), target, protocol: module.probe_type() };
        let example = Endpoint::new(Host::Name("instance.invalid".into()), 1);
        let endpoint = match module.endpoint(&check.target(&example))? {
            Some(endpoint) => (endpoint.host != example.host).then_some(endpoint),
            None if check.target == INSTANCE => {
                return Err("a `unix` module needs the path of a socket as `target`".to_owned());
            }
            None => None,
        };
        Ok((Self(Kind::Module(Box::new(check)), CommonSettings::default()), endpoint))
    }
}

impl Check {
    pub(crate) fn name(&self) -> &str {
        &self.module.name
    }

    fn target(&self, instance: &Endpoint) -> String {
        let has_port = self.protocol != ProbeType::Icmp;
        let place = if has_port { instance.to_string() } else { instance.host.to_string() };
        self.target.replace(INSTANCE, &place)
    }

    /// What is probed, for display.
    pub(crate) fn url(&self, instance: &Endpoint) -> String {
        http::shown(&self.target(instance))
    }

    /// The default settings of its probe type.
    pub(crate) fn spec(&self) -> ProbeSpec {
        if self.protocol == ProbeType::Tcp {
            ProbeSpec::Tcp(tcp::Spec::default())
        } else if self.protocol == ProbeType::Dns {
            ProbeSpec::Dns(dns::Spec::of_name(dns::QueryName(hickory_proto::rr::Name::root())))
        } else if self.protocol == ProbeType::Icmp {
            ProbeSpec::Icmp(icmp::Spec::default())
        } else if self.protocol == ProbeType::Grpc {
            ProbeSpec::Grpc(grpc::GrpcSpec::default())
        } else if self.protocol == ProbeType::Websocket {
            ProbeSpec::Websocket(websocket::Spec::default())
        } else {
            ProbeSpec::Http(crate::http::HttpSpec::default())
        }
    }

    pub(crate) async fn probe(&self, instance: &Endpoint, trace: &mut Trace) -> Result<(), Fault> {
        let target = self.target(instance);
        let params = ModuleTarget { target: &target, hostname: None };
        self.module.probe(params, &mut Findings::default(), trace).await
    }
}
