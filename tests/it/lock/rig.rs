//! A stand-in for a daemon that keeps one key, and `rollcall lock` as a process.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    process::{Child, ChildStdout, Command, Stdio},
    sync::{Arc, Condvar, Mutex},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};

use crate::support::daemon::program;

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
const FLAGS: &str = "flags=3304740253564472344";

/// The key and the sessions.
#[derive(Default)]
pub(crate) struct Key {
    index: u64,
    pub(crate) holder: Option<String>,
    pub(crate) sessions: Vec<String>,
    pub(crate) created: usize,
    pub(crate) renewed: usize,
}

/// The part of a daemon that locks need.
pub(crate) struct Store {
    address: SocketAddr,
    pub(crate) key: Arc<(Mutex<Key>, Condvar)>,
}

impl Store {
    pub(crate) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let key = Arc::new((Mutex::new(Key { index: 10, ..Key::default() }), Condvar::new()));
        let shared = Arc::clone(&key);
        thread::spawn(move || {
            for stream in listener.incoming() {
                let key = Arc::clone(&shared);
                thread::spawn(move || answer(stream.unwrap(), &key));
            }
        });
        Self { address, key }
    }

    pub(crate) fn lock(&self, options: &str, command: &[&str]) -> Command {
        let mut lock = program();
        lock.args(["lock", "web", "--http-addr", &self.address.to_string()]);
        if !options.contains("--ttl") {
            // No stall of the machine may cost the lock.
            lock.args(["--ttl", "1h"]);
        }
        lock.args(options.split_whitespace()).arg("--").args(command);
        lock
    }

    /// Changes the key by other hands.
    pub(crate) fn hold(&self, holder: Option<&str>) {
        let (key, changed) = &*self.key;
        let mut key = key.lock().unwrap();
        key.holder = holder.map(str::to_owned);
        key.index += 1;
        changed.notify_all();
    }

    pub(crate) fn holder(&self) -> Option<String> {
        self.key.0.lock().unwrap().holder.clone()
    }

    #[track_caller]
    pub(crate) fn wait_for(&self, what: &str, so: impl Fn(&Key) -> bool) {
        let (key, changed) = &*self.key;
        let waited = changed.wait_timeout_while(key.lock().unwrap(), PATIENCE, |key| !so(key));
        assert!(!waited.unwrap().1.timed_out(), "waited in vain until {what}");
    }
}

fn answer(mut stream: TcpStream, key: &(Mutex<Key>, Condvar)) {
    let mut request = BufReader::new(&stream);
    let (mut head, mut length) = (String::new(), 0);
    request.read_line(&mut head).unwrap();
    loop {
        let mut line = String::new();
        request.read_line(&mut line).unwrap();
        if let Some(value) = line.strip_prefix("content-length: ") {
            length = value.trim().parse().unwrap();
        }
        if line.trim().is_empty() {
            break;
        }
    }
    request.read_exact(&mut vec![0; length]).unwrap();
    let target = head.split(' ').nth(1).unwrap();
    let (status, index, body) = decide(target, key);
    // The program may have been killed.
    drop(write!(
        stream,
        "HTTP/1.1 {status} So\r\nX-Consul-Index: {index}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    ));
}

fn decide(target: &str, key: &(Mutex<Key>, Condvar)) -> (u16, u64, String) {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let parameter =
        |name: &str| query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
    let (mutex, changed) = key;
    let mut key = mutex.lock().unwrap();
    let session = path.rsplit('/').next().unwrap().to_owned();
    let body = if path == "/v1/session/create" {
        key.created += 1;
        let id = format!("s-{}", key.created);
        key.sessions.push(id.clone());
        format!(r#"{{"ID":"{id}"}}"#)
    } else if path.starts_with("/v1/session/destroy/") {
        key.sessions.retain(|known| *known != session);
        "true".to_owned()
    } else if path.starts_with("/v1/session/renew/") {
        key.renewed += 1;
        changed.notify_all();
        if !key.sessions.contains(&session) {
            return (404, key.index, "Session id not found".to_owned());
        }
        "[]".to_owned()
    } else if let Some(session) = parameter("acquire") {
        assert!(query.contains(FLAGS));
        let free = key.holder.as_deref().is_none_or(|holder| holder == session);
        if free {
            key.holder = Some(session.to_owned());
            key.index += 1;
        }
        free.to_string()
    } else if let Some(session) = parameter("release") {
        let held = key.holder.as_deref() == Some(session);
        if held {
            key.holder = None;
            key.index += 1;
        }
        held.to_string()
    } else {
        let since = parameter("index").map_or(0, |index| index.parse().unwrap());
        let wait = parameter("wait").map_or("0", |wait| wait.strip_suffix("ms").unwrap());
        let wait = Duration::from_millis(wait.parse().unwrap());
        key = changed.wait_timeout_while(key, wait, |key| key.index <= since).unwrap().0;
        let holder = key.holder.as_deref().map(|id| format!(r#""Session":"{id}","#));
        format!(
            r#"[{{"LockIndex":1,"Key":"web","Flags":3304740253564472344,"Value":null,{}"CreateIndex":10,"ModifyIndex":{}}}]"#,
            holder.unwrap_or_default(),
            key.index
        )
    };
    changed.notify_all();
    (200, key.index, body)
}

/// A program that is under way; killed when dropped.
pub(crate) struct Running {
    child: Child,
    out: BufReader<ChildStdout>,
}

impl Running {
    pub(crate) fn start(mut command: Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let out = BufReader::new(child.stdout.take().unwrap());
        Self { child, out }
    }

    pub(crate) fn line(&mut self) -> String {
        let mut line = String::new();
        self.out.read_line(&mut line).unwrap();
        line.trim().to_owned()
    }

    /// All that is still said: ends when nobody is left who could say anything.
    pub(crate) fn rest(&mut self) -> String {
        let mut rest = String::new();
        self.out.read_to_string(&mut rest).unwrap();
        rest
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    pub(crate) fn code(&mut self) -> Option<i32> {
        self.child.wait().unwrap().code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
