//! Sends requests to an exporter over persistent connections, as fast as it answers.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use super::{
    Failure,
    support::http::{Client, Request},
};

/// Number of connections, each with one request in flight.
const CONNECTIONS: usize = 16;

/// The load generator; stops when dropped.
pub(super) struct Driver {
    done: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Driver {
    /// Requests `path` in a loop until dropped.
    pub(super) fn start(port: u16, path: &str) -> Self {
        let (done, stop) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
        let threads = (0..CONNECTIONS).map(|_| {
            let path = path.to_owned();
            let (done, stop) = (Arc::clone(&done), Arc::clone(&stop));
            thread::spawn(move || {
                if let Err(error) = ask(port, &path, &done, &stop) {
                    eprintln!("asking blackbox_exporter: {error}");
                }
            })
        });
        Self { threads: threads.collect(), done, stop }
    }

    /// Number of responses received.
    pub(super) fn answers(&self) -> u64 {
        self.done.load(Relaxed)
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.stop.store(true, Relaxed);
        for thread in self.threads.drain(..) {
            // The thread has already printed its error.
            drop(thread.join());
        }
    }
}

fn ask(port: u16, path: &str, done: &AtomicU64, stop: &AtomicBool) -> Result<(), Failure> {
    let mut client = Client::connect(([127, 0, 0, 1], port).into(), Duration::from_secs(3))?;
    while !stop.load(Relaxed) {
        let text = client.send(Request::get(path))?.ok()?.text();
        if text.contains("probe_success 0") {
            return Err(format!("it says: {text}").into());
        }
        done.fetch_add(1, Relaxed);
    }
    Ok(())
}
