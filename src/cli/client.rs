//! A client for the daemon's HTTP API: one connection per request.

use std::{error::Error, fmt, io, time::Duration};

use anyhow::{Context as _, bail};
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::{body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use rustls::{AlertDescription, CertificateError};
use serde::de::DeserializeOwned;
use tokio::{net::TcpStream, task::JoinSet, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_util::either::Either;

use self::settings::{Options, Settings, environment};

mod settings;

type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// How long to wait for the daemon to answer.
const PATIENCE: Duration = Duration::from_secs(10);

/// Maximum size of a response. The list of a hundred thousand checks takes a tenth of this.
const MAX_BODY: usize = 512 << 20;

/// Maximum length of an error message from the daemon that is shown, in characters.
const MAX_TEXT: usize = 4096;

const STRANGE: &str = "an unexpected response; is it a different program or version?";

/// Maximum length of a line in a stream, in bytes.
const MAX_LINE: usize = 1 << 20;

// The daemon to connect to.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Client {
    #[command(flatten)]
    options: Box<Options>,
}

/// The task that drives a connection; it ends with the failure of TLS, if there is one.
type Connection = JoinSet<Option<String>>;

/// A request.
#[derive(Debug, Clone)]
pub(super) struct Call<'a> {
    method: Method,
    path: &'a str,
    headers: Vec<(&'a str, &'a str)>,
    body: Bytes,
    patience: Duration,
}

/// A response, whatever its status.
#[derive(Debug, Clone)]
pub(super) struct Answer {
    /// The daemon that sent it, for error messages.
    from: String,
    pub(super) status: StatusCode,
    /// The value of `X-Consul-Index`, if present.
    pub(super) index: Option<u64>,
    pub(super) body: Bytes,
}

/// The connection was lost before the response: the daemon may or may not have handled the request.
#[derive(Debug, thiserror::Error)]
#[error("{0} closed the connection without responding")]
pub(super) struct Lost(String);

/// A response body, read line by line.
#[derive(Debug)]
pub(super) struct Lines {
    body: Incoming,
    rest: Vec<u8>,
    /// Drives the connection while the body is read.
    _connection: Connection,
}

impl<'a> Call<'a> {
    pub(super) fn get(path: &'a str) -> Self {
        Self::new(Method::GET, path, Bytes::new())
    }

    pub(super) fn put(path: &'a str, body: impl Into<Bytes>) -> Self {
        Self::new(Method::PUT, path, body.into())
    }

    pub(super) fn post(path: &'a str, body: impl Into<Bytes>) -> Self {
        Self::new(Method::POST, path, body.into())
    }

    pub(super) fn delete(path: &'a str) -> Self {
        Self::new(Method::DELETE, path, Bytes::new())
    }

    fn new(method: Method, path: &'a str, body: Bytes) -> Self {
        Self { method, path, headers: Vec::new(), body, patience: PATIENCE }
    }

    pub(super) fn header(mut self, name: &'a str, value: &'a str) -> Self {
        self.headers.push((name, value));
        self
    }

    /// Extends the timeout by the time that the daemon was asked to wait.
    pub(super) fn patient(mut self, wait: Duration) -> Self {
        self.patience += wait;
        self
    }
}

impl Answer {
    /// A description of the response for error messages.
    pub(super) fn text(&self) -> String {
        let text = String::from_utf8_lossy(&self.body);
        let text: String = text.trim().chars().take(MAX_TEXT).collect();
        let colon = if text.is_empty() { "" } else { ": " };
        format!("{} returned {}{colon}{text}", self.from, self.status)
    }

    /// The body; fails unless the status is 200.
    pub(super) fn success(self) -> anyhow::Result<Bytes> {
        if self.status != StatusCode::OK {
            bail!("{}", self.text());
        }
        Ok(self.body)
    }

    /// The body parsed as JSON; fails unless the status is 200.
    pub(super) fn json<T: DeserializeOwned>(self) -> anyhow::Result<T> {
        let strange = format!("{} returned {STRANGE}", self.from);
        serde_json::from_slice(&self.success()?).context(strange)
    }
}

impl Client {
    /// One for the daemon that listens there. Its credentials come from the environment.
    pub(super) fn of_listener(address: std::net::SocketAddr, has_tls: bool) -> Self {
        let (mut options, scheme) =
            (Box::<Options>::default(), if has_tls { "https" } else { "http" });
        options.address = format!("{scheme}://{address}").parse().ok();
        Self { options }
    }

    /// The options for the token and for TLS that the command line has.
    pub(super) fn credential_options(&self) -> Vec<&'static str> {
        self.options.credential_options()
    }

    /// Sends a GET request and parses the response as JSON.
    pub(super) async fn json<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        let (response, _connection) = self.get(path, &[]).await?;
        let body = self.body(response).await?;
        serde_json::from_slice(&body).with_context(|| format!("{self} returned {STRANGE}"))
    }

    /// Sends a request and returns the response, whatever its status. Fails with [`Lost`] if the
    /// connection breaks before the response is complete.
    pub(super) async fn call(&self, call: &Call<'_>) -> anyhow::Result<Answer> {
        let (response, _connection) = self.send(call).await?;
        let status = response.status();
        let index = response.headers().get("x-consul-index");
        let index = index.and_then(|index| index.to_str().ok()?.parse().ok());
        Ok(Answer { from: self.to_string(), status, index, body: self.body(response).await? })
    }

    /// Opens a stream of events that continues after the event with the id `seen`.
    pub(super) async fn events(&self, path: &str, seen: Option<&str>) -> anyhow::Result<Lines> {
        let mut headers = vec![(header::ACCEPT.as_str(), "text/event-stream")];
        headers.extend(seen.map(|seen| ("last-event-id", seen)));
        let (response, connection) = self.get(path, &headers).await?;
        Ok(Lines { body: response.into_body(), rest: Vec::new(), _connection: connection })
    }

    async fn get(
        &self,
        path: &str,
        headers: &[(&str, &str)],
    ) -> anyhow::Result<(Response<Incoming>, Connection)> {
        let call = Call { headers: headers.to_vec(), ..Call::get(path) };
        let (response, connection) = self.send(&call).await?;
        if response.status() != StatusCode::OK {
            let status = response.status();
            bail!("{self} returned {status} for {path}: {}", text(response).await.trim());
        }
        Ok((response, connection))
    }

    async fn send(&self, call: &Call<'_>) -> anyhow::Result<(Response<Incoming>, Connection)> {
        let mut settings = self.options.settings(&environment)?;
        let (host, token) = (settings.address.authority.clone(), settings.token.take());
        let stream = self.connect(settings).await?;
        let (mut sender, driver) = http1::handshake(TokioIo::new(stream))
            .await
            .with_context(|| format!("{self} does not speak HTTP"))?;
        let mut connection = JoinSet::new();
        // If the connection fails, sending the request or reading the response fails too.
        connection.spawn(async move { tls_failure(&driver.await.err()?) });
        let mut request = Request::builder()
            .method(call.method.clone())
            .uri(call.path)
            .header(header::HOST, host.as_str());
        if let Some(token) = token {
            request = request.header("x-consul-token", token);
        }
        for (name, value) in &call.headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Full::new(call.body.clone()))?;
        let patience = call.patience;
        let response = match timeout(patience, sender.send_request(request)).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) if error.is_parse() => {
                return Err(error).context(format!("{self} does not speak HTTP"));
            }
            Ok(Err(error)) => {
                // In TLS 1.3, a client learns only now that its certificate is refused. The task of
                // the connection is told instead if the request was not sent yet.
                let ended = timeout(PATIENCE, connection.join_next()).await;
                if let Some(reason) = tls_failure(&error).or_else(|| ended.ok()??.ok()?) {
                    bail!("no TLS connection to {self}: {reason}");
                }
                return Err(Lost(self.to_string()).into());
            }
            Err(_) => bail!("{self} did not respond within {patience:?}"),
        };
        Ok((response, connection))
    }

    async fn body(&self, response: Response<Incoming>) -> anyhow::Result<Bytes> {
        let body = Limited::new(response.into_body(), MAX_BODY).collect();
        match timeout(PATIENCE, body).await {
            Ok(Ok(body)) => Ok(body.to_bytes()),
            Ok(Err(error)) if !error.is::<LengthLimitError>() => {
                Err(anyhow::Error::new(Lost(self.to_string())))
            }
            Ok(Err(_)) | Err(_) => bail!("{self} did not send a complete response"),
        }
    }

    /// Opens a connection, with TLS if the address asks for it.
    async fn connect(&self, settings: Settings) -> anyhow::Result<Stream> {
        let stream = self.dial(settings.address.authority.as_str()).await?;
        let Some((config, name)) = settings.tls else { return Ok(Either::Left(stream)) };
        let handshake = Box::pin(TlsConnector::from(config).connect(name, stream));
        match timeout(PATIENCE, handshake).await {
            Ok(Ok(stream)) => Ok(Either::Right(Box::new(stream))),
            Ok(Err(error)) => {
                let reason = tls_failure(&error).unwrap_or_else(|| error.to_string());
                bail!("no TLS connection to {self}: {reason}")
            }
            Err(_) => bail!("no TLS connection to {self} within {PATIENCE:?}"),
        }
    }

    async fn dial(&self, address: &str) -> anyhow::Result<TcpStream> {
        let connected = timeout(PATIENCE, TcpStream::connect(address)).await;
        let hint = "is the daemon running?";
        let error = match connected {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                "connection refused".to_owned()
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no connection within {PATIENCE:?}"),
        };
        bail!("cannot reach {self}: {error}; {hint}")
    }
}

/// Formats as `rollcall at 127.0.0.1:8500`.
impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.options.address(&environment) {
            Ok(address) => write!(f, "rollcall at {address}"),
            Err(_) => f.write_str("rollcall"),
        }
    }
}

/// Why a handshake has failed and what to do about it, if that is what caused an error.
fn tls_failure(error: &(dyn Error + 'static)) -> Option<String> {
    let mut causes = std::iter::successors(Some(error), |error| (*error).source());
    let error = causes.find_map(|cause| {
        cause.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref::<rustls::Error>()
    })?;
    let advice = if *error == CertificateError::UnknownIssuer.into() {
        "name its authority with --ca-file or CONSUL_CACERT"
    } else if *error == rustls::Error::AlertReceived(AlertDescription::CertificateRequired) {
        "set --client-cert and --client-key, or CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY"
    } else if matches!(error, rustls::Error::AlertReceived(_)) {
        "does it accept the client certificate?"
    } else if matches!(error, rustls::Error::InvalidMessage(_)) {
        "does it use TLS?"
    } else {
        return matches!(error, rustls::Error::InvalidCertificate(_)).then(|| error.to_string());
    };
    Some(format!("{error}; {advice}"))
}

/// Escapes a name for use as one segment of a path, slashes included.
pub(super) fn escape(name: &str) -> String {
    // The form encoding writes a space as `+`, which is only valid in queries.
    url::form_urlencoded::byte_serialize(name.as_bytes()).collect::<String>().replace('+', "%20")
}

/// A path with those parameters that have a value.
pub(super) fn path_with<const N: usize>(path: &str, all: [(&str, Option<String>); N]) -> String {
    let given = all.into_iter().filter_map(|(name, value)| Some((name, value?)));
    let query = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish();
    format!("{path}?{query}")
}

/// A duration in the syntax of Consul's API, which does not know days.
pub(super) fn duration(duration: Duration) -> String {
    let millis = duration.as_millis();
    if millis.is_multiple_of(1000) { format!("{}s", millis / 1000) } else { format!("{millis}ms") }
}

/// The start of a response body, enough for an error message.
async fn text(response: Response<Incoming>) -> String {
    let body = Limited::new(response.into_body(), 4096).collect();
    match timeout(PATIENCE, body).await {
        Ok(Ok(body)) => String::from_utf8_lossy(&body.to_bytes()).into_owned(),
        Ok(Err(_)) | Err(_) => String::new(),
    }
}

impl Lines {
    /// The next line, without its line ending; `None` at the end of the stream.
    pub(super) async fn next(&mut self) -> anyhow::Result<Option<String>> {
        loop {
            if let Some(end) = self.rest.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.rest.drain(..=end).collect();
                let line = String::from_utf8_lossy(&line);
                return Ok(Some(line.trim_end_matches(['\r', '\n']).to_owned()));
            }
            if self.rest.len() > MAX_LINE {
                bail!("a line of the stream is longer than {MAX_LINE} bytes");
            }
            match self.body.frame().await {
                Some(frame) => {
                    let data = frame?.into_data();
                    self.rest.extend_from_slice(&data.unwrap_or_default());
                }
                None => return Ok(None),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_durations_are_written_for_the_api() {
        assert_eq!(escape("a/b c+d%é:1"), "a%2Fb%20c%2Bd%25%C3%A9%3A1");
        assert_eq!(duration(Duration::from_secs(90)), "90s");
        assert_eq!(duration(Duration::from_millis(1500)), "1500ms");
    }

    #[tokio::test]
    async fn a_daemon_that_is_not_there_is_named() {
        let free = rollcall_testing::closed_port();
        let mut client = Client { options: Box::default() };
        client.options.address = Some(free.to_string().parse().unwrap());
        let error = client.json::<()>("/").await.unwrap_err().to_string();
        let text =
            format!("cannot reach rollcall at {free}: connection refused; is the daemon running?");
        assert_eq!(error, text);
    }
}
