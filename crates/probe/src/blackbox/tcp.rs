//! Modules with `prober: tcp` or `prober: unix`: a connection, and a dialogue line by line.

use std::{collections::BTreeMap, net::Ipv4Addr, path::Path};

use tokio::{io::AsyncWriteExt as _, net::TcpStream};
use tokio_util::either::Either;

use rollcall_model::{Phase, Reason};

use super::{
    ModuleTarget, Unusable,
    address::{self, Choice, malformed},
    at_most_one, client,
    file::{self, Step},
    invalid,
    regexp::{self, Regexp},
    series::{FAILED_DUE_TO_REGEX, Series, gauge},
};
use crate::{
    Close, Host,
    fault::Fault,
    http::connect_unix,
    resolve::{self, Acknowledge},
    tls,
    trace::Trace,
};

/// Maximum length of a line, in bytes.
const MAX_LINE: usize = 64 * 1024;

type Stream = Either<TcpStream, Box<tls::Stream>>;

pub(super) struct Module {
    /// `None` for Unix sockets.
    choice: Option<Choice>,
    steps: Vec<Step>,
    starts_with_tls: bool,
    tls: Option<Box<tls::Client>>,
    pub(super) has_tls12: bool,
}

#[derive(Debug, Default)]
pub(super) struct Findings {
    handshake: Option<tls::Handshake>,
    failed_due_to_bytes: bool,
    labels: BTreeMap<String, String>,
}

impl Module {
    pub(super) fn over_tcp(written: file::Tcp) -> Result<Self, Unusable> {
        let choice = Choice::new(
            written.preferred_ip_protocol.as_ref(),
            written.ip_protocol_fallback,
            written.source_ip_address.as_ref(),
        )?;
        let file::Tcp { query_response, tls, tls_config, .. } = written;
        let module = Self::over_unix(file::Unix { query_response, tls, tls_config })?;
        Ok(Self { choice: Some(choice), ..module })
    }

    pub(super) fn over_unix(written: file::Unix) -> Result<Self, Unusable> {
        let file::Unix { query_response: steps, tls: starts_with_tls, tls_config } = written;
        regexp::validate(steps.iter().flat_map(|step| &step.expect))?;
        for step in &steps {
            at_most_one(&[
                ("expect", step.expect.is_some()),
                ("expect_bytes", step.expect_bytes.as_ref().is_some_and(|it| !it.0.is_empty())),
            ])?;
            if let Some(label) = step.labels.iter().find(|label| !is_label_name(&label.name)) {
                return Err(invalid("labels", format!("{:?} is not a label name", label.name)));
            }
        }
        let handshakes =
            usize::from(starts_with_tls) + steps.iter().filter(|it| it.starttls).count();
        if handshakes > 1 {
            return Err(invalid("starttls", "the connection has TLS already"));
        }
        let tls = (handshakes > 0).then(|| client::prepare(&tls_config)).transpose()?.map(Box::new);
        Ok(Self {
            choice: None,
            steps,
            starts_with_tls,
            tls,
            has_tls12: client::has_tls12(&tls_config),
        })
    }

    pub(super) async fn probe(
        &self,
        params: ModuleTarget<'_>,
        found: &mut super::Findings,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        let (stream, host) = if let Some(choice) = &self.choice {
            let endpoint = address::endpoint(params.target, None)?;
            choice.pin(&endpoint, found, trace).await?;
            let options = resolve::Options { close: Close::Fin, acknowledge: Acknowledge::AtOnce };
            let stream = resolve::connect(&endpoint, options, trace).await?;
            if !self.steps.is_empty() {
                stream.set_nodelay(true).map_err(|error| Fault::connect(&error))?;
            }
            (stream, endpoint.host)
        } else {
            // No name is sent for an address.
            (
                connect_unix(Path::new(params.target), trace).await?,
                Host::Ip(Ipv4Addr::LOCALHOST.into()),
            )
        };
        let host = params.hostname.map_or(Ok(host), str::parse::<Host>).map_err(malformed)?;
        let mut stream = Either::Left(stream);
        if self.starts_with_tls {
            stream = Box::pin(self.secure(stream, &host, &mut found.tcp, trace)).await?;
        }
        for (number, step) in (1_usize..).zip(&self.steps) {
            let result = converse(step, &mut stream, found, trace).await;
            result.map_err(|it| Fault { detail: format!("step {number}: {}", it.detail), ..it })?;
            if step.starttls {
                stream = Box::pin(self.secure(stream, &host, &mut found.tcp, trace)).await?;
            }
        }
        Ok(())
    }

    async fn secure(
        &self,
        stream: Stream,
        host: &Host,
        found: &mut Findings,
        trace: &mut Trace,
    ) -> Result<Stream, Fault> {
        let (Either::Left(stream), Some(tls)) = (stream, &self.tls) else {
            return Err(Fault::ours("TLS is not set up"));
        };
        // What came in plain text must not count as part of the encrypted dialogue.
        trace.buffer.clear();
        let stream = tls.connect(host, stream, trace).await?;
        found.handshake = Some(tls.describe(&stream));
        Ok(Either::Right(Box::new(stream)))
    }
}

fn is_label_name(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Waits for what a step expects, then sends what it has to send.
async fn converse(
    step: &Step,
    stream: &mut Stream,
    found: &mut super::Findings,
    trace: &mut Trace,
) -> Result<(), Fault> {
    trace.enter(Phase::Exchange);
    let mut send = step.send.as_ref().map(|bytes| bytes.0.clone()).unwrap_or_default();
    if let Some(pattern) = step.expect.as_ref().filter(|pattern| !pattern.as_str().is_empty()) {
        let Some(line) = matching_line(pattern, stream, trace).await? else {
            found.failed_due_to_regex = true;
            return Err(Fault::new(
                Reason::Body,
                format!("no line matches /{}/", pattern.as_str()),
            ));
        };
        if let Some(groups) = pattern.captures(&line) {
            let expand = |template: &[u8]| {
                let mut expanded = Vec::new();
                groups.expand(template, &mut expanded);
                expanded
            };
            send = expand(&send);
            for label in &step.labels {
                let value = regexp::text(&expand(label.value.as_bytes())).into_owned();
                found.tcp.labels.insert(label.name.clone(), value);
            }
        }
    }
    if let Some(expected) = &step.expect_bytes {
        while trace.buffer.len() < expected.0.len() && trace.fill(stream).await? > 0 {}
        if !trace.buffer.starts_with(&expected.0) {
            found.tcp.failed_due_to_bytes = true;
            return Err(Fault::new(Reason::Body, "the response is not `expect_bytes`"));
        }
        trace.buffer.drain(..expected.0.len());
    }
    if !send.is_empty() {
        send.push(b'\n');
        stream.write_all(&send).await.map_err(|error| Fault::exchange(&error))?;
        stream.flush().await.map_err(|error| Fault::exchange(&error))?;
    }
    Ok(())
}

/// Reads lines until one matches; `None` if the connection ends first.
async fn matching_line(
    pattern: &Regexp,
    stream: &mut Stream,
    trace: &mut Trace,
) -> Result<Option<String>, Fault> {
    let mut has_ended = false;
    loop {
        let end = memchr::memchr(b'\n', &trace.buffer).map(|at| at + 1);
        // The last line need not end in a line break.
        let last = (has_ended && !trace.buffer.is_empty()).then_some(trace.buffer.len());
        if let Some(end) = end.or(last) {
            let line = &trace.buffer[..end];
            let line = line.strip_suffix(b"\n").unwrap_or(line);
            let line = regexp::text(line.strip_suffix(b"\r").unwrap_or(line)).into_owned();
            trace.buffer.drain(..end);
            if pattern.is_match(&line) {
                return Ok(Some(line));
            }
        } else if has_ended {
            return Ok(None);
        } else if trace.buffer.len() >= MAX_LINE {
            return Err(Fault::new(Reason::Body, "a line is longer than 64 KiB"));
        } else {
            has_ended = trace.fill(stream).await? == 0;
        }
    }
}

pub(super) fn write(found: &super::Findings, series: &mut Series) {
    let Findings { handshake, failed_due_to_bytes, labels } = &found.tcp;
    if !labels.is_empty() {
        let labels = labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        series.info(gauge!("probe_expect_info", "Explicit content matched"), labels);
    }
    series.one(
        gauge!("probe_failed_due_to_bytes", "Indicates if probe failed due to bytes"),
        *failed_due_to_bytes,
    );
    series.one(FAILED_DUE_TO_REGEX, found.failed_due_to_regex);
    if let Some(handshake) = handshake {
        series.path_expiry(handshake);
        series.handshake(handshake);
    }
}
