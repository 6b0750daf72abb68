//! The bodies of requests: how long they may take, and what is left of them after a refusal.
//!
//! Most clients read a response only once they have sent everything. If the connection is closed before
//! that, they report a broken connection instead of the reason, and may try again. So what is still
//! coming is read and discarded, within limits.

use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll, ready},
    time::Duration,
};

use axum::{body::Body, extract::Request};
use bytes::Bytes;
use futures_util::StreamExt as _;
use http_body::{Frame, SizeHint};
use tokio::time::{Sleep, sleep, timeout};

/// Most bytes that are read for nothing, and for how long.
const MOST: (usize, Duration) = (64 << 20, Duration::from_secs(2));

/// Reads a body to its end, and discards it.
pub(super) async fn read_out(body: Body) {
    let mut room = MOST.0;
    let mut pieces = body.into_data_stream();
    let reading = async {
        while let Some(Ok(piece)) = pieces.next().await {
            let Some(left) = room.checked_sub(piece.len()) else { return };
            room = left;
        }
    };
    // What takes longer ends with the connection.
    drop(timeout(MOST.1, reading).await);
}

/// How long a client may send nothing in the middle of a body.
const SILENCE: Duration = Duration::from_secs(60);

/// What a handler leaves of a body.
#[derive(Debug)]
pub(super) struct Rest(Arc<Mutex<Option<Body>>>);

/// A body that ends when nothing comes any more, and is left behind when it is dropped.
#[derive(Debug)]
struct Lent {
    body: Body,
    /// Set while there is nothing to read.
    silence: Option<Pin<Box<Sleep>>>,
    left: Arc<Mutex<Option<Body>>>,
}

impl Rest {
    /// Lends the request's body to its handler.
    pub(super) fn of(request: &mut Request) -> Self {
        let left = Arc::<Mutex<Option<Body>>>::default();
        let body = std::mem::take(request.body_mut());
        *request.body_mut() = Body::new(Lent { body, silence: None, left: Arc::clone(&left) });
        Self(left)
    }

    /// Reads what the handler has left.
    pub(super) async fn read_out(self) {
        let left = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(body) = left {
            read_out(body).await;
        }
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        let body = std::mem::take(&mut self.body);
        *self.left.lock().unwrap_or_else(PoisonError::into_inner) = Some(body);
    }
}

impl http_body::Body for Lent {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) {
            self.silence = None;
            return Poll::Ready(frame);
        }
        let silence = self.silence.get_or_insert_with(|| Box::pin(sleep(SILENCE)));
        ready!(silence.as_mut().poll(cx));
        let stopped = io::Error::new(io::ErrorKind::TimedOut, "the rest of the body is missing");
        Poll::Ready(Some(Err(axum::Error::new(stopped))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_body_of_which_nothing_comes_any_more_ends() {
        let slow = stream::iter(1..4).then(async |piece| {
            sleep(SILENCE / 2).await;
            Ok::<_, io::Error>(piece.to_string())
        });
        let body = Body::from_stream(slow.chain(stream::pending()));
        let mut request = Request::new(body);
        let rest = Rest::of(&mut request);
        let started = Instant::now();
        let error = axum::body::to_bytes(request.into_body(), 100).await.unwrap_err();
        assert!(error.to_string().contains("missing"), "{error}");
        assert_eq!(started.elapsed().as_secs(), (SILENCE * 5 / 2).as_secs());
        // Nor is it waited for when it has been refused.
        let started = Instant::now();
        rest.read_out().await;
        assert_eq!(started.elapsed().as_secs(), MOST.1.as_secs());
    }
}
