//! Reads a document that may have moved, as Prometheus reads a list of targets.
//!
//! Credentials, headers, the client certificate and the TLS server name stay with their origin. They
//! go along only from http to https on the same host, and do not return after a detour. Unlike in
//! Prometheus, https is never left for http.

use bytes::Bytes;
use http::{HeaderMap, Method, Response, StatusCode, header};

use rollcall_probe::tls;

use super::{Client, Destination, Error, exchange::read_body};

/// Most redirects in one attempt.
const MAX_REDIRECTS: usize = 10;

impl Client {
    /// Like [`Self::send`] with `GET`, but follows redirects, all within the one timeout. `headers`
    /// go to every host.
    pub async fn get_following(&self, headers: &HeaderMap) -> Result<Bytes, Error> {
        self.call(|| Box::pin(self.follow(headers))).await
    }

    async fn follow(&self, headers: &HeaderMap) -> Result<Bytes, Error> {
        let (mut at, mut pool, mut hops) = (self.destination.clone(), self.pool(), 0);
        loop {
            let blame = |error| if hops == 0 { error } else { at.blame(error) };
            let request = at.request(Method::GET, headers.clone(), Bytes::new()).map_err(blame)?;
            let response = at.attempt(&pool, request).await.map_err(blame)?;
            let status = response.status();
            if status.is_success() {
                return read_body(response).await.map(Response::into_body).map_err(blame);
            }
            let next = match location(status, response.headers()) {
                None => Err(String::new()),
                Some(_) if hops == MAX_REDIRECTS => {
                    Err(format!("more than {MAX_REDIRECTS} redirects"))
                }
                Some(to) => at.redirected(&to).map_err(|why| format!("not followed: {why}")),
            };
            let next = next.map_err(|why| blame(self.refusal(status, response.headers(), why)))?;
            let next = next.through(&self.proxies);
            if next.url.origin() != at.url.origin() {
                pool = next.pool(&self.resolver);
            }
            at = next;
            hops += 1;
        }
    }
}

impl Destination {
    /// Where a `Location` leads, with what may be sent there.
    fn redirected(&self, location: &str) -> Result<Self, String> {
        let url = self.url.join(location).map_err(|_| "its location is no URL")?;
        if (self.url.scheme(), url.scheme()) == ("https", "http") {
            return Err("it leads from https to http".into());
        }
        let anonymous =
            tls::Spec { cert_file: None, key_file: None, server_name: None, ..self.tls.clone() };
        let next = Self { timeout: self.timeout, ..Self::new(url.as_str(), None, &anonymous)? };
        let is_upgrade = url.scheme() != self.url.scheme() && url.host() == self.url.host();
        if is_upgrade || url.origin() == self.url.origin() {
            return Ok(Self { url: next.url, ..self.clone() });
        }
        Ok(next)
    }

    /// Adds to a failure that a redirect has led here. The path may be secret.
    fn blame(&self, error: Error) -> Error {
        let origin = self.url.origin().ascii_serialization();
        let noted =
            |text: &str| format!("{text} (after a redirect to {origin})").trim_start().to_owned();
        match error {
            Error::Connect(text) | Error::Transport(text) => Error::Transport(noted(&text)),
            Error::Status { status, retry_after, reason } => {
                Error::Status { status, retry_after, reason: noted(&reason) }
            }
            Error::Timeout(_) | Error::CircuitOpen => error,
        }
    }
}

/// Where an answer points, if it is a redirect.
fn location(status: StatusCode, headers: &HeaderMap) -> Option<String> {
    let is_redirect = matches!(status.as_u16(), 301..=303 | 307 | 308);
    let value = headers.get(header::LOCATION).filter(|_| is_redirect)?;
    Some(String::from_utf8_lossy(value.as_bytes()).into_owned())
}

#[cfg(test)]
mod tests {
    use axum::{Router, response::IntoResponse as _};
    use http::Uri;
    use tokio::{net::TcpListener, task::JoinSet};

    use rollcall_runtime::metrics::Daemon;

    use super::*;
    use crate::{Outbound, proxy};

    /// `/CODE?LOCATION` answers with these, `/hops/N` redirects N times, and `/list` says whether it
    /// got credentials. Returns the `host:port`.
    async fn serve(servers: &mut JoinSet<()>) -> String {
        let answer = async |uri: Uri, headers: HeaderMap| {
            let (code, to) = match uri.path().strip_prefix("/hops/") {
                Some("1") => ("302", "/list".to_owned()),
                Some(left) => ("302", (left.parse::<u8>().unwrap() - 1).to_string()),
                None => (&uri.path()[1..], uri.query().unwrap_or_default().to_owned()),
            };
            match code.parse::<StatusCode>() {
                Ok(status) => (status, [(header::LOCATION, to)]).into_response(),
                Err(_) if headers.contains_key(header::AUTHORIZATION) => "known".into_response(),
                Err(_) => "anonymous".into_response(),
            }
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, router) = (listener.local_addr().unwrap(), Router::new().fallback(answer));
        servers.spawn(async move { axum::serve(listener, router).await.unwrap() });
        address.to_string()
    }

    async fn get(address: &str, path: &str) -> String {
        let url = format!("http://user:secret@{address}{path}");
        let to = Destination::new(&url, None, &tls::Spec::default()).unwrap();
        let outbound = Outbound::new(&proxy::Config::default(), &Daemon::new()).unwrap();
        match Client::new(to, &outbound).get_following(&HeaderMap::new()).await {
            Ok(body) => String::from_utf8(body.to_vec()).unwrap(),
            Err(error) => error.to_string(),
        }
    }

    #[tokio::test]
    async fn redirects_are_followed_and_credentials_stay_with_their_origin() {
        let mut servers = JoinSet::new();
        let (own, other) = (serve(&mut servers).await, serve(&mut servers).await);
        for code in [301, 302, 303, 307, 308] {
            assert_eq!(get(&own, &format!("/{code}?/list")).await, "known", "{code}");
        }
        assert_eq!(get(&own, &format!("/302?http://{other}/list")).await, "anonymous");
        let detour = format!("/302?http://{other}/302?http://{own}/list");
        assert_eq!(get(&own, &detour).await, "anonymous");
        assert_eq!(
            get(&own, &format!("/302?http://{other}/403")).await,
            format!("the server answered 403 Forbidden: (after a redirect to http://{other})")
        );
        assert_eq!(get(&own, "/300?/list").await, "the server answered 300 Multiple Choices");
    }

    #[tokio::test]
    async fn ten_redirects_are_the_most() {
        let mut servers = JoinSet::new();
        let own = serve(&mut servers).await;
        assert_eq!(get(&own, "/hops/10").await, "known");
        let problem = get(&own, "/hops/11").await;
        assert!(problem.contains("302 Found: more than 10 redirects"), "{problem}");
    }

    #[test]
    fn https_is_never_left_and_only_the_same_host_is_trusted_with_it() {
        let tls = tls::Spec { server_name: "own.test".parse().ok(), ..tls::Spec::default() };
        for (scheme, location, expected) in [
            ("http", "https://a.test/list", Ok(true)),
            ("https", "https://A.test:443/list#top", Ok(true)),
            ("http", "https://b.test/list", Ok(false)),
            ("https", "//sub.a.test/list", Ok(false)),
            ("https", "https://a.test:8443/list", Ok(false)),
            ("https", "http://a.test/list", Err("it leads from https to http")),
            ("https", "https://[", Err("its location is no URL")),
            (
                "http",
                "file:///list",
                Err("expected a URL that begins with `http://` or `https://`"),
            ),
        ] {
            let from = Destination::new(&format!("{scheme}://u:p@a.test/"), None, &tls).unwrap();
            let next = from.redirected(location);
            let kept = next.map(|next| [next.auth.is_some(), next.tls.server_name.is_some()]);
            assert_eq!(kept, expected.map(|it| [it; 2]).map_err(str::to_owned), "{location}");
        }
    }
}
