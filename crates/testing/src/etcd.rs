//! A real etcd cluster on loopback, and `etcdctl` for it. A test that starts one needs a network
//! namespace of its own.

use std::{
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
    thread,
};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::{
    pki::{Authority, Pair},
    ports::free_ports,
    process::Process,
    wait::{INTERVAL, TIMEOUT, poll},
};

/// The members, which end when this is dropped.
#[derive(Debug)]
pub struct Etcd {
    members: Vec<Member>,
    /// Further arguments of every member.
    flags: Vec<String>,
    /// Further arguments of `etcdctl`.
    ctl_flags: Vec<String>,
    folder: TempDir,
}

#[derive(Debug)]
struct Member {
    /// That of `client`.
    port: u16,
    client: String,
    peer: String,
    process: Option<Process>,
}

impl Member {
    fn new(scheme: &str) -> Self {
        let [client, peer] = free_ports();
        Self {
            port: client,
            client: format!("{scheme}://127.0.0.1:{client}"),
            peer: format!("http://127.0.0.1:{peer}"),
            process: None,
        }
    }
}

impl Drop for Etcd {
    /// A member logs the requests that it was slow to apply, which tells its stall from a client's.
    #[allow(clippy::print_stderr, reason = "it adds to the output of a failed test")]
    fn drop(&mut self) {
        if thread::panicking() {
            for process in self.members.iter().filter_map(|member| member.process.as_ref()) {
                eprintln!("{}", process.failure("was part of the failed test"));
            }
        }
    }
}

impl Etcd {
    /// Starts a cluster and waits until it serves.
    pub fn start(members: usize) -> Self {
        Self::start_with(members, &[])
    }

    /// The same with further arguments for every member.
    pub fn start_with(members: usize, flags: &[&str]) -> Self {
        let flags = flags.iter().map(ToString::to_string).collect();
        Self::launch(members, "http", flags, Vec::new())
    }

    /// Starts one member that speaks TLS, and wants a client certificate of the same authority.
    pub fn start_tls(authority: &Authority, flags: &[&str]) -> Self {
        let Pair { cert, key } = authority.issue("etcd", Authority::UNTIL);
        let (ca, cert, key) = (authority.file.display(), cert.display(), key.display());
        let mut all = vec![
            format!("--trusted-ca-file={ca}"),
            format!("--cert-file={cert}"),
            format!("--key-file={key}"),
            "--client-cert-auth".to_owned(),
        ];
        all.extend(flags.iter().map(ToString::to_string));
        let ctl = vec![format!("--cacert={ca}"), format!("--cert={cert}"), format!("--key={key}")];
        Self::launch(1, "https", all, ctl)
    }

    fn launch(count: usize, scheme: &str, flags: Vec<String>, ctl_flags: Vec<String>) -> Self {
        let member = |_| Member::new(scheme);
        let folder = TempDir::new().expect("there is a folder for temporary files");
        let mut etcd = Self { members: (0..count).map(member).collect(), flags, ctl_flags, folder };
        (0..count).for_each(|member| etcd.restart(member));
        etcd.wait_ready();
        etcd
    }

    /// The members' client URLs.
    pub fn endpoints(&self) -> Vec<String> {
        self.members.iter().map(|member| member.client.clone()).collect()
    }

    /// The port on which a member serves clients.
    pub fn port(&self, member: usize) -> u16 {
        self.members[member].port
    }

    /// Starts a further member that has no vote, and does not wait for it. Returns its number.
    pub fn add_learner(&mut self) -> usize {
        let (learner, number) = (Member::new("http"), self.members.len());
        let name = format!("etcd-{number}");
        self.ctl(&["member", "add", &name, "--learner", "--peer-urls", &learner.peer]);
        self.members.push(learner);
        self.flags.push("--initial-cluster-state=existing".to_owned());
        self.restart(number);
        number
    }

    /// Has the members' data and logs.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub fn kill(&mut self, member: usize) {
        self.members[member].process = None;
    }

    /// Starts a member with the data that it has, and does not wait for it.
    pub fn restart(&mut self, member: usize) {
        self.kill(member);
        let peers =
            self.members.iter().enumerate().map(|(n, one)| format!("etcd-{n}={}", one.peer));
        let (Member { client, peer, .. }, name) = (&self.members[member], format!("etcd-{member}"));
        let mut command = Command::new("etcd");
        command.args(["--name", &name, "--data-dir", &name]).args(&self.flags);
        // No test cuts its power, and on a busy disk a sync can outlast a lease.
        command.arg("--unsafe-no-fsync");
        command.args(["--listen-client-urls", client, "--advertise-client-urls", client]);
        command.args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]);
        command.args(["--initial-cluster", &peers.collect::<Vec<_>>().join(",")]);
        self.members[member].process = Some(Process::start(self.folder.path(), &name, &command));
    }

    pub fn signal(&self, member: usize, signal: Signal) {
        self.members[member].process.as_ref().expect("the member runs").signal(signal);
    }

    /// Waits until every member that has not been killed answers a linearizable read.
    #[track_caller]
    pub fn wait_ready(&self) {
        for member in self.members.iter().filter(|member| member.process.is_some()) {
            let read = || self.try_ctl(&member.client, &["get", "ready"], b"");
            poll(TIMEOUT, INTERVAL * 5, read).expect("etcd serves");
        }
    }

    /// The number of the member that leads.
    pub fn leader(&self) -> usize {
        let leads = |member: &Member| {
            let status = self.try_ctl(&member.client, &["endpoint", "status", "-w", "json"], b"");
            let status = status.ok().and_then(|json| serde_json::from_str::<Value>(&json).ok());
            status.is_some_and(|all| {
                all[0]["Status"]["leader"] == all[0]["Status"]["header"]["member_id"]
            })
        };
        let find = || self.members.iter().position(|one| one.process.is_some() && leads(one));
        poll(TIMEOUT, INTERVAL, || find().ok_or(())).expect("a member leads")
    }

    /// Runs `etcdctl` against the members that have not been killed, and returns its output.
    #[track_caller]
    pub fn ctl(&self, arguments: &[&str]) -> String {
        self.ctl_with_input(arguments, b"")
    }

    /// The same with a standard input, from which `put` takes a value.
    #[track_caller]
    pub fn ctl_with_input(&self, arguments: &[&str], input: &[u8]) -> String {
        let running = self.members.iter().filter(|member| member.process.is_some());
        let endpoints: Vec<&str> = running.map(|member| member.client.as_str()).collect();
        self.try_ctl(&endpoints.join(","), arguments, input).expect("etcdctl succeeds")
    }

    pub fn revision(&self) -> i64 {
        let answer: Value = serde_json::from_str(&self.ctl(&["get", "ready", "-w", "json"]))
            .expect("etcdctl prints JSON");
        answer["header"]["revision"].as_i64().expect("an answer has a revision")
    }

    /// Drops all history.
    pub fn compact(&self) {
        self.ctl(&["compact", "--physical", &self.revision().to_string()]);
    }

    /// Turns authentication on, with a user who may read and write the keys with a prefix.
    pub fn require_login(&mut self, user: &str, password: &str, prefix: &str) {
        self.ctl(&["user", "add", "root:root"]);
        self.ctl(&["user", "add", &format!("{user}:{password}")]);
        self.ctl(&["role", "add", user]);
        self.ctl(&["role", "grant-permission", user, "--prefix", "readwrite", prefix]);
        self.ctl(&["user", "grant-role", user, user]);
        self.ctl(&["auth", "enable"]);
        self.ctl_flags.push("--user=root:root".to_owned());
    }

    fn try_ctl(&self, endpoints: &str, arguments: &[&str], input: &[u8]) -> Result<String, String> {
        let mut command = Command::new("etcdctl");
        command.args(["--endpoints", endpoints, "--dial-timeout=10s", "--command-timeout=10s"]);
        command.args(&self.ctl_flags).args(arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("etcdctl is installed");
        child.stdin.take().expect("it is a pipe").write_all(input).expect("etcdctl reads");
        let output = child.wait_with_output().expect("it is our child");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }
}
