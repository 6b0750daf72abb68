//! Closes a connection in order, after the probe has its result.
//!
//! The kernel resets a closed socket that has unread data, or that receives more. A probe stops
//! reading at what it expects, which is often not the end of the response. So it first shuts down only
//! its own side, and discards what arrives until the target has closed too.

use std::time::Duration;

use tokio::{
    io::{self, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};

/// How long a target has to close its side. One that never does holds a descriptor for this long.
const MAX_LINGER: Duration = Duration::from_secs(1);

/// Most bytes that are discarded.
const MAX_DISCARDED: u64 = 64 * 1024;

/// Closes the connection in the background, so that the wait does not count as the target's time.
#[expect(
    clippy::disallowed_methods,
    reason = "the task ends within a second, and nobody waits for its result"
)]
pub(super) fn close<S>(mut stream: S)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    tokio::spawn(timeout(MAX_LINGER, async move {
        stream.shutdown().await?;
        io::copy(&mut stream.take(MAX_DISCARDED), &mut io::sink()).await
    }));
}
