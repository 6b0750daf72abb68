//! Human-readable descriptions of probes and their results.

#![expect(clippy::wildcard_enum_match_arm, reason = "other types are worded by their traits")]

use rollcall_model::Answer;

use super::{
    Kind, Target, exec,
    fault::{self, Fault},
    http,
    trace::Trace,
};

impl Target {
    /// What is probed, for display: `http://10.0.0.1:8080/healthz`, `10.0.0.1:6379`,
    /// `10.0.0.1:50051/shop.v1.Cart`, `/usr/lib/check_disk`.
    pub fn url(&self) -> String {
        match &self.probe.0 {
            Kind::Http(probe) => probe.spec().url(&self.endpoint),
            Kind::Grpc(probe) => probe.spec().url(&self.endpoint),
            Kind::Dns(probe) => probe.spec().url(&self.endpoint),
            Kind::Websocket(probe) => probe.spec().url(&self.endpoint),
            Kind::Steps(probe) => probe.spec().url(&self.endpoint),
            Kind::Icmp(_) => self.endpoint.host.to_string(),
            Kind::Exec(probe) => probe.program(),
            Kind::Alias(alias) => alias.to_string(),
            Kind::Module(check) => check.url(&self.endpoint),
            Kind::Malformed(malformed) => malformed.address().to_owned(),
            _ => self.endpoint.to_string(),
        }
    }

    /// Describes a success, for display: `HTTP GET http://10.0.0.1/: 200 OK`, with the target's own
    /// output if that is shown.
    pub fn success(&self, answer: Answer, text: Option<&str>) -> String {
        let is_consuls = self.probe.http().is_some_and(|spec| spec.form.is_consuls());
        if let Some(text) = text.filter(|_| !is_consuls) {
            return text.to_owned();
        }
        let url = self.url();
        match &self.probe.0 {
            Kind::Http(probe) => probe.spec().success(&url, answer, text.unwrap_or_default()),
            Kind::Tcp(probe) => probe.spec().success(&url),
            Kind::Exec(probe) => probe.success(),
            Kind::Module(check) => format!("module {} {url}: success", check.name()),
            Kind::Malformed(_) => String::new(),
            _ => (self.probe_type().traits().success)(&url),
        }
    }

    /// Output to show with a success, safe to display: that of a program, and in Consul's form the
    /// body of a response.
    pub(super) fn remark(&self, trace: &Trace) -> Option<Box<str>> {
        match &self.probe.0 {
            Kind::Exec(_) => exec::output(trace).map(Into::into),
            Kind::Http(probe) => {
                probe.excerpt(trace).filter(|text| !text.is_empty()).map(Into::into)
            }
            _ => None,
        }
    }

    /// What was probed and what went wrong, safe to display.
    pub(super) fn detail(&self, fault: &Fault, trace: &Trace) -> Box<str> {
        let url = self.url();
        let note = trace.ids.as_deref().map(|ids| format!("; trace {}", ids.trace()));
        let note = note.unwrap_or_default();
        let room = fault::DETAIL_LEN - note.len();
        let text = match &self.probe.0 {
            Kind::Http(probe) => {
                if let Some(text) = probe.answered(&url, fault, trace) {
                    return text.into();
                }
                let detail = probe.secrets().hide(&fault.detail);
                let method = probe.spec().method.as_str();
                let url =
                    http::url_before(&detail, url, room.saturating_sub(method.len() + " : ".len()));
                format!("{method} {url}: {detail}")
            }
            Kind::Grpc(probe) => {
                let fault = Fault { detail: probe.secrets().hide(&fault.detail), ..*fault };
                probe.spec().form.grpc(&url, &fault, trace.answer)
            }
            Kind::Websocket(probe) => {
                format!("WebSocket {url}: {}", probe.secrets().hide(&fault.detail))
            }
            // It names the step and its URL.
            Kind::Steps(_) => fault.detail.clone(),
            Kind::Exec(probe) => return probe.detail(fault, trace),
            Kind::Module(check) => format!("module {} {url}: {}", check.name(), fault.detail),
            Kind::Malformed(_) => format!("cannot probe `{url}`: {}", fault.detail),
            _ => format!("{} {url}: {}", self.probe_type().traits().label, fault.detail),
        };
        (fault::printable(text.as_bytes(), room) + &note).into()
    }
}
