//! Unencrypted requests, which a proxy reads and passes on. It may answer them itself, and such an
//! answer looks like one of the server.

use http::{HeaderMap, HeaderValue, StatusCode, header};

use super::{Error, Proxy};

impl Proxy {
    /// Adds what is meant for the proxy to the headers of a request.
    pub(super) fn address(&self, headers: &mut HeaderMap) -> Result<(), Error> {
        let credentials = self.credentials().map_err(|why| Error::Connect(self.failure(&why)))?;
        headers.extend(credentials.map(|value| (header::PROXY_AUTHORIZATION, value)));
        // A list or a configuration from its cache would be out of date.
        headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-cache"));
        Ok(())
    }

    /// Fails if the proxy has refused to pass a request on.
    pub(super) fn admitted(&self, status: StatusCode) -> Result<(), Error> {
        if status == StatusCode::PROXY_AUTHENTICATION_REQUIRED {
            return Err(Error::Connect(self.failure(&format!("it answered {status}"))));
        }
        Ok(())
    }

    /// Names the proxy in a failure that may be its own.
    pub(super) fn named_in(&self, error: Error) -> Error {
        let named = |text: &str| format!("{text} (through {})", self.name()).trim_start().into();
        match error {
            Error::Status { status, retry_after, reason } => {
                Error::Status { status, retry_after, reason: named(&reason) }
            }
            Error::Transport(_) | Error::Timeout(_) => Error::Transport(named(&error.to_string())),
            Error::Connect(_) | Error::CircuitOpen => error,
        }
    }
}
