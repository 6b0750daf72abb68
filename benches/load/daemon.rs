//! Runs the real binary with a generated configuration, and reads its metrics.

use std::{
    fmt::Write as _,
    fs,
    io::{BufRead as _, BufReader},
    net::{Ipv4Addr, SocketAddr},
    process::{Child, Command, Stdio},
    thread,
    time::Duration,
};

use crate::{
    Failure, client,
    common::{account::Account, gauge},
};

const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) const TARGETS_OF_A_SERVICE: usize = 100;

const HEAD: &str = "\
listen: { http: \"127.0.0.1:0\", grpc: \"127.0.0.1:0\", dns: off }
limits: { requests_per_second: 1000000, request_burst: 1000000 }
guard: { enabled: false }
log: { format: json, filter: \"warn,rollcall::daemon=info\" }
services:
";

/// The service that check `n` belongs to.
pub(crate) fn service(n: usize) -> String {
    format!("service-{:04}", n / TARGETS_OF_A_SERVICE)
}

/// Configures one HTTP check for each address.
pub(crate) fn config(
    addresses: impl Iterator<Item = Ipv4Addr>,
    port: u16,
    (interval, timeout): (Duration, Duration),
) -> String {
    let mut text = HEAD.to_owned();
    let (interval, timeout) = (interval.as_millis(), timeout.as_millis());
    for (n, address) in addresses.enumerate() {
        let name = service(n);
        if n % TARGETS_OF_A_SERVICE == 0 {
            let check = format!(
                "{{ id: main, http: {{}}, interval: {interval}ms, timeout: {timeout}ms, \
                 tripwire: false }}"
            );
            writeln!(text, "- name: {name}\n  checks: [{check}]\n  instances:").unwrap_or_default();
        }
        writeln!(text, "  - {{ id: {name}-{n}, address: {address}, port: {port} }}")
            .unwrap_or_default();
    }
    text
}

/// A running daemon; killed when dropped.
pub(crate) struct Daemon {
    child: Child,
    pub(crate) address: SocketAddr,
    _folder: tempfile::TempDir,
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // It may already have exited.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

impl Daemon {
    pub(crate) fn start(config: &str) -> Result<Self, Failure> {
        let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
        let path = folder.path().join("rollcall.yml");
        fs::write(&path, config)?;
        let mut command = Command::new(env!("CARGO_BIN_EXE_rollcall"));
        command.args(["run", "--config"]).arg(path);
        command.arg("--data-dir").arg(folder.path().join("data"));
        let mut child =
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
        let lines = BufReader::new(child.stderr.take().ok_or("no stderr")?).lines();
        let (said, address) = std::sync::mpsc::channel();
        thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                let event: serde_json::Value = serde_json::from_str(&line).unwrap_or_default();
                if let Some(http) = event["http"].as_str().and_then(|http| http.parse().ok()) {
                    // The receiver takes only one address.
                    said.send(http).ok();
                }
            }
        });
        Ok(Self { address: address.recv_timeout(PATIENCE)?, child, _folder: folder })
    }

    /// Fetches `/metrics`.
    pub(crate) async fn scrape(&self, headers: &str) -> Result<Vec<u8>, Failure> {
        client::get(self.address, "/metrics", headers).await
    }

    /// How the schedule was kept while `work` ran.
    pub(crate) async fn account(&self, work: impl Future<Output = ()>) -> Result<Account, Failure> {
        let read = async || Account::of(&String::from_utf8(self.scrape("").await?)?);
        let before = read().await?;
        work.await;
        Ok(read().await?.since(&before))
    }

    /// Its current and its peak resident memory, in bytes.
    pub(crate) fn memory(&self) -> Result<(u64, u64), Failure> {
        gauge::memory(self.child.id())
    }
}
