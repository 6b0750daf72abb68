//! Spawns, supervises and names the daemon's long-lived tasks.
//!
//! All of them are spawned here, so that the daemon notices when one ends. A task that ends before
//! it was told to is a fault, whatever it returned: the daemon then shuts down cleanly, names the
//! task, and exits with a failure.

use std::{
    collections::HashMap,
    future::Future,
    io,
    pin::Pin,
    task::{Context, Poll},
    thread,
};

use tokio::{
    runtime,
    sync::oneshot,
    task::{self, JoinSet},
};
use tokio_util::sync::CancellationToken;

mod progress;

pub use progress::Progress;

/// Maximum number of threads for blocking work in a prober thread's runtime. They run
/// `getaddrinfo`, at most 64 calls at once across all runtimes, and start programs; the difference
/// leaves threads for programs even if a resolver is dead. Threads are created on demand and end
/// when idle.
const BLOCKING_THREADS: usize = 80;

/// Niceness (`nice(2)`) of threads that must be on time, relative to others. They get a CPU almost
/// immediately, whatever the other threads do, and several times their share of it.
const AHEAD: i32 = -10;

/// Raises the priority of the calling thread, if permitted. This requires `CAP_SYS_NICE` or
/// `LimitNICE=` in the unit. Returns whether it succeeded.
pub fn step_ahead() -> bool {
    // On Linux, niceness belongs to a thread, and `None` stands for the calling one.
    cfg!(target_os = "linux") && rustix::process::setpriority_process(None, AHEAD).is_ok()
}

/// The long-lived tasks of the daemon.
#[derive(Debug, Default)]
pub struct Tasks {
    set: JoinSet<Result<(), String>>,
    names: HashMap<task::Id, &'static str>,
}

/// A task that has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ended {
    /// Its name.
    pub name: &'static str,
    /// How it ended.
    pub how: How,
}

/// How a task ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum How {
    /// By returning.
    Returned,
    /// By a panic or because it could not start, with the message.
    Failed(String),
}

impl Tasks {
    /// Runs a future on the caller's runtime.
    pub fn spawn(&mut self, name: &'static str, future: impl Future<Output = ()> + Send + 'static) {
        let handle = self.set.spawn(async move {
            future.await;
            Ok(())
        });
        self.names.insert(handle.id(), name);
    }

    /// Like [`Tasks::spawn`], for a part that may be switched off.
    #[doc(hidden)]
    pub fn spawn_some(
        &mut self,
        name: &'static str,
        future: Option<impl Future<Output = ()> + Send + 'static>,
    ) {
        if let Some(future) = future {
            self.spawn(name, future);
        }
    }

    /// Like [`Tasks::spawn`], for a future that is dropped at `stop`, wherever it waits.
    #[doc(hidden)]
    pub fn spawn_until(
        &mut self,
        stop: &CancellationToken,
        name: &'static str,
        future: impl Future + Send + 'static,
    ) {
        let future = stop.clone().run_until_cancelled_owned(Box::pin(future));
        self.spawn(name, async { _ = future.await });
    }

    /// Runs a future on its own thread with a single-threaded runtime, so that nothing else delays
    /// it. `make` is called on that thread.
    pub fn spawn_thread<F: Future<Output = ()>>(
        &mut self,
        name: &'static str,
        make: impl FnOnce() -> F + Send + 'static,
    ) -> io::Result<()> {
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(BLOCKING_THREADS)
            .build()?;
        let (sender, ended) = oneshot::channel();
        thread::Builder::new().name(name.to_owned()).spawn(move || {
            runtime.block_on(async { make().await });
            // Lookups that hang must not delay the shutdown.
            runtime.shutdown_background();
            // Nobody is waiting any more if the daemon is stopping at once.
            sender.send(()).unwrap_or(());
        })?;
        let handle =
            self.set.spawn(async move { ended.await.map_err(|_| "it panicked".to_owned()) });
        self.names.insert(handle.id(), name);
        Ok(())
    }

    /// Waits for the next task to end; `None` if none is left.
    pub async fn next_ended(&mut self) -> Option<Ended> {
        let (id, how) = match self.set.join_next_with_id().await? {
            Ok((id, Ok(()))) => (id, How::Returned),
            Ok((id, Err(message))) => (id, How::Failed(message)),
            Err(error) => (error.id(), How::Failed(error.to_string())),
        };
        Some(Ended { name: self.names.remove(&id).unwrap_or("unnamed"), how })
    }

    /// The names of the tasks still running.
    pub fn running(&self) -> Vec<&'static str> {
        let mut names: Vec<_> = self.names.values().copied().collect();
        names.sort_unstable();
        names
    }
}

/// Runs a future to completion, even if the caller stops waiting for it. Only then does it continue
/// as a task of its own, since a task costs as much as a small request.
pub fn finish<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = T> + Send {
    Finishing(Some(Box::pin(work)))
}

struct Finishing<F: Future<Output: Send> + Send + 'static>(Option<Pin<Box<F>>>);

impl<F: Future<Output: Send> + Send + 'static> Future for Finishing<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        // Taken out while it is polled, so that `drop` does not spawn it again after a panic.
        let mut work = self.0.take().expect("a future is not polled after its end");
        let polled = work.as_mut().poll(cx);
        if polled.is_pending() {
            self.0 = Some(work);
        }
        polled
    }
}

impl<F: Future<Output: Send> + Send + 'static> Drop for Finishing<F> {
    fn drop(&mut self) {
        // Without a runtime, the work is abandoned.
        if let Some(work) = self.0.take()
            && let Ok(runtime) = runtime::Handle::try_current()
        {
            drop(runtime.spawn(work));
        }
    }
}

/// Runs work on a thread that may block. A panic goes on in the caller.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    // A played clock is that of its thread.
    #[cfg(any(test, feature = "testing"))]
    if rollcall_model::clock::played::is_on() {
        return work();
    }
    let done = task::spawn_blocking(work).await;
    done.unwrap_or_else(|panicked| std::panic::resume_unwind(panicked.into_panic()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_task_that_ends_is_named() {
        let mut tasks = Tasks::default();
        tasks.spawn("quick", async {});
        let ended = tasks.next_ended().await;
        assert_eq!(ended, Some(Ended { name: "quick", how: How::Returned }));
        assert_eq!(tasks.next_ended().await, None);
    }

    #[tokio::test]
    async fn a_panic_is_told_with_the_name_of_the_task() {
        let mut tasks = Tasks::default();
        tasks.spawn("clumsy", async { panic!("oh") });
        let ended = tasks.next_ended().await.unwrap();
        assert_eq!(ended.name, "clumsy");
        assert!(matches!(ended.how, How::Failed(_)));
    }

    #[tokio::test]
    async fn what_is_begun_is_finished_also_when_nobody_waits_any_more() {
        let (go_on, may) = oneshot::channel::<()>();
        let (done, mut end) = oneshot::channel();
        let mut work = Box::pin(finish(async move {
            may.await.unwrap();
            done.send(7).unwrap();
        }));
        assert!(futures_util::poll!(&mut work).is_pending());
        drop(work);
        go_on.send(()).unwrap();
        task::yield_now().await;
        assert_eq!(end.try_recv(), Ok(7));
    }

    #[tokio::test]
    async fn what_is_waited_for_is_no_task_and_its_panic_is_the_callers() {
        let begun = runtime::Handle::current().metrics().num_alive_tasks();
        assert_eq!(
            finish(async { runtime::Handle::current().metrics().num_alive_tasks() }).await,
            begun
        );
        let panics = std::panic::AssertUnwindSafe(finish(async { panic!("oh") }));
        assert!(futures_util::FutureExt::catch_unwind(panics).await.is_err());
        assert_eq!(runtime::Handle::current().metrics().num_alive_tasks(), begun);
    }

    #[tokio::test]
    async fn a_thread_that_panics_is_told_too() {
        let mut tasks = Tasks::default();
        tasks.spawn_thread("thread", || async { panic!("oh") }).unwrap();
        assert_eq!(tasks.running(), ["thread"]);
        let ended = tasks.next_ended().await.unwrap();
        assert_eq!(ended, Ended { name: "thread", how: How::Failed("it panicked".into()) });
    }
}
