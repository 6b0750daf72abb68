//! The request for a token, and its response (RFC 6749, 4.4 and 5).

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;
use url::form_urlencoded;

use rollcall_model::{Reason, verbatim};
use rollcall_net::watched::Watched;

use super::Spec;
use crate::{
    Close, PrepareError,
    fault::{Fault, printable},
    http::{self, Download, HeaderValue, Headers, HttpSpec, Response, Summary},
    secrets::{self, Secrets},
    tls,
    trace::Trace,
    url::Scheme,
};

/// Maximum size of the body of a response, in bytes.
const MAX_RESPONSE: u64 = 64 * 1024;

/// Maximum length of a token, in bytes. Some servers list all of a client's groups in it.
const MAX_TOKEN: usize = 16 * 1024;

/// Maximum number of bytes to show of the server's description of an error.
const SHOWN: usize = 80;

/// A client of a token server.
pub(super) struct Client {
    spec: Spec,
    http: http::Probe,
    secret: Watched<String>,
}

/// Where the client's id and secret go. Servers must accept `Header`, but many have each client
/// registered for just one of the two.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Authentication {
    Header,
    Body,
}

/// What the server has granted.
pub(super) struct Grant {
    pub(super) token: String,
    /// In seconds.
    pub(super) lifetime: Option<u64>,
}

/// A response with any status.
struct Reply {
    status: u16,
    /// `Null` if the body is not JSON.
    json: Value,
}

impl Client {
    pub(super) fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        let conflict = |text| Err(PrepareError::Conflict(text));
        if spec.client_id.is_empty() {
            return conflict("`oauth2.client_id` must not be empty");
        }
        if spec.client_secret.is_some() == spec.client_secret_file.is_some() {
            return conflict(
                "`oauth2` needs exactly one of `client_secret_file` and `client_secret`",
            );
        }
        if spec.tls.is_some() && spec.token_url.scheme == Scheme::Http {
            return conflict(
                "`oauth2.tls` is set, but `token_url` starts with http://; use https://",
            );
        }
        let http = http::Probe::prepare(&HttpSpec {
            method: "POST".parse().expect("it is a method"),
            url: Some(spec.token_url.clone()),
            tls: spec.tls.clone(),
            proxy: spec.proxy.clone(),
            close: Close::Fin,
            ..HttpSpec::default()
        })?;
        let file = spec.client_secret_file.clone();
        let given = spec.client_secret.as_ref().map_or("", HeaderValue::as_str).to_owned();
        let secret = Watched::new(file.iter().cloned().collect(), move || {
            file.as_deref().map_or_else(|| Ok(given.clone()), http::read_secret)
        })?;
        Ok(Self { spec: spec.clone(), http, secret })
    }

    pub(super) fn with_tls(self, tls: tls::Client) -> Self {
        Self { http: self.http.with_tls(tls), ..self }
    }

    /// What messages call the server.
    pub(super) fn server(&self) -> String {
        format!("the OAuth2 token server {}", secrets::hide_in_url(self.spec.token_url.to_string()))
    }

    pub(super) fn secret(&self) -> Arc<String> {
        self.secret.get()
    }

    pub(super) fn request(&self) -> &HttpSpec {
        self.http.spec()
    }

    pub(super) fn add_secrets(&self, secrets: &mut Secrets) {
        let secret = self.secret.get();
        secrets.add(secret.as_bytes());
        secrets.add_header("authorization", &self.basic(&secret));
        secrets.add_query(self.spec.token_url.path.as_str());
        secrets.add_query(&format!("?{}", self.form(None)));
    }

    /// Asks for a token. Unless a way of authenticating is known to be `accepted`, tries both. Leaves
    /// the status and `Retry-After` of the last response in the trace.
    pub(super) async fn ask(
        &self,
        accepted: &mut Option<Authentication>,
        trace: &mut Trace,
    ) -> Result<Grant, Fault> {
        let secret = self.secret.get();
        let known = if secret.is_empty() { Some(Authentication::Body) } else { *accepted };
        let mut way = known.unwrap_or(Authentication::Header);
        let mut reply = self.post(way, &secret, trace).await?;
        if known.is_none() && reply.may_be_about_client() {
            way = Authentication::Body;
            let second = self.post(way, &secret, trace).await?;
            if !second.is_about_client() {
                reply = second;
            }
        }
        if reply.is_success() {
            *accepted = Some(way);
        } else if reply.may_be_about_client() {
            *accepted = None;
        }
        reply.grant()
    }

    async fn post(
        &self,
        way: Authentication,
        secret: &str,
        trace: &mut Trace,
    ) -> Result<Reply, Fault> {
        self.http.spec().admit(trace)?;
        let (basic, body) = match way {
            Authentication::Header => (Some(self.basic(secret)), self.form(None)),
            Authentication::Body => (None, self.form(Some(secret))),
        };
        let headers: Headers =
            [("Accept", "application/json"), ("Content-Type", "application/x-www-form-urlencoded")]
                .into_iter()
                .chain(basic.as_deref().map(|basic| ("Authorization", basic)))
                .map(|(name, value)| {
                    let value: HeaderValue = value.parse().expect("it is printable ASCII");
                    (name.parse().expect("it is a name"), value.into())
                })
                .collect();
        let download = Download {
            url: &self.spec.token_url,
            host: None,
            headers: &headers,
            user: None,
            body: &body,
            most_redirects: 0,
            most_bytes: MAX_RESPONSE,
            keeps_body: true,
        };
        let mut response = Response::default();
        while let Err(fault) = http::download(&self.http, download, &mut response, trace).await {
            if !trace.falls_back() {
                return Err(Fault { detail: self.http.secrets().hide(&fault.detail), ..fault });
            }
        }
        trace.ask_again = response.summary.as_ref().and_then(Summary::retry_after);
        let status = response.summary.map_or(0, |summary| summary.status);
        Ok(Reply { status, json: verbatim::parse(&response.body).unwrap_or_default() })
    }

    /// The value of `Authorization`. Both parts are encoded as in a form first (RFC 6749, 2.3.1).
    fn basic(&self, secret: &str) -> String {
        let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect();
        let pair: [String; 2] = [encoded(&self.spec.client_id), encoded(secret)];
        format!("Basic {}", BASE64_STANDARD.encode(pair.join(":")))
    }

    /// The body of the request; with the client's id if a secret is given.
    fn form(&self, secret: Option<&str>) -> String {
        let Spec { client_id, scopes, endpoint_params, .. } = &self.spec;
        let scope = scopes.join(" ");
        let own = [
            ("grant_type", "client_credentials"),
            ("scope", scope.as_str()),
            ("client_id", secret.map_or("", |_| client_id.as_str())),
            ("client_secret", secret.unwrap_or_default()),
        ];
        let is_sent = |(name, value): &(&str, &str)| {
            !value.is_empty() && !endpoint_params.contains_key(*name)
        };
        form_urlencoded::Serializer::new(String::new())
            .extend_pairs(own.into_iter().filter(is_sent))
            .extend_pairs(endpoint_params)
            .finish()
    }
}

impl PartialEq for Client {
    fn eq(&self, other: &Self) -> bool {
        self.spec == other.spec
            && self.http == other.http
            && self.http.verifies() == other.http.verifies()
            && self.secret.get() == other.secret.get()
    }
}

impl Reply {
    fn error(&self) -> Option<&str> {
        self.json["error"].as_str().filter(|error| !error.is_empty())
    }

    /// Some servers send errors with the status 200.
    fn is_success(&self) -> bool {
        (200..300).contains(&self.status) && self.error().is_none()
    }

    fn is_about_client(&self) -> bool {
        self.status == 401 || self.error() == Some("invalid_client")
    }

    /// Servers that look for the client only in the body have many ways of missing it.
    fn may_be_about_client(&self) -> bool {
        let is_refused = matches!(self.status, 200 | 400 | 401 | 403 | 422) && !self.is_success();
        is_refused && self.error() != Some("invalid_scope")
    }

    /// A fault never quotes more of the body than the fields of an error.
    fn grant(&self) -> Result<Grant, Fault> {
        let status = http::status_name(self.status);
        if !self.is_success() {
            let said = [self.error(), self.json["error_description"].as_str()];
            let said = said.into_iter().flatten().map(|text| printable(text.as_bytes(), SHOWN));
            let parts: Vec<_> = std::iter::once(status).chain(said).collect();
            return Err(Fault::new(Reason::Status, parts.join("; ")));
        }
        let unusable =
            |problem: &str| Err(Fault::new(Reason::Body, format!("{status}; {problem}")));
        let token = match self.json["access_token"].as_str() {
            None | Some("") => return unusable("the body is not JSON with an `access_token`"),
            Some(token) if token.len() > MAX_TOKEN => {
                return unusable("the token is longer than 16 KiB");
            }
            Some(token) if !token.bytes().all(|byte| byte.is_ascii_graphic()) => {
                return unusable("the token has characters that cannot be sent");
            }
            Some(token) => token.to_owned(),
        };
        // Some servers write the number as a string or with a fraction, and 0 for no end.
        let seconds = &self.json["expires_in"];
        let seconds = seconds.as_str().map_or_else(|| seconds.to_string(), str::to_owned);
        let lifetime = seconds.split('.').next().and_then(|whole| whole.parse::<u64>().ok());
        Ok(Grant { token, lifetime: lifetime.filter(|seconds| *seconds > 0) })
    }
}
