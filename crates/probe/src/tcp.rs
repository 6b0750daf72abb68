//! The TCP probe: succeeds if a connection is established, with TLS or STARTTLS if configured, and
//! the target then responds as expected.
//!
//! The reason for an incomplete response depends on what came before. A target that closes the
//! connection without sending anything is `connection_reset`. One that sent something unexpected,
//! and then closed or went on past 64 KiB, is `body`. One that sent something unexpected and then
//! fell silent is `timeout_response`, because it might have continued; the detail shows what it
//! sent.

mod dialogue;
mod linger;

#[cfg(test)]
mod tests;

use std::borrow::Cow;

use ::url::Url;
use tokio::io::{AsyncRead, AsyncWrite};

use rollcall_model::Phase;

use self::dialogue::Dialogue;
pub use self::dialogue::Step;
pub use super::bytes::{Bytes, BytesError};
use super::{
    PrepareError,
    endpoint::Endpoint,
    fault::Fault,
    pattern::Pattern,
    resolve::{self, Acknowledge, Close},
    tls::{self, Starttls},
    trace::Trace,
    url::{self, UrlError},
};

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Listener,
    phases: &[
        (Phase::Resolve, "resolve"),
        (Phase::Connect, "connect"),
        (Phase::Tls, "tls"),
        (Phase::Exchange, "exchange"),
    ],
    label: "TCP",
    success: |url| format!("TCP connect {url}: Success"),
};

/// A TCP check: the keys of `tcp` in `docs/reference/configuration.md`.
#[derive(Debug, Clone, PartialEq, Default, serde::Deserialize)]
#[serde(from = "Written")]
#[expect(missing_docs, reason = "the fields are the keys")]
pub struct Spec {
    pub tls: Option<tls::Spec>,
    pub starttls: Option<Starttls>,
    pub send: Option<Bytes>,
    pub expect: Option<Bytes>,
    pub expect_matches: Option<Pattern>,
    pub dialogue: Vec<Step>,
    pub close: Close,
}

impl schemars::JsonSchema for Spec {
    fn schema_name() -> Cow<'static, str> {
        Written::schema_name()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        Written::json_schema(generator)
    }
}

/// A TCP check: the target must accept a connection and, if configured, respond as expected.
#[derive(Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Tcp")]
struct Written {
    /// Use TLS, with these settings. Default: plain TCP.
    tls: Option<tls::Spec>,
    /// Start in plain text and switch to TLS with the STARTTLS command of this protocol; implies
    /// `tls`. What is sent and expected comes after that. Default: none; if TLS is used, it starts
    /// with the first byte.
    starttls: Option<Starttls>,
    /// What to send after connecting, with the escapes `\r` `\n` `\t` `\0` `\\` and `\x1f`.
    /// Default: nothing.
    send: Option<Bytes>,
    /// Text that the first 64 KiB of the response must contain, with the same escapes as `send`.
    /// Default: none; the response is read only if something is expected.
    expect: Option<Bytes>,
    /// Regular expression that must match somewhere in the first 64 KiB of the response. Default:
    /// none.
    expect_matches: Option<Pattern>,
    /// Up to 16 steps of sending and expecting, instead of `send`, `expect` and `expect_matches`.
    /// Default: none.
    dialogue: Vec<Step>,
    /// How to end the connection: `reset` (RST) is cheapest, but a server that has accepted the
    /// connection may log it, or even die of it; `fin` is a regular shutdown, which leaves a socket in
    /// `TIME_WAIT` for a minute. Always `fin` after a `send` without an expected response. Default:
    /// `reset` if the probe only connects, and otherwise `fin`.
    close: Option<Close>,
}

#[doc(hidden)]
impl From<Written> for Spec {
    fn from(written: Written) -> Self {
        let Written { tls, starttls, send, expect, expect_matches, dialogue, close } = written;
        let only_connects = tls.is_none()
            && starttls.is_none()
            && send.is_none()
            && expect.is_none()
            && expect_matches.is_none()
            && dialogue.is_empty();
        // A reset right after the handshake comes before the server's program sees the connection.
        let close = close.unwrap_or(if only_connects { Close::Reset } else { Close::Fin });
        Self { tls, starttls, send, expect, expect_matches, dialogue, close }
    }
}

/// A prepared TCP check.
#[derive(Debug, PartialEq)]
pub(super) struct Probe {
    spec: Spec,
    tls: Option<tls::Client>,
    dialogue: Dialogue,
}

impl Spec {
    /// The check described by `tcp://host:port` or `tls://host:port`.
    pub(super) fn of_url(url: &Url) -> Result<(Self, Endpoint), UrlError> {
        url::require_no_path(url)?;
        let tls = (url.scheme() == "tls").then(tls::Spec::default);
        Ok((Written { tls, ..Written::default() }.into(), url::endpoint(url)?))
    }

    /// The TLS settings, for modification; `None` without TLS.
    pub(crate) fn tls_mut(&mut self) -> Option<&mut tls::Spec> {
        if self.starttls.is_some() {
            return Some(self.tls.get_or_insert_default());
        }
        self.tls.as_mut()
    }

    /// Describes a success in Consul's wording.
    pub(super) fn success(&self, url: &str) -> String {
        let is_tls = self.tls.is_some() || self.starttls.is_some();
        let with = if is_tls { "TCP+TLS" } else { "TCP" };
        format!("{with} connect {url}: Success")
    }
}

impl Probe {
    pub(super) fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        let asked = spec.clone().tls_mut().cloned();
        let tls = asked.map(|tls| tls::Client::prepare(&tls, None)).transpose()?;
        let Spec { send, expect, expect_matches, .. } = spec.clone();
        let dialogue = Dialogue::of(&spec.dialogue, Step { send, expect, expect_matches })?;
        Ok(Self { spec: spec.clone(), tls, dialogue })
    }

    pub(super) fn tls(&self) -> Option<&tls::Client> {
        self.tls.as_ref()
    }

    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }

    /// Whether the probe only establishes a connection.
    pub(super) fn is_one_shot(&self) -> bool {
        self.tls.is_none() && self.dialogue.is_empty()
    }

    /// How to end the connection. A reset could overtake what was sent, and data that is not
    /// answered must at least arrive.
    pub(super) fn close(&self) -> Close {
        if self.dialogue.ends_with_answer() { self.spec.close } else { Close::Fin }
    }

    /// Adds to a fault what was expected and what was received.
    pub(super) fn describe(&self, fault: Fault, trace: &Trace) -> Fault {
        self.dialogue.describe(fault, trace)
    }

    /// Holds the dialogue, if there is one, and ends the connection.
    async fn converse<S>(&self, mut stream: S, trace: &mut Trace) -> Result<(), Fault>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let mut result = Ok(());
        if !self.dialogue.is_empty() {
            trace.enter(Phase::Exchange);
            result = self.dialogue.hold(&mut stream, trace).await;
        }
        if self.close() == Close::Fin {
            linger::close(stream);
        }
        result
    }
}

/// Connects and, if configured, negotiates TLS and holds the dialogue.
pub(super) async fn probe(
    probe: &Probe,
    endpoint: &Endpoint,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let spec = &probe.spec;
    // Only a target that speaks first needs an early acknowledgement.
    let waits = match spec.starttls {
        Some(starttls) => starttls.is_greeted(),
        None => probe.dialogue.is_greeted() && spec.tls.is_none(),
    };
    let acknowledge = if waits { Acknowledge::AtOnce } else { Acknowledge::Late };
    let options = resolve::Options { close: probe.close(), acknowledge };
    let mut stream = resolve::connect(endpoint, options, trace).await?;
    match &probe.tls {
        None => probe.converse(stream, trace).await,
        Some(tls) => {
            Box::pin(async move {
                if let Some(starttls) = spec.starttls {
                    starttls.prepare(&mut stream, trace).await?;
                }
                let stream = tls.connect(&endpoint.host, stream, trace).await?;
                probe.converse(stream, trace).await
            })
            .await
        }
    }
}
