//! Access tokens from an OAuth 2.0 server, by the client credentials grant (RFC 6749, 4.4).
//!
//! All instances of a check share one token, until it expires or a target refuses it. The probe that
//! needs a new one fetches it, within its own deadline and egress policy, while the others wait. So
//! the server is only called for checks that run, and its failure is the failure of a probe.
//!
//! After a refusal (401, 403 or `UNAUTHENTICATED`) the probe fetches a new token and tries again,
//! at most once in 10 s. Fetching counts as the phase `resolve`. The id and secret are sent with
//! basic authentication, or in the form if the server refuses that. The check's `dial` applies to
//! the token server, but its `tls` and `proxy` do not.

mod grant;

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt, path::PathBuf, sync::Arc, time::Duration};

use tokio::time::{Instant, timeout_at};

use self::grant::{Authentication, Client};
use super::{
    Host, HttpUrl, Kind, Network, PrepareError, Probe, Target, each,
    fault::Fault,
    grpc,
    http::{CredentialSource, Credentials, HeaderValue, Proxy},
    secrets::{self, Secrets},
    tls,
    trace::Trace,
};
use crate::model::{Answer, Outcome, Phase, Reason, sync::Mutex};

/// A token is replaced this long before it expires, so that it does not expire on the way.
const MARGIN: Duration = Duration::from_secs(10);

/// The longest time for which a token is kept, in seconds.
const MAX_LIFETIME: u64 = 86_400;

/// Minimum time between two tokens that are dropped because a target has refused them. A target that
/// refuses every token must not flood the server.
const REFUSAL_PAUSE: Duration = Duration::from_secs(10);

/// For this long, a failure of the server also holds for other probes. Confirming probes are further
/// apart by default, so each of them asks again.
const FAILURE_PAUSE: Duration = Duration::from_millis(200);

/// Gets a token with the client credentials grant of OAuth 2.0, and sends it as `Authorization: Bearer …`.
/// It is kept until it expires or a target refuses it. Set one of `client_secret_file` and
/// `client_secret`.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "OAuth2")]
pub(crate) struct Spec {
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

/// The token of a check, and where the next one comes from.
pub(super) struct Tokens {
    client: Client,
    state: Mutex<State>,
    /// Held while the server is asked; has the way of authenticating that it accepted last.
    turn: tokio::sync::Mutex<Option<Authentication>>,
}

#[derive(Default)]
struct State {
    /// Empty before the first.
    token: Arc<Credentials>,
    /// `None` if the token must not be used.
    valid_until: Option<Instant>,
    last_refusal: Option<Instant>,
    last_failure: Option<(Instant, Outcome, String)>,
}

impl Tokens {
    /// Reads the files. Does not call the server.
    pub(super) fn new(spec: &Spec) -> Result<Self, PrepareError> {
        let turn = tokio::sync::Mutex::new(None);
        Ok(Self { client: Client::prepare(spec)?, state: Mutex::default(), turn })
    }

    /// Uses this TLS client for the server.
    pub(super) fn with_tls(self, tls: tls::Client) -> Self {
        Self { client: self.client.with_tls(tls), ..self }
    }

    /// A valid token. If the server has to be asked, the probe of `trace` gives the deadline and the
    /// egress policy. A fault names the server.
    pub(super) async fn get(&self, trace: &Trace) -> Result<Arc<Credentials>, Fault> {
        if let Some(known) = self.known() {
            return known;
        }
        let Ok(mut accepted) = timeout_at(trace.deadline(), self.turn.lock()).await else {
            let detail = format!("no response within {:?}", trace.timeout());
            return Err(self.blame(&Fault::new(Reason::TimeoutResponse, detail)));
        };
        if let Some(known) = self.known() {
            return known;
        }
        let (asked, mut own) = (Instant::now(), trace.apart(trace.timeout()));
        let request = Box::pin(self.client.ask(&mut accepted, &mut own));
        let result = timeout_at(trace.deadline(), request).await;
        match result.unwrap_or_else(|_| Err(own.expired())) {
            Ok(grant) => Ok(self.keep(&grant.token, asked + usable_for(grant.lifetime))),
            Err(fault) => {
                let fault = self.blame(&fault);
                let failure = (Instant::now(), fault.outcome, fault.detail.clone());
                self.state.lock().last_failure = Some(failure);
                Err(fault)
            }
        }
    }

    /// The latest token, valid or not.
    pub(super) fn current(&self) -> Arc<Credentials> {
        Arc::clone(&self.state.lock().token)
    }

    /// Notes that a target has refused a token, which the server may have revoked. Returns whether
    /// [`Self::get`] now yields another.
    pub(super) fn refuse(&self, token: &Arc<Credentials>) -> bool {
        let mut state = self.state.lock();
        if !Arc::ptr_eq(token, &state.token) || state.valid_until.is_none() {
            return true;
        }
        if state.last_refusal.is_some_and(|at| at.elapsed() < REFUSAL_PAUSE) {
            return false;
        }
        (state.valid_until, state.last_refusal) = (None, Some(Instant::now()));
        true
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

    /// The valid token, or else a failure that has just happened.
    fn known(&self) -> Option<Result<Arc<Credentials>, Fault>> {
        let state = self.state.lock();
        if state.valid_until.is_some_and(|end| Instant::now() < end) {
            return Some(Ok(Arc::clone(&state.token)));
        }
        let (at, outcome, detail) = state.last_failure.as_ref()?;
        (at.elapsed() < FAILURE_PAUSE)
            .then(|| Err(Fault { outcome: *outcome, detail: detail.clone() }))
    }

    fn keep(&self, token: &str, valid_until: Instant) -> Arc<Credentials> {
        let mut state = self.state.lock();
        state.token = Arc::new(state.token.replaced_by(token));
        (state.valid_until, state.last_failure) = (Some(valid_until), None);
        Arc::clone(&state.token)
    }

    fn blame(&self, fault: &Fault) -> Fault {
        let mut secrets = Secrets::default();
        self.add_secrets(&mut secrets);
        let (server, cause) = (self.server(), secrets.hide(&fault.detail));
        Fault { outcome: fault.outcome, detail: format!("{server} fails: {cause}") }
    }

    fn server(&self) -> String {
        let url = secrets::hide_in_url(self.client.spec().token_url.to_string());
        format!("the OAuth2 token server {url}")
    }
}

/// Leaves out the token.
impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tokens").field("server", &self.server()).finish_non_exhaustive()
    }
}

/// Two are equal if they ask for the same with the same files, whichever token they have.
impl PartialEq for Tokens {
    fn eq(&self, other: &Self) -> bool {
        self.client == other.client
    }
}

/// How long to use a token that lives for so many seconds.
fn usable_for(lifetime: Option<u64>) -> Duration {
    let lifetime = Duration::from_secs(lifetime.unwrap_or(MAX_LIFETIME).min(MAX_LIFETIME));
    lifetime.saturating_sub(MARGIN.min(lifetime / 2))
}

/// Whether a result says that the target does not accept the token.
pub(super) fn is_refusal(result: &Result<(), Fault>, trace: &Trace) -> bool {
    let is_about_token =
        |fault| matches!(trace.answer, Answer::Http(401 | 403)) || grpc::is_unauthenticated(fault);
    result.as_ref().is_err_and(is_about_token)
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
    let mut may_repeat = true;
    loop {
        let began = Instant::now();
        let token = tokens.get(trace).await?;
        let waited = began.elapsed();
        let deadline = trace.deadline();
        let asked = async {
            match each::name_of(target) {
                Some(name) => Box::pin(each::ask(target, name, network, trace)).await,
                None => target.ask_one(target.memory.as_deref(), network, trace).await,
            }
        };
        let Ok(result) = timeout_at(deadline, asked).await else {
            let mut fault = target.expired(trace);
            if waited > trace.timeout() / 2 {
                fault.detail = format!("{}; {} took {waited:.1?}", fault.detail, tokens.server());
            }
            return Err(fault);
        };
        if !(may_repeat && is_refusal(&result, trace) && tokens.refuse(&token)) {
            return result;
        }
        may_repeat = false;
        trace.begin_again();
        trace.enter(Phase::Resolve);
    }
}
