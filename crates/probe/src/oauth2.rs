//! Access tokens from an OAuth 2.0 server, by the client credentials grant (RFC 6749, 4.4).
//!
//! Checks with the same settings share one token (`account`), which their probes fetch (`supply`).
//! So the server is only called for checks that run, and its failure is the failure of a probe.
//! Providers count tokens against a quota, so there are two back-offs: from tokens that do not help
//! (`refusal`), and from a server that fails (`outage`).
//!
//! Fetching counts as the phase `resolve`. The id and secret are sent with basic authentication, or
//! in the form if the server refuses that. The check's `dial` applies to the token server, but its
//! `tls` and `proxy` do not.

mod account;
mod bearer;
mod grant;
mod outage;
mod refusal;
mod supply;

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt, path::PathBuf, sync::Arc};

use tokio::time::{Instant, timeout_at};

use rollcall_model::sync::Mutex;

pub(super) use self::bearer::Bearer;
use self::{account::Account, grant::Client, refusal::Standings, supply::Supply};
use super::{
    Host, HttpUrl, Kind, Network, PrepareError, Probe, Target, each,
    fault::Fault,
    http::{CredentialSource, Credentials, HeaderValue, Proxy},
    secrets::Secrets,
    tls,
    trace::Trace,
};

/// Gets a token with the client credentials grant of OAuth 2.0, and sends it as `Authorization: Bearer …`.
/// Checks with the same settings share it. It is kept until it expires or a target refuses it; while new
/// tokens do not help, they are fetched ever less often. Set one of `client_secret_file` and
/// `client_secret`.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "OAuth2")]
pub struct Spec {
    /// The token endpoint. It must pass `egress`; its redirects are not followed. Required.
    pub(crate) token_url: HttpUrl,
    /// The id of the client. Required.
    pub(crate) client_id: String,
    /// File with the secret of the client; read again when it changes. Default: none.
    #[schemars(with = "Option<String>")]
    pub(crate) client_secret_file: Option<PathBuf>,
    /// The secret itself, as from `${NAME}`; empty for a client that has only a certificate. Default:
    /// none.
    pub(crate) client_secret: Option<HeaderValue>,
    /// The scopes to ask for. Default: none.
    #[serde(default)]
    pub(crate) scopes: Vec<String>,
    /// Further parameters of the request, such as `audience`. Default: none.
    #[serde(default)]
    pub(crate) endpoint_params: BTreeMap<String, String>,
    /// TLS with the token server; the settings for the target do not apply. Default: its certificate
    /// must be signed by one of the system's authorities.
    pub(crate) tls: Option<tls::Spec>,
    /// An HTTP proxy on the way to the token server. Default: none.
    pub(crate) proxy: Option<Proxy>,
}

/// Where the tokens of a check come from, and how its targets have taken them.
pub(super) struct Tokens {
    client: Arc<Client>,
    account: Arc<Account>,
    /// The one that its latest probe has used. Only a module has more than one.
    supply: Mutex<Option<Arc<Supply>>>,
    standings: Mutex<Standings>,
}

impl Tokens {
    /// Reads the files. Does not call the server.
    pub(super) fn new(spec: &Spec) -> Result<Self, PrepareError> {
        Client::prepare(spec).map(Self::of)
    }

    /// Like [`Self::new`], with this TLS client for the server.
    pub(super) fn with_tls(spec: &Spec, tls: tls::Client) -> Result<Self, PrepareError> {
        Ok(Self::of(Client::prepare(spec)?.with_tls(tls)))
    }

    fn of(client: Client) -> Self {
        let client = Arc::new(client);
        let account = Account::of(&client);
        Self { client, account, supply: Mutex::default(), standings: Mutex::default() }
    }

    /// Makes [`Self::current`] a valid token, for a request that is no probe. Probes use [`Bearer`].
    pub(super) async fn refresh(&self, trace: &Trace) -> Result<(), Fault> {
        let supply = self.supply(trace);
        supply.get(&self.client, trace).await.map(drop)
    }

    /// The latest token, valid or not; empty before the first.
    pub(super) fn current(&self) -> Arc<Credentials> {
        self.supply.lock().as_deref().map(Supply::current).unwrap_or_default()
    }

    /// The hosts of the server and of its proxy.
    pub(super) fn hosts(&self) -> impl Iterator<Item = &Host> {
        self.client.request().hosts()
    }

    /// Adds what must not be shown.
    pub(super) fn add_secrets(&self, secrets: &mut Secrets) {
        self.current().add_secrets(secrets);
        self.client.add_secrets(secrets);
    }

    fn supply(&self, trace: &Trace) -> Arc<Supply> {
        let supply = self.account.supply(trace);
        *self.supply.lock() = Some(Arc::clone(&supply));
        supply
    }
}

/// Leaves out the token.
impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tokens").field("server", &self.client.server()).finish_non_exhaustive()
    }
}

/// Two are equal if they ask for the same with the same files, whichever token they have.
impl PartialEq for Tokens {
    fn eq(&self, other: &Self) -> bool {
        self.client == other.client
    }
}

impl Probe {
    /// Where the check's token comes from, if it sends one.
    pub(super) fn tokens(&self) -> Option<&Tokens> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "other types send no credentials")]
        let credentials = match &self.0 {
            Kind::Http(probe) => probe.credentials(),
            Kind::Grpc(probe) => probe.credentials(),
            Kind::Websocket(probe) => probe.credentials(),
            _ => None,
        };
        credentials.and_then(CredentialSource::tokens)
    }
}

/// Probes with a valid token, and once more with a new one if the target refuses it.
pub(super) async fn ask(
    target: &Target,
    tokens: &Tokens,
    network: &Network,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let mut began = Instant::now();
    let mut bearer = Bearer::new(tokens, &target.endpoint, trace).await?;
    loop {
        let waited = began.elapsed();
        let deadline = trace.deadline();
        let asked = async {
            match each::name_of(target) {
                Some(name) => Box::pin(each::ask(target, name, network, trace)).await,
                None => target.ask_one(target.memory.as_deref(), network, trace).await,
            }
        };
        let Ok(mut result) = timeout_at(deadline, asked).await else {
            let mut fault = target.expired(trace);
            if waited > trace.timeout() / 2 {
                let server = tokens.client.server();
                fault.detail = format!("{}; {server} took {waited:.1?}", fault.detail);
            }
            return Err(fault);
        };
        began = Instant::now();
        if !bearer.repeats(&mut result, trace).await {
            return result;
        }
    }
}
