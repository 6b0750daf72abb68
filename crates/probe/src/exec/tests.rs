//! Exec probes: exit codes, output, and that nothing outlives them. Real processes.

use std::{fs, path::Path, time::Duration};

use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use rollcall_model::{Answer, Observation, Outcome};

use super::*;
use crate::{
    Endpoint, Network, ProbeSpec as AnySpec, Prober as _, Target,
    testing::{self, PATIENCE, SLACK},
};

/// A timeout that passes only when a test says so.
const HOUR: Duration = Duration::from_secs(3600);

fn target(args: &[&str]) -> Target {
    let endpoint: Endpoint = testing::endpoint("169.254.169.254:1".parse().unwrap());
    testing::target(&AnySpec::Exec(testing::spec(json!({ "args": args }))), endpoint)
}

fn shell(script: &str) -> Target {
    target(&["/bin/sh", "-c", script])
}

async fn ask(target: &Target, timeout: Duration) -> Observation {
    let observation = Network::default().probe(target, timeout).await;
    assert!(observation.duration < timeout + SLACK, "{observation:?}");
    observation
}

/// Probes a script, and lets the timeout pass once that has created the file `$0`.
async fn ask_until_ready(target: impl Fn(&[&str]) -> Target, script: &str) -> Observation {
    let folder = tempfile::tempdir().unwrap();
    let ready = folder.path().join("ready");
    let target = target(&["/bin/sh", "-c", script, ready.to_str().unwrap()]);
    let expire = async {
        becomes(|| ready.exists()).await;
        let clock = rollcall_testing::stepped_clock();
        // What it has written is read meanwhile.
        sleep(Duration::from_millis(20)).await;
        clock
    };
    let network = Network::default();
    let mut asked = Box::pin(network.probe(&target, HOUR));
    let _clock = tokio::select! {
        early = &mut asked => panic!("{early:?}"),
        clock = expire => clock,
    };
    tokio::time::advance(HOUR).await;
    timeout(SLACK, asked).await.expect("it ends with its timeout")
}

/// Outcome and detail.
fn found(observation: &Observation) -> (String, &str) {
    let outcome = match observation.outcome {
        Outcome::Success => "success".to_owned(),
        Outcome::Warning(reason) => format!("warning {reason}"),
        Outcome::Failure(reason) => format!("failure {reason}"),
        Outcome::Inconclusive(reason) => format!("inconclusive {reason}"),
    };
    (outcome, observation.detail.as_deref().unwrap_or("nothing"))
}

#[track_caller]
fn assert_found(observation: &Observation, outcome: &str, detail: &str) {
    assert_eq!(found(observation), (outcome.to_owned(), detail));
}

/// Whether a process is there and not dead; whether somebody else reaps it is not our affair.
fn is_alive(pid: &str) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(')').is_some_and(|(_, rest)| !rest.trim_start().starts_with('Z'))
}

/// Waits until something is so.
async fn becomes(what: impl Fn() -> bool) {
    let until = Instant::now() + PATIENCE;
    while !what() {
        assert!(Instant::now() < until, "it does not become so");
        sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn what_may_no_longer_run_does_not() {
    let spec = Spec { args: vec!["false".into()], is_stopped: true, ..Spec::default() };
    let endpoint: Endpoint = testing::endpoint("169.254.169.254:1".parse().unwrap());
    let observation = ask(&testing::target(&AnySpec::Exec(spec), endpoint), PATIENCE).await;
    assert_eq!(observation.outcome, Outcome::Inconclusive(Reason::Denied));
}

#[tokio::test]
async fn the_exit_code_decides() {
    for (code, outcome) in [
        (1, "warning status"),
        (2, "failure status"),
        (3, "failure status"),
        (255, "failure status"),
    ] {
        let observation = ask(&shell(&format!("exit {code}")), PATIENCE).await;
        assert_found(&observation, outcome, &format!("/bin/sh: exit code {code}"));
    }
    let observation = ask(&shell("exit 0"), PATIENCE).await;
    assert_found(&observation, "success", "nothing");
    assert_eq!((observation.answer, observation.peer), (Answer::None, None));
    assert_eq!(shell("exit 0").success(Answer::None, None), "/bin/sh: exit code 0");
}

#[tokio::test]
async fn a_check_in_consuls_form_shows_what_the_program_wrote() {
    let program = |args: &[&str]| {
        let args = args.iter().map(|&arg| arg.into()).collect();
        let spec =
            AnySpec::Exec(Spec { args, form: Dialect::Consul { shown: 4096 }, is_stopped: false });
        testing::target(&spec, testing::endpoint("169.254.169.254:1".parse().unwrap()))
    };
    let target = |script: &str| program(&["/bin/sh", "-c", script]);
    for (script, outcome, output) in [
        ("echo out; exit 1", "warning status", "out"),
        ("echo out; exit 2", "failure status", "out"),
        ("exit 2", "failure status", "/bin/sh: exit code 2"),
    ] {
        assert_found(&ask(&target(script), PATIENCE).await, outcome, output);
    }
    assert_eq!(target("exit 0").success(Answer::None, None), "");
    let stuck = ask_until_ready(program, "echo out; : > \"$0\"; exec sleep 600").await;
    let output = "Timed out (1h) running check\n\nout";
    assert_found(&stuck, "failure timeout_response", output);
}

#[tokio::test]
async fn a_death_by_signal_is_a_failure() {
    let observation = ask(&shell("kill -TERM $$"), PATIENCE).await;
    assert_found(&observation, "failure status", "/bin/sh: killed by signal 15");
}

#[tokio::test]
async fn what_is_written_is_shown_also_on_a_success() {
    let script = "echo one; echo two >&2; printf 'thr\\033\\303\\274e\\r\\n'";
    let observation = ask(&shell(script), PATIENCE).await;
    assert_found(&observation, "success", "one\ntwo\nthr?\u{fc}e");
    let observation = ask(&shell(&format!("{script}; exit 2")), PATIENCE).await;
    assert_found(&observation, "failure status", "/bin/sh: exit code 2: one\ntwo\nthr?\u{fc}e");
}

#[tokio::test]
async fn of_much_output_the_end_is_kept() {
    let script = "head -c 10000 /dev/zero | tr '\\0' x; echo; echo end";
    let observation = ask(&shell(script), PATIENCE).await;
    let detail = observation.detail.unwrap();
    assert!(detail.starts_with("Captured 4096 of 10005 bytes\n...\nxxx"), "{detail}");
    assert!(detail.ends_with("xxx\nend"), "{detail}");
}

#[tokio::test]
async fn what_is_in_the_pipe_at_the_exit_is_not_lost() {
    for _ in 0..10 {
        let observation = ask(&shell("head -c 60000 /dev/zero | tr '\\0' x"), PATIENCE).await;
        let detail = observation.detail.unwrap();
        assert!(detail.starts_with("Captured 4096 of 60000 bytes"), "{}", &detail[..40]);
    }
}

#[tokio::test]
async fn endless_output_takes_no_more_memory() {
    let folder = tempfile::tempdir().unwrap();
    let written = folder.path().join("written");
    let script = "yes | head -c 2000000; : > \"$0\"; exec yes";
    let args = json!({ "args": ["sh", "-c", script, written] });
    let probe = Probe::prepare(&testing::spec(args)).unwrap();
    let mut trace = Trace::new(HOUR, Arc::default());
    let permits = Permits::default();
    let asked = super::probe(&probe, &permits, &mut trace);
    tokio::select! {
        early = asked => panic!("{early:?}"),
        () = becomes(|| written.exists()) => {}
    }
    assert!(trace.dropped > 1 << 20, "{} bytes", trace.dropped);
    assert!(trace.buffer.capacity() <= 4 * KEPT, "{} bytes", trace.buffer.capacity());
    let fault = expired(&trace);
    assert_eq!(fault.outcome, Outcome::Failure(Reason::TimeoutResponse));
    let detail = probe.detail(&fault, &trace);
    assert!(detail.starts_with("sh: did not exit within 3600s and was killed: Captured 4096 of"));
    assert!(detail.len() < KEPT + 256, "{} bytes", detail.len());
}

#[tokio::test]
async fn at_the_timeout_the_whole_group_is_killed_and_reaped() {
    let observation = ask_until_ready(target, "sleep 600 & echo $$ $!; : > \"$0\"; wait").await;
    let (outcome, detail) = found(&observation);
    assert_eq!(outcome, "failure timeout_response");
    let (text, pids) = detail.rsplit_once(": ").unwrap();
    assert_eq!(text, "/bin/sh: did not exit within 3600s and was killed");
    let (own, grandchild) = pids.split_once(' ').unwrap();
    becomes(|| !is_alive(grandchild)).await;
    becomes(|| !Path::new("/proc").join(own).exists()).await;
}

#[tokio::test]
async fn what_is_left_behind_in_the_group_is_killed_at_the_exit() {
    let observation = ask(&shell("sleep 600 & echo $!"), PATIENCE).await;
    let (outcome, pid) = found(&observation);
    assert_eq!(outcome, "success");
    assert!(observation.duration < PATIENCE / 4);
    becomes(|| !is_alive(pid)).await;
}

#[tokio::test]
async fn who_holds_the_pipe_besides_is_not_waited_for() {
    if !rollcall_testing::is_installed(&["setsid"]) {
        return;
    }
    // It tells when it is out of the group, so that it is not killed with it, and holds the pipe
    // until the folder is gone.
    let script = "mkfifo \"$0\"; \
                  setsid sh -c 'echo > \"$0\"; while [ -e \"$0\" ]; do sleep 0.1; done' \"$0\" & \
                  read _ < \"$0\"; echo done; exit 1";
    let folder = tempfile::tempdir().unwrap();
    let fifo = folder.path().join("fifo");
    let target = target(&["/bin/sh", "-c", script, fifo.to_str().unwrap()]);
    let observation = ask(&target, PATIENCE).await;
    assert_found(&observation, "warning status", "/bin/sh: exit code 1: done");
    assert!(observation.duration < PATIENCE / 4, "{observation:?}");
}

#[tokio::test]
async fn a_probe_that_is_dropped_leaves_no_process() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("pids");
    let script = "sleep 100 & echo $$ $! > \"$0.new\"; mv \"$0.new\" \"$0\"; wait";
    let target = target(&["/bin/sh", "-c", script, path.to_str().unwrap()]);
    tokio::select! {
        observation = ask(&target, PATIENCE) => panic!("{observation:?}"),
        () = becomes(|| path.exists()) => {}
    }
    let pids = fs::read_to_string(path).unwrap();
    let (own, grandchild) = pids.trim().split_once(' ').unwrap();
    becomes(|| !is_alive(grandchild)).await;
    becomes(|| !Path::new("/proc").join(own).exists()).await;
}

#[tokio::test]
async fn what_cannot_be_started_is_the_checks_fault_and_a_shortage_is_ours() {
    let observation = ask(&target(&["/nowhere/check"]), PATIENCE).await;
    let detail = "/nowhere/check: cannot be started: No such file or directory (os error 2)";
    assert_found(&observation, "failure protocol", detail);
    let observation = ask(&target(&["no-such-program-anywhere"]), PATIENCE).await;
    assert_eq!(found(&observation).0, "failure protocol");
    let observation = ask(&target(&["/etc/passwd"]), PATIENCE).await;
    assert_eq!(found(&observation).0, "failure protocol");
    for number in [11, 12, 23, 24] {
        let fault = not_started(&io::Error::from_raw_os_error(number));
        assert_eq!(fault.outcome, Outcome::Inconclusive(Reason::Internal));
    }
}

#[tokio::test]
async fn little_of_our_environment_is_handed_on_and_nothing_to_read() {
    assert!(env::var_os("CARGO_MANIFEST_DIR").is_some(), "what is looked for must be there");
    let observation = ask(&target(&["env"]), PATIENCE).await;
    let (outcome, detail) = found(&observation);
    assert_eq!(outcome, "success");
    for line in detail.lines() {
        let (name, _) = line.split_once('=').unwrap();
        assert!(ENVIRONMENT.contains(&name), "{line}");
    }
    let observation = ask(&target(&["cat"]), PATIENCE).await;
    assert_found(&observation, "success", "nothing");
}

#[tokio::test]
async fn arguments_are_taken_as_they_are() {
    let observation =
        ask(&target(&["printf", "%s|", "a b", "$HOME;`id`", "", "*"]), PATIENCE).await;
    assert_found(&observation, "success", "a b|$HOME;`id`||*|");
}

#[tokio::test]
async fn a_program_that_gets_no_turn_is_our_fault() {
    let network = Network::default();
    let Permits(permits) = &network.programs;
    let held = Arc::clone(permits).acquire_many_owned(u32::try_from(MOST).unwrap()).await.unwrap();
    let target = shell("exit 0");
    let observation = network.probe(&target, Duration::from_millis(20)).await;
    let detail = "/bin/sh: not started within 20ms; at most 32 programs run at once";
    assert_found(&observation, "inconclusive internal", detail);
    // Whoever waits gets the turn of one that ends, and the turns come back.
    let (observation, ()) = tokio::join!(network.probe(&target, PATIENCE), async { drop(held) });
    assert_found(&observation, "success", "nothing");
    assert_eq!(permits.available_permits(), MOST);
}

#[test]
fn a_program_must_be_named_clearly() {
    for (args, rule) in [
        (json!([]), "`args` must start with a program"),
        (json!(["", "x"]), "`args` must start with a program"),
        (
            json!(["bin/check"]),
            "the program in `args` must be an absolute path, or a name without a slash",
        ),
        (json!(["check", "a\0b"]), "`args` contains a NUL byte"),
    ] {
        let spec = AnySpec::Exec(testing::spec(json!({ "args": args })));
        assert_eq!(crate::Probe::new(&spec).unwrap_err().to_string(), rule);
    }
}

#[test]
fn nothing_is_allowed_that_is_not_named() {
    let may = |allowed: Allowed| (allowed.allows_files(), allowed.allows_api());
    assert_eq!(may(Config::default().exec), (false, false));
    assert_eq!(may(Allowed::Files), (true, false));
    assert_eq!(may(Allowed::Api), (true, true));
}

#[test]
fn a_program_goes_nowhere() {
    let target = shell("exit 0");
    assert_eq!(target.destination(), None);
    assert_eq!(target.url(), "/bin/sh");
}
