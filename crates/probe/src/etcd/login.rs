//! Requests to a cluster that may demand authentication.
//!
//! Which requests need it depends on etcd's version, and logging in costs etcd a password hash and a
//! write. So a member is sent the password only when it refuses a request for lack of a valid token,
//! and the token is kept for all members of its cluster.

use std::{collections::HashMap, fmt, fs::File, io::Read as _, path::Path, sync::Arc};

use serde::Deserialize;
use serde_json::json;

use rollcall_model::{Answer, Reason, sync::Mutex};
use rollcall_net::watched::Watched;

use super::{
    Probe, Requests,
    member::{read, within},
    roster::MAX_CLUSTERS,
};
use crate::{
    PrepareError,
    endpoint::Endpoint,
    fault::Fault,
    http::{self, AuthError},
    trace::Trace,
};

/// Maximum size of the password's file, in bytes.
const MAX_FILE: u64 = 8 * 1024;

/// A user, and the tokens that clusters have issued.
pub(super) struct Login {
    username: String,
    password: Watched<String>,
    /// The requests with its token, by the instance that stands for a cluster.
    tokens: Mutex<HashMap<Endpoint, Arc<Requests>>>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("username", &self.username).finish_non_exhaustive()
    }
}

impl Login {
    pub(super) fn prepare(user: &http::Basic) -> Result<Self, AuthError> {
        if user.username.is_empty() {
            return Err(AuthError::Username);
        }
        let path = user.password_file.clone();
        let password = Watched::new(vec![path.clone()], move || password(&path))?;
        Ok(Self { username: user.username.clone(), password, tokens: Mutex::default() })
    }
}

fn password(path: &Path) -> Result<String, AuthError> {
    let (mut text, path) = (String::new(), path.to_owned());
    let read = File::open(&path).and_then(|file| file.take(MAX_FILE + 1).read_to_string(&mut text));
    match (read, text.trim_end_matches(['\r', '\n'])) {
        (Err(source), _) => Err(AuthError::Read { path, source }),
        (Ok(length), _) if length as u64 > MAX_FILE => Err(AuthError::Large { path }),
        (Ok(_), "") => Err(AuthError::Empty { path }),
        (Ok(_), password) => Ok(password.to_owned()),
    }
}

/// Why etcd has refused a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Refusal {
    NoValidToken,
    NoPermission,
    WrongPassword,
    Learner,
    CommonName,
}

impl Refusal {
    /// The refusal in the last response. Its status does not tell: some versions answer 500.
    pub(super) fn of(trace: &Trace) -> Option<Self> {
        const TEXTS: [(&str, Refusal); 7] = [
            ("user name is empty", Refusal::NoValidToken),
            ("invalid auth token", Refusal::NoValidToken),
            ("revision of auth store is old", Refusal::NoValidToken),
            ("permission denied", Refusal::NoPermission),
            ("invalid user ID or password", Refusal::WrongPassword),
            ("rpc not supported for learner", Refusal::Learner),
            ("CommonName of client sending a request", Refusal::CommonName),
        ];
        let body = String::from_utf8_lossy(&trace.buffer);
        let is_error = matches!(trace.answer, Answer::Http(400..));
        TEXTS.iter().find(|(text, _)| is_error && body.contains(text)).map(|(_, refusal)| *refusal)
    }

    fn fault(self) -> Fault {
        let detail = match self {
            Self::NoValidToken => "etcd demands authentication; set `auth`",
            Self::NoPermission => "etcd denies permission; some versions demand the role root",
            Self::WrongPassword => "etcd rejects the user name or the password in `auth`",
            Self::Learner => "it is a learner, which does not answer this request",
            Self::CommonName => {
                "with authentication, etcd's gateway refuses a client certificate that has a common \
                 name (CN)"
            }
        };
        Fault::new(Reason::Status, detail)
    }
}

/// The cluster that an instance stands for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cluster<'a> {
    pub(super) probe: &'a Probe,
    pub(super) instance: &'a Endpoint,
}

impl Cluster<'_> {
    /// The requests, with the cluster's token if it has issued one.
    pub(super) fn requests(self) -> Arc<Requests> {
        let login = self.probe.login.as_ref();
        let with_token = login.and_then(|login| login.tokens.lock().get(self.instance).cloned());
        with_token.unwrap_or_else(|| Arc::clone(&self.probe.requests))
    }

    /// Sends a member one of the requests; if it demands that, logs in and sends it again.
    pub(super) async fn ask(
        self,
        request: fn(&Requests) -> &http::Probe,
        member: &Endpoint,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        let mut result = within(request(&self.requests()), member, trace).await;
        if let Some(login) = &self.probe.login
            && Refusal::of(trace) == Some(Refusal::NoValidToken)
        {
            Box::pin(self.log_in(login, member, trace)).await?;
            result = within(request(&self.requests()), member, trace).await;
            if Refusal::of(trace) == Some(Refusal::NoValidToken) {
                return Err(Fault::new(
                    Reason::Status,
                    "etcd rejects the token that it has issued",
                ));
            }
        }
        result.map_err(|fault| Refusal::of(trace).map_or(fault, Refusal::fault))
    }

    async fn log_in(
        self,
        login: &Login,
        member: &Endpoint,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        #[derive(Deserialize)]
        struct Issued {
            token: String,
        }
        let ours = |error: PrepareError| Fault::ours(error.with_causes());
        let spec = &self.probe.spec;
        let body = json!({ "name": login.username, "password": *login.password.get() }).to_string();
        let request = spec.request("POST", "/v3/auth/authenticate", &body, None).map_err(ours)?;
        // Nothing of the response is shown: it may repeat the password.
        let sent = within(&request, member, trace).await;
        sent.map_err(|fault| match (Refusal::of(trace), trace.answer) {
            (Some(refusal), _) => refusal.fault(),
            (None, Answer::Http(status @ 300..)) => {
                Fault::new(Reason::Status, format!("cannot log in: status {status}"))
            }
            (None, _) => fault,
        })?;
        let token = read(trace).ok().and_then(|Issued { token }| token.parse().ok());
        let token = token.ok_or_else(|| Fault::new(Reason::Protocol, "etcd issued no token"))?;
        let requests = Arc::new(spec.requests(Some(&token)).map_err(ours)?);
        let mut tokens = login.tokens.lock();
        if tokens.len() >= MAX_CLUSTERS {
            tokens.clear();
        }
        tokens.insert(self.instance.clone(), requests);
        Ok(())
    }
}
