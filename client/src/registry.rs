//! The way to one registry.

use std::{error::Error as _, fmt, time::Duration};

use http::Uri;
use hyper_util::{
    client::legacy::Client,
    rt::{TokioExecutor, TokioTimer},
};
use tokio::{sync::watch, time::timeout};
use tonic::{Code, Request, Status, body::Body, metadata::AsciiMetadataValue};
use tracing::{info, warn};

use crate::{Error, error::with_causes, proto::registry_client::RegistryClient, tls::Connector};

/// How long a registry may take to answer a request or a ping.
const TIMEOUT: Duration = Duration::from_secs(5);

/// After this much silence, a ping finds out whether the registry is still there.
const PING_AFTER: Duration = Duration::from_secs(10);

/// Maximum size of a message in bytes. A snapshot holds all instances of a service.
const MAX_MESSAGE: usize = 256 << 20;

/// The outcome of the latest exchange with a registry; `None` before the first.
pub(crate) type Outcome<T> = Option<Result<T, Error>>;

#[derive(Clone)]
pub(crate) struct Registry {
    pub(crate) url: Uri,
    pub(crate) token: Option<AsciiMetadataValue>,
    pub(crate) connector: Connector,
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").field("url", &self.url).finish_non_exhaustive()
    }
}

impl Registry {
    /// A client with a connection of its own, so that no attempt is stuck with a dead one.
    pub(crate) fn connect(&self) -> RegistryClient<Client<Connector, Body>> {
        let http = Client::builder(TokioExecutor::new())
            .http2_only(true)
            .timer(TokioTimer::new())
            .http2_keep_alive_interval(PING_AFTER)
            .http2_keep_alive_timeout(TIMEOUT)
            .build(self.connector.clone());
        RegistryClient::with_origin(http, self.url.clone()).max_decoding_message_size(MAX_MESSAGE)
    }

    /// A request with the token.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("x-consul-token", token.clone());
        }
        request
    }

    /// The error that a call has ended with.
    pub(crate) fn error(&self, status: &Status) -> Error {
        let registry = self.url.to_string().trim_end_matches('/').to_owned();
        let text = if status.message().is_empty() {
            status.code().description()
        } else {
            status.message()
        };
        let reason = with_causes(text, status.source());
        let is_refused = matches!(
            status.code(),
            Code::InvalidArgument
                | Code::AlreadyExists
                | Code::PermissionDenied
                | Code::Unauthenticated
                | Code::Unimplemented
        );
        if is_refused {
            Error::Refused { registry, reason }
        } else {
            Error::Unavailable { registry, reason }
        }
    }

    /// Publishes an outcome, and logs the beginning and the end of an outage.
    pub(crate) fn note<T>(&self, to: &watch::Sender<Outcome<T>>, outcome: Result<T, Error>) {
        let was_failing = matches!(*to.borrow(), Some(Err(_)));
        match &outcome {
            Err(error) if !was_failing => log_loss(error),
            Ok(_) if was_failing => info!(registry = %self.url, "The registry is back"),
            Ok(_) | Err(_) => {}
        }
        to.send_replace(Some(outcome));
    }
}

fn log_loss(error: &Error) {
    warn!(%error, "Lost the registry; retrying");
}

/// Waits for an answer that is due at once.
pub(crate) async fn in_time<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let late = |_| Status::deadline_exceeded(format!("no answer within {TIMEOUT:?}"));
    timeout(TIMEOUT, call).await.map_err(late)?
}

/// The error for a stream that should have gone on.
pub(crate) fn ended() -> Status {
    Status::unavailable("the stream has ended")
}
