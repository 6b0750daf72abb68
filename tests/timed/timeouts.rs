//! Probes that time out beside others that must not.

use std::{thread::sleep, time::Duration};

use rustix::process::Signal;

use crate::{
    fixture::{all_pass, critical, shorten_timeout, write_config, write_strict},
    support::{daemon::Daemon, responder::web::Web, wait::wait_for},
};

fn stalled(daemon: &Daemon) -> f64 {
    daemon.metric("rollcall_probe_failures_void_total{cause=\"stalled\"}").unwrap()
}

#[test]
fn a_daemon_that_was_stopped_takes_no_target_for_dead() {
    let folder = tempfile::tempdir().unwrap();
    let web = Web::start();
    let config = write_strict(folder.path(), web.address, 30, "");
    shorten_timeout(&config, "800ms");
    let daemon = Daemon::start(folder.path(), Some(&config));
    all_pass(&daemon, 30);
    for _ in 0..2 {
        // What is asked now has no answer before the daemon is stopped, and none when it goes on.
        web.takes(Duration::from_secs(10));
        sleep(Duration::from_millis(300));
        daemon.process.signal(Signal::STOP);
        web.takes(Duration::ZERO);
        sleep(Duration::from_secs(2));
        daemon.process.signal(Signal::CONT);
        sleep(Duration::from_secs(1));
    }
    assert_eq!(critical(&daemon), [""; 0]);
    assert!(stalled(&daemon) > 0.0, "{}", stalled(&daemon));
    web.answers(503);
    wait_for("dead ones are found as ever", || critical(&daemon).len() == 30);
}

#[test]
fn four_that_go_silent_beside_one_that_answers_are_published_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let names = ["web-1", "web-2", "web-3", "web-4", "web-5"];
    let webs = names.map(|_| Web::start());
    let targets: Vec<_> = names.iter().zip(&webs).map(|(name, web)| (*name, web.address)).collect();
    let config = write_config(folder.path(), &targets, "");
    shorten_timeout(&config, "150ms");
    let daemon = Daemon::start(folder.path(), Some(&config));
    let passing = || daemon.json("/v1/health/service/web?passing").as_array().unwrap().len();
    wait_for("all are passing", || passing() == 5);
    for web in &webs[..4] {
        web.takes(Duration::from_secs(600));
    }
    wait_for("one is left", || passing() == 1);
    let transitions = daemon.transitions();
    assert!(!transitions.iter().any(|line| line.ends_with(" held")), "{transitions:?}");
}
