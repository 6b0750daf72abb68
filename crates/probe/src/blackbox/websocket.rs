//! Modules with `prober: websocket`: a handshake, and a dialogue message by message.

use std::borrow::Cow;

use rollcall_model::{Answer, Phase, Reason};
use rollcall_net::watched::Watched;

use super::{
    ModuleTarget, Unusable,
    address::{Choice, malformed},
    client,
    file::{self, Step, given},
    http::request::{self, Contents},
    invalid, lack, oauth2, proxy, regexp,
    series::{Series, gauge},
};
use crate::{
    HttpUrl,
    fault::Fault,
    http::Authority,
    oauth2::Tokens,
    tls,
    trace::Trace,
    websocket::{self, Request, Socket, WsUrl},
};

pub(super) struct Module {
    choice: Choice,
    host: Option<Authority>,
    contents: Watched<Contents>,
    steps: Vec<Step>,
    tls: tls::Client,
    pub(super) tokens: Option<Tokens>,
    pub(super) has_tls12: bool,
}

/// Parses a target, which may lack the scheme.
pub(super) fn url(target: &str) -> Result<HttpUrl, Fault> {
    let has_scheme = target.split_once("://").is_some_and(|(it, _)| !it.contains(['/', '?']));
    let whole = if has_scheme { Cow::Borrowed(target) } else { format!("ws://{target}").into() };
    whole.parse::<WsUrl>().map(|url| url.0).map_err(malformed)
}

impl Module {
    pub(super) fn prepare(written: file::Websocket) -> Result<Self, Unusable> {
        let file::Websocket { mut http_config, headers, query_response: steps, .. } = written;
        request::validate(&http_config)?;
        regexp::validate(steps.iter().flat_map(|step| &step.expect))?;
        let has_proxy = given(http_config.proxy_url.as_ref().map(|url| &url.0)).is_some();
        let inherits_proxy = http_config.proxy_from_environment && proxy::is_in_environment();
        lack(&[
            ("http_config.proxy_url", has_proxy),
            ("http_config.proxy_from_environment", inherits_proxy),
        ])?;
        let mut host = None;
        for (name, source) in headers {
            if name.eq_ignore_ascii_case("host") {
                host = source.values.first().map(|value| value.0.parse::<Authority>());
            } else {
                http_config.http_headers.insert(name, source);
            }
        }
        let preferred = written.preferred_ip_protocol.as_ref();
        Ok(Self {
            choice: Choice::new(preferred, written.ip_protocol_fallback, None)?,
            host: host.transpose().map_err(|error| invalid("headers", error))?,
            contents: Contents::watch(&http_config)?,
            steps,
            tls: client::prepare(&http_config.tls_config)?,
            tokens: http_config.oauth2.as_deref().map(oauth2::prepare).transpose()?,
            has_tls12: client::has_tls12(&http_config.tls_config),
        })
    }

    /// `token` is the value of `Authorization` that `tokens` has given.
    pub(super) async fn probe(
        &self,
        params: ModuleTarget<'_>,
        token: Option<&str>,
        found: &mut super::Findings,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        let (url, contents) = (url(params.target)?, self.contents.get());
        self.choice.pin(&url.endpoint, found, trace).await?;
        let request = Request {
            url: &url,
            host: self.host.as_ref(),
            headers: &contents.headers,
            authorization: token,
            tls: Some(&self.tls),
        };
        let result = self.converse(request, found, trace).await;
        result.map_err(|fault| {
            let mut secrets = Contents::secrets(&contents.headers);
            secrets.add_query(params.target);
            Fault { detail: secrets.hide(&fault.detail), ..fault }
        })
    }

    async fn converse(
        &self,
        request: Request<'_>,
        found: &mut super::Findings,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        let mut socket = websocket::open(request, trace).await?;
        found.is_upgraded = true;
        let mut result = Ok(());
        for (number, step) in (1_usize..).zip(&self.steps) {
            if let Err(fault) = take(step, &mut socket).await {
                found.failed_due_to_regex = true;
                result = Err(Fault { detail: format!("step {number}: {}", fault.detail), ..fault });
                break;
            }
        }
        socket.close(trace.deadline()).await;
        result
    }
}

/// Matches the next message if the step expects one, then sends what it has to send.
async fn take(step: &Step, socket: &mut Socket) -> Result<(), Fault> {
    let mut send = step.send.as_ref().map(|bytes| bytes.0.clone()).unwrap_or_default();
    if let Some(pattern) = &step.expect {
        let message = socket.receive().await?;
        let message = regexp::text(&message);
        let groups = pattern.captures(&message).ok_or_else(|| {
            Fault::new(Reason::Body, format!("the message does not match /{}/", pattern.as_str()))
        })?;
        groups.expand(&std::mem::take(&mut send), &mut send);
    }
    if send.is_empty() { Ok(()) } else { socket.send(&regexp::text(&send)).await }
}

pub(super) fn write(found: &super::Findings, series: &mut Series) {
    series.one(
        gauge!(
            "probe_websocket_connection_upgraded",
            "Indicates if the websocket connection was successfully upgraded"
        ),
        found.is_upgraded,
    );
    let phases = series.phases;
    series.each(
        gauge!("probe_websocket_duration_seconds", "Duration of websocket request by phase"),
        "phase",
        [
            ("connect", phases.get(Phase::Connect) + phases.get(Phase::Tls)),
            ("processing", phases.get(Phase::Exchange)),
            ("resolve", phases.get(Phase::Resolve)),
            ("transfer", phases.get(Phase::Transfer)),
        ],
    );
    series.one(
        gauge!("probe_websocket_failed_due_to_regex", "Indicates if probe failed due to regex"),
        found.failed_due_to_regex,
    );
    let status = if let Answer::Http(status) = series.answer { status } else { 0 };
    series.one(gauge!("probe_websocket_status_code", "Response HTTP status code"), status);
}
