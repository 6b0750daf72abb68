//! The bodies of requests: how long they may take, and what a handler or a refusal leaves of them.
//!
//! A connection cannot be used again until the body has been read. And most clients read a response only
//! once they have sent everything: if the connection is closed before that, they report a broken
//! connection instead of the reason. So what is still coming is read and discarded, within limits.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use axum::{body::Body, extract::Request};
use bytes::Bytes;
use futures_util::StreamExt as _;
use http::header;
use http_body::{Frame, SizeHint};
use tokio::time::{Sleep, sleep, timeout};

use rollcall_model::sync::Mutex;

/// Most bytes that are read for nothing, and for how long.
const MOST: (usize, Duration) = (64 << 20, Duration::from_secs(2));

/// Discards a body, and tells whether its end was reached.
async fn read_out(body: Body) -> bool {
    let mut room = MOST.0;
    let mut pieces = body.into_data_stream();
    let reading = async {
        while let Some(piece) = pieces.next().await {
            room = room.checked_sub(piece.ok()?.len())?;
        }
        Some(())
    };
    // What takes longer ends with the connection.
    timeout(MOST.1, reading).await.is_ok_and(|end| end.is_some())
}

/// How long a client may send nothing in the middle of a body.
const SILENCE: Duration = Duration::from_secs(60);

/// What a handler leaves of a body.
#[derive(Debug)]
pub(super) struct Rest(Arc<Mutex<Option<(Body, Progress)>>>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Progress {
    /// The client has asked whether to send it, and reading would say yes.
    Offered,
    Coming,
    Ended,
    Broken,
}

/// A body that ends when nothing comes any more, and is left behind when it is dropped.
#[derive(Debug)]
struct Lent {
    body: Body,
    progress: Progress,
    /// Set while there is nothing to read.
    silence: Option<Pin<Box<Sleep>>>,
    left: Rest,
}

impl Rest {
    /// Lends the request's body to its handler.
    pub(super) fn of(request: &mut Request) -> Self {
        let is_offered = request.headers().contains_key(header::EXPECT);
        let progress = if is_offered { Progress::Offered } else { Progress::Coming };
        let (body, left) = (std::mem::take(request.body_mut()), Self(Arc::default()));
        let rest = Self(Arc::clone(&left.0));
        *request.body_mut() = Body::new(Lent { body, progress, silence: None, left });
        rest
    }

    /// Reads what the handler has left, and tells whether the connection can be used again.
    pub(super) async fn read_out(self) -> bool {
        let left = self.0.lock().take();
        match left {
            Some((_, Progress::Ended)) => true,
            Some((body, Progress::Coming)) => Box::pin(read_out(body)).await,
            Some((_, Progress::Offered | Progress::Broken)) | None => false,
        }
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        let left = (std::mem::take(&mut self.body), self.progress);
        *self.left.0.lock() = Some(left);
    }
}

impl http_body::Body for Lent {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        self.progress = match (&polled, self.progress) {
            (Poll::Ready(Some(Err(_))), _) | (_, Progress::Broken) => Progress::Broken,
            (Poll::Ready(None), _) => Progress::Ended,
            _ => Progress::Coming,
        };
        if polled.is_ready() {
            self.silence = None;
            return polled;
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
        assert!(!rest.read_out().await);
        assert_eq!(started.elapsed().as_secs(), MOST.1.as_secs());
    }
}
