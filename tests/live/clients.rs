//! The second stage: Consul clients that others wrote, as they are, against the real daemon.
//!
//! Every client goes through a round of its own, written here in its own language, and those that
//! publish tests of their own have them run as well: py-consul and the official client for Go. What
//! these tests want and the daemon does not have is listed beside them with the reason.
//!
//! `tests/install.sh consul` gets the clients. One that is missing is skipped, with the reason and
//! counted at the end.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
};

use crate::{
    daemon::Daemon,
    rig::{Proofs, empty_folder, lacks, missing, own_python, run, words},
};

mod answers;
mod cluster;
mod discovery;
mod rounds;
mod secure;
mod suites;

/// A statement, the client it needs, and what proves it.
type Statement = (&'static str, Client, fn(&Clients));

/// Where a client is in `target`; nothing if it is among the programs of the stage.
type Client = Option<&'static str>;

const PY_CONSUL: &str = "live-clients/python";
const NODE: &str = "live-clients/node/round.js";
const GO: &str = "live-clients/go/client";
const PROMETHEUS: &str = "conda/prometheus/bin/prometheus";
const GRPCURL: &str = "conda/grpcurl/bin/grpcurl";

const STATEMENTS: &[Statement] = &[
    ("curl is told what is wrong, word for word", None, answers::errors_are_word_for_word),
    ("curl sees the headers of reads, also of blocking ones", None, answers::reads_have_headers),
    ("py-consul goes its round", Some(PY_CONSUL), rounds::python),
    ("the client for Node.js goes its round", Some(NODE), rounds::node),
    ("the official client for Go goes its round", Some(GO), rounds::go),
    ("py-consul's own tests pass", Some(PY_CONSUL), suites::python),
    ("the own tests of the client for Go pass", Some(GO), suites::go),
    ("the own tests of Go's watches pass", Some(GO), suites::go_watches),
    (
        "Prometheus finds services as they come and go",
        Some(PROMETHEUS),
        discovery::prometheus_finds_services,
    ),
    ("py-consul uses mutual TLS and a token across a rotation", Some(PY_CONSUL), secure::python),
    ("so does the client for Go", Some(GO), secure::go),
    ("so does Prometheus, to discover and to scrape", Some(PROMETHEUS), secure::prometheus),
    ("so does grpcurl", Some(GRPCURL), secure::grpcurl),
];

/// What is needed besides the clients.
const PROGRAMS: &[&str] = &["curl", "setpriv"];

/// Where everything is.
#[derive(Debug, Clone)]
pub(crate) struct Clients {
    /// Configurations, data and logs of this run.
    folder: PathBuf,
    python: PathBuf,
}

impl Clients {
    fn find(folder: &str) -> Self {
        let missing = missing(PROGRAMS);
        assert!(
            missing.is_empty(),
            "the stage lacks {}; tests/run.sh installs what it needs and runs it",
            missing.join(", ")
        );
        Self { folder: empty_folder(folder), python: own_python() }
    }

    /// A daemon that knows nothing yet.
    fn fresh_daemon(&self, name: &str) -> Daemon {
        Daemon::named(&self.folder, name, "", "")
    }

    /// A file beside this one.
    fn source(name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/live/clients").join(name)
    }

    /// Runs a program whose words are kept.
    fn try_run(&self, name: &str, command: &mut Command) -> (Output, String) {
        let output: Output = run(command);
        let said = words(&output);
        fs::write(self.log(name), &said).unwrap();
        (output, said)
    }

    fn log(&self, name: &str) -> PathBuf {
        self.folder.join(format!("{name}.log"))
    }

    /// Runs a program whose words are kept, and which must end well.
    #[track_caller]
    fn run(&self, name: &str, command: &mut Command) -> String {
        let (output, said) = self.try_run(name, command);
        let log = self.log(name);
        let told: Vec<&str> = said.lines().filter(|line| tells_of_failure(line)).collect();
        assert!(
            output.status.success(),
            "{name} ends with {}; all it said is in {}:\n{}",
            output.status,
            log.display(),
            told.join("\n")
        );
        said
    }
}

fn tells_of_failure(line: &str) -> bool {
    ["FAIL", "ERROR", "XPASS", "panic:", "Error:"].iter().any(|word| line.contains(word))
}

#[test]
fn py_consul_works_as_it_is() {
    if rollcall_testing::in_own_network() {
        rounds::python_without_bounds_on_time(&Clients::find("py-consul"));
    }
}

#[test]
fn clients_of_consul_hold_locks_across_daemons() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let clients = Clients::find("cluster-clients");
    let statement = "the locks of the client for Go hold between processes on different daemons";
    let mut proofs = Proofs::new();
    match lacks(GO) {
        Some(reason) => proofs.skip(statement, &reason),
        None => proofs.add(statement, || cluster::go_locks(&clients)),
    }
    proofs.conclude(&clients.folder);
}

#[test]
fn clients_of_consul_work_as_they_are() {
    if !rollcall_testing::in_own_network() {
        return;
    }
    let clients = Clients::find("clients");
    let mut proofs = Proofs::new();
    for (statement, client, step) in STATEMENTS {
        match client.and_then(lacks) {
            Some(reason) => proofs.skip(statement, &reason),
            None => proofs.add(statement, || step(&clients)),
        }
    }
    proofs.conclude(&clients.folder);
}
