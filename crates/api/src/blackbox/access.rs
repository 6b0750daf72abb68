//! Who may ask `rollcall blackbox` and how often, and the headers of its responses.
//!
//! Changes to users, `rate_limit` and headers apply within a second. A file that has become empty
//! is taken as half written, and changes nothing. TLS has ECDHE on X25519, P-256 or P-384, with GCM
//! or `ChaCha20`. The server does not start if the file leaves none of these, has
//! `RequireAnyClientCert`, or verifies clients without naming a CA.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, OnceLock},
};

use axum::response::{IntoResponse as _, Response};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use http::{HeaderMap, StatusCode, header};
use ring::digest::{SHA256, digest};
use tokio::sync::Semaphore;

/// Hashing a password takes a core for about 100 ms, which probes must not wait for.
static HASHING: Semaphore = Semaphore::const_new(1);

/// What a web configuration says about requests. The default admits all.
#[derive(Default)]
pub struct Access {
    users: BTreeMap<String, Arc<User>>,
    limiter: Option<DefaultDirectRateLimiter>,
    pub(super) headers: HeaderMap,
}

struct User {
    /// The password's hash by bcrypt.
    hash: String,
    /// A quick digest of the password, once a request has had it.
    known: OnceLock<Vec<u8>>,
}

impl Access {
    /// `users` are names with the hashes of their passwords. Fails with a name whose hash is invalid.
    pub fn new(
        users: BTreeMap<String, String>,
        quota: Option<Quota>,
        headers: HeaderMap,
    ) -> Result<Self, String> {
        let user = |(name, hash): (String, String)| match hash.parse::<bcrypt::HashParts>() {
            Ok(parts) if (4..=31).contains(&parts.get_cost()) => {
                Ok((name, Arc::new(User { hash, known: OnceLock::new() })))
            }
            Ok(_) | Err(_) => Err(name),
        };
        let users = users.into_iter().map(user).collect::<Result<_, _>>()?;
        Ok(Self { users, limiter: quota.map(RateLimiter::direct), headers })
    }

    /// The response to a request with these headers, if it is not to be served.
    pub(super) async fn refusal(&self, headers: &HeaderMap) -> Option<Response> {
        if self.limiter.as_ref().is_some_and(|limiter| limiter.check().is_err()) {
            return Some((StatusCode::TOO_MANY_REQUESTS, "Too Many Requests\n").into_response());
        }
        if self.users.is_empty() || self.is_user(headers).await {
            return None;
        }
        let challenge = [(header::WWW_AUTHENTICATE, "Basic")];
        Some((StatusCode::UNAUTHORIZED, challenge, "Unauthorized\n").into_response())
    }

    async fn is_user(&self, headers: &HeaderMap) -> bool {
        let Some((name, password)) = credentials(headers) else { return false };
        let named = self.users.get(&name);
        // An unknown name takes as long as a wrong password.
        let Some(user) = named.or_else(|| self.users.values().next()) else { return false };
        let quick = digest(&SHA256, &[user.hash.as_bytes(), &password].concat()).as_ref().to_vec();
        let is_known = || named.is_some() && user.known.get() == Some(&quick);
        if is_known() {
            return true;
        }
        let turn = HASHING.acquire().await;
        if is_known() {
            return true;
        }
        let user = Arc::clone(user);
        let verified = tokio::task::spawn_blocking(move || {
            let is_right = bcrypt::verify(password, &user.hash).unwrap_or(false);
            if is_right {
                user.known.get_or_init(|| quick);
            }
            // Only now, even if the client has left.
            drop(turn);
            is_right
        });
        verified.await.unwrap_or(false) && named.is_some()
    }
}

/// Omits the hashes.
impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Access").field("users", &self.users.keys()).finish_non_exhaustive()
    }
}

/// The name and password of basic authentication.
fn credentials(headers: &HeaderMap) -> Option<(String, Vec<u8>)> {
    let (scheme, encoded) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let pair = BASE64_STANDARD.decode(encoded).ok()?;
    let colon = memchr::memchr(b':', &pair).filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    Some((str::from_utf8(&pair[..colon]).ok()?.to_owned(), pair[colon + 1..].to_vec()))
}
