//! The connection to one member, and the calls on it.

use std::{
    error::Error as _,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures_util::{Stream, StreamExt as _, stream};
use tokio::sync::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Request, Streaming, metadata::AsciiMetadataValue, transport::Channel};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

use super::{
    Error,
    config::Login,
    error::Failure,
    pb::{
        self, auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient,
        watch_client::WatchClient,
    },
};
use crate::http::Destination;

const CONNECT: Duration = Duration::from_secs(2);
/// etcd hashes the password with bcrypt, and then writes to its log.
const LOG_IN: Duration = Duration::from_secs(4);

/// One member of the cluster.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) destination: Destination,
    login: Option<Login>,
    connection: Mutex<Option<Connection>>,
    /// Connections with a lower serial number are replaced.
    serial: AtomicU64,
    /// Those below this number need another channel too, and not only another token.
    sound: AtomicU64,
}

/// A connection on which the member has answered.
#[derive(Debug, Clone)]
pub(super) struct Connection {
    channel: Channel,
    token: Option<AsciiMetadataValue>,
    serial: u64,
}

/// The responses of a watch, which ends when this is dropped.
#[derive(Debug)]
pub(super) struct Responses {
    pub(super) stream: Streaming<pb::WatchResponse>,
    _requests: DropGuard,
}

/// A stream of one request that stays open until the guard is dropped. `etcd grpc-proxy` stops
/// answering as soon as the requests have ended.
fn held_open<T>(request: T) -> (impl Stream<Item = T>, DropGuard) {
    let end = CancellationToken::new();
    let requests = stream::iter([request]).chain(stream::pending());
    (requests.take_until(end.clone().cancelled_owned()), end.drop_guard())
}

/// Gives an attempt a deadline.
pub(super) async fn within<T>(
    timeout: Duration,
    attempt: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let late = |_| Err(Failure::Unconfirmed(format!("no answer within {timeout:?}")));
    tokio::time::timeout(timeout, attempt).await.unwrap_or_else(late)
}

impl Member {
    pub(super) fn new(destination: Destination, login: Option<Login>) -> Self {
        let (serial, sound) = (AtomicU64::new(0), AtomicU64::new(0));
        Self { destination, login, connection: Mutex::new(None), serial, sound }
    }

    /// The connection, which is made if need be. Concurrent callers share one attempt's time.
    pub(super) async fn connection(&self) -> Result<Connection, Failure> {
        let timeout = if self.login.is_some() { CONNECT + LOG_IN } else { CONNECT };
        let result = within(timeout, async {
            let mut kept = self.connection.lock().await;
            let serial = self.serial.load(Ordering::Relaxed);
            let old = kept.take_if(|connection| connection.serial < serial);
            if let Some(connection) = &*kept {
                return Ok(connection.clone());
            }
            let old = old.filter(|old| old.serial >= self.sound.load(Ordering::Relaxed));
            let channel = old.map_or_else(|| self.destination.grpc_channel(), |old| old.channel);
            let connection = Box::pin(self.connect(channel, serial)).await?;
            Ok(kept.insert(connection).clone())
        });
        match result.await {
            Err(Failure::Unconfirmed(text)) => Err(Failure::Unserved(text)),
            other => other,
        }
    }

    /// Makes the next call connect and log in anew.
    pub(super) fn discard(&self, connection: &Connection) {
        self.sound.fetch_max(connection.serial + 1, Ordering::Relaxed);
        self.log_out(connection);
    }

    /// Makes the next call log in anew. The channel stays, so that reads still test that of a watch.
    pub(super) fn log_out(&self, connection: &Connection) {
        self.serial.fetch_max(connection.serial + 1, Ordering::Relaxed);
    }

    async fn connect(&self, channel: Channel, serial: u64) -> Result<Connection, Failure> {
        let mut connection = Connection { channel, token: None, serial };
        within(CONNECT, connection.clone().greet()).await?;
        if let Some(login) = &self.login {
            connection.token = connection.clone().log_in(login).await?;
        }
        Ok(connection)
    }
}

impl Connection {
    /// The kernel accepts connections for a frozen member too. A write that were sent there would
    /// have an unknown outcome, so a connection is not used before the member has said something.
    async fn greet(self) -> Result<(), Failure> {
        match HealthClient::new(self.channel).check(HealthCheckRequest::default()).await {
            Err(status) if status.source().is_some() => Err(status.into()),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    async fn log_in(self, login: &Login) -> Result<Option<AsciiMetadataValue>, Failure> {
        let refused = |text: String| Failure::Final(Error::Refused(text));
        let password = login.password().map_err(Failure::Unserved)?;
        let request = self.request(pb::AuthenticateRequest { name: login.name.clone(), password });
        match AuthClient::new(self.channel).authenticate(request).await {
            Ok(response) => {
                let token = response.into_inner().token.parse::<AsciiMetadataValue>();
                let mut token = token.map_err(|_| refused("its token is not text".into()))?;
                token.set_sensitive(true);
                Ok(Some(token))
            }
            // Credentials are rolled out before authentication is turned on.
            Err(status) if status.message().ends_with("authentication is not enabled") => Ok(None),
            Err(status) => Err(status.into()),
        }
    }

    /// Whether a login may help. Without a token, etcd takes a client certificate's name for the user.
    pub(super) const fn lacks_login(&self, failure: &Failure) -> bool {
        matches!(failure, Failure::LoggedOut(_))
            || (self.token.is_none() && matches!(failure, Failure::Final(Error::Refused(_))))
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        // A member without a leader then refuses calls at once, and ends streams.
        request.metadata_mut().insert("hasleader", AsciiMetadataValue::from_static("true"));
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }

    fn kv(self) -> KvClient<Channel> {
        KvClient::new(self.channel).max_decoding_message_size(usize::MAX)
    }

    pub(super) async fn range(self, range: pb::RangeRequest) -> Result<pb::RangeResponse, Failure> {
        let request = self.request(range);
        Ok(self.kv().range(request).await?.into_inner())
    }

    pub(super) async fn txn(self, txn: pb::TxnRequest) -> Result<pb::TxnResponse, Failure> {
        let request = self.request(txn);
        Ok(self.kv().txn(request).await?.into_inner())
    }

    pub(super) async fn watch(self, create: pb::WatchCreateRequest) -> Result<Responses, Failure> {
        let (requests, guard) = held_open(pb::WatchRequest { create_request: Some(create) });
        let request = self.request(requests);
        let mut client = WatchClient::new(self.channel).max_decoding_message_size(usize::MAX);
        Ok(Responses { stream: client.watch(request).await?.into_inner(), _requests: guard })
    }

    pub(super) async fn grant(self, ttl: i64) -> Result<pb::LeaseGrantResponse, Failure> {
        let request = self.request(pb::LeaseGrantRequest { ttl });
        Ok(LeaseClient::new(self.channel).lease_grant(request).await?.into_inner())
    }

    pub(super) async fn revoke(self, id: i64) -> Result<(), Failure> {
        let request = self.request(pb::LeaseRevokeRequest { id });
        LeaseClient::new(self.channel).lease_revoke(request).await?;
        Ok(())
    }

    /// Returns the lease's seconds.
    pub(super) async fn keep_alive(self, id: i64) -> Result<i64, Failure> {
        let (requests, guard) = held_open(pb::LeaseKeepAliveRequest { id });
        let request = self.request(requests);
        let mut client = LeaseClient::new(self.channel);
        let mut answers = client.lease_keep_alive(request).await?.into_inner();
        let answer = answers.message().await?;
        drop(guard);
        // Reading to the end spares both sides a reset of the stream.
        drop(answers.message().await);
        answer.map(|answer| answer.ttl).ok_or_else(|| Failure::Unconfirmed("no answer".into()))
    }

    /// Returns the lease's seconds.
    #[cfg(any(test, feature = "testing"))]
    pub(super) async fn time_to_live(self, id: i64) -> Result<i64, Failure> {
        let request = self.request(pb::LeaseTimeToLiveRequest { id });
        Ok(LeaseClient::new(self.channel).lease_time_to_live(request).await?.into_inner().ttl)
    }
}
