//! Requests to any path of an API, whose answer counts whatever its status.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Method, Response, StatusCode, Uri};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use tokio::time::timeout;

use super::{Client, Error, MAX_BODY};

/// A request to a path below the URL of a destination.
#[derive(Debug, Clone)]
pub struct Call {
    pub method: Method,
    /// With the query. It is sent as it is: dot segments are not resolved.
    pub path: String,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// How long the answer may take to begin.
    pub timeout: Duration,
}

/// Why a call has no answer.
#[derive(Debug)]
pub struct Unanswered {
    pub error: Error,
    /// Whether the server may have received it.
    pub(crate) is_sent: bool,
}

impl Call {
    pub fn get(path: String, timeout: Duration) -> Self {
        Self { method: Method::GET, path, headers: HeaderMap::new(), body: Bytes::new(), timeout }
    }
}

impl Client {
    /// Makes one attempt, without the circuit breaker. The body of the answer is still to be read.
    pub async fn exchange(&self, call: Call) -> Result<Response<Incoming>, Unanswered> {
        let unsent = |error| Unanswered { error, is_sent: false };
        let base = self.destination.url.as_str().trim_end_matches('/');
        let uri = format!("{base}{}", call.path).parse::<Uri>();
        let mut request =
            self.destination.request(call.method, call.headers, call.body).map_err(unsent)?;
        *request.uri_mut() = uri.map_err(|error| unsent(Error::transport(&error)))?;
        match timeout(call.timeout, self.attempt(request)).await {
            Ok(Ok(response)) if self.is_gateway_failure(response.status()) => {
                let error = self.refusal(response.status(), response.headers(), String::new());
                Err(Unanswered { error, is_sent: true })
            }
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => Err(Unanswered { is_sent: !error.is_unsent(), error }),
            Err(_) => Err(Unanswered { error: Error::Timeout(call.timeout), is_sent: true }),
        }
    }

    /// Whether the status is how a proxy says that the server has not answered.
    fn is_gateway_failure(&self, status: StatusCode) -> bool {
        self.destination.forwarder().is_some() && matches!(status.as_u16(), 502..=504)
    }
}

/// Reads the body of an answer.
pub async fn read_body(response: Response<Incoming>) -> Result<Response<Bytes>, Error> {
    let (head, body) = response.into_parts();
    let body = Limited::new(body, MAX_BODY).collect().await;
    let body = body.map_err(|error| Error::transport(&*error))?;
    Ok(Response::from_parts(head, body.to_bytes()))
}
