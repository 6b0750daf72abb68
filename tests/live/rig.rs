//! What every part of the stage needs: free ports, waits with a deadline, and the list
//! of statements that were proved.

use std::{
    env, fs,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    process::{Command, Output},
    time::Duration,
};

use tokio::time::Instant;

use rollcall_testing::not_installed;

pub(crate) use crate::support::ports::free_ports;
use crate::support::wait::poll;

/// Between two looks at something that is waited for.
const PAUSE: Duration = Duration::from_millis(50);

/// For what should take a second or two. It only catches a hang, so a busy machine does not reach it.
pub(crate) const SOON: Duration = Duration::from_secs(180);

/// How long a page outlasts its outage.
pub(crate) const PAGE_HOLD: Duration = Duration::from_secs(90);

/// What was proved so far, and what was not.
#[derive(Debug)]
pub(crate) struct Proofs {
    began: Instant,
    proved: usize,
    failed: Vec<String>,
    skipped: usize,
}

impl Proofs {
    pub(crate) fn new() -> Self {
        Self { began: Instant::now(), proved: 0, failed: Vec::new(), skipped: 0 }
    }

    /// Runs a step and says whether it proved its statement. One that did not keeps the later ones
    /// from nothing: they are tried all the same.
    pub(crate) fn add(&mut self, statement: &str, step: impl FnOnce()) {
        let began = Instant::now();
        let passed = catch_unwind(AssertUnwindSafe(step)).is_ok();
        let (took, at) = (began.elapsed().as_secs_f64(), self.began.elapsed().as_secs_f64());
        println!(
            "{} [{took:5.1}s, at {at:5.1}s] {statement}",
            if passed { "ok  " } else { "FAIL" }
        );
        if passed {
            self.proved += 1;
        } else {
            self.failed.push(statement.to_owned());
        }
    }

    /// Leaves a statement out that needs a program which could not be installed.
    pub(crate) fn skip(&mut self, statement: &str, reason: &str) {
        not_installed(&format!("{statement}: {reason}"));
        self.skipped += 1;
    }

    /// Fails if a statement was not proved. `folder` is where the logs are.
    pub(crate) fn conclude(self, folder: &Path) {
        let Self { proved, failed, skipped, .. } = self;
        println!("{proved} statements proved, {} not, {skipped} not tried", failed.len());
        assert!(
            failed.is_empty(),
            "not proved:\n  {}\nthe logs are in {}",
            failed.join("\n  "),
            folder.display()
        );
    }
}

/// Looks until there is an answer; fails with the last reason why not.
#[track_caller]
pub(crate) fn wait_for<T>(
    what: &str,
    limit: Duration,
    look: impl FnMut() -> Result<T, String>,
) -> T {
    match poll(limit, PAUSE, look) {
        Ok(answer) => answer,
        Err(reason) => panic!("waited {limit:?} in vain that {what}; at last: {reason}"),
    }
}

/// Waits until a statement holds.
#[track_caller]
pub(crate) fn wait_until(what: &str, limit: Duration, mut holds: impl FnMut() -> bool) {
    wait_for(what, limit, || if holds() { Ok(()) } else { Err("not yet".to_owned()) });
}

/// Runs a program to its end.
#[track_caller]
pub(crate) fn run(command: &mut Command) -> Output {
    let shown = format!("{command:?}");
    command.output().unwrap_or_else(|error| panic!("cannot run {shown}: {error}"))
}

/// What a program has written to its standard output and error.
pub(crate) fn words(output: &Output) -> String {
    let both = [output.stdout.as_slice(), output.stderr.as_slice()].concat();
    String::from_utf8_lossy(&both).into_owned()
}

/// Where `tests/run.sh` has put a Python with gRPC; `LIVE_PYTHON` names another.
pub(crate) fn own_python() -> PathBuf {
    env::var_os("LIVE_PYTHON").map_or_else(|| installed("venv/bin/python"), PathBuf::from)
}

/// A path in `target`, where `tests/install.sh` puts what is not Debian's.
pub(crate) fn installed(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("target").join(path)
}

/// Why a program of [`installed`] cannot be used; nothing if it can.
pub(crate) fn lacks(path: &str) -> Option<String> {
    (!installed(path).exists()).then(|| format!("there is no target/{path}"))
}

/// The folder of this run of a stage; what the last run left is gone. It is in `target/tmp/live`, apart
/// from those of other test programs, which run at the same time.
pub(crate) fn empty_folder(stage: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("live").join(stage);
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// The programs of the stage that this machine lacks.
pub(crate) fn missing(programs: &[&str]) -> Vec<String> {
    let found = |program: &str| {
        let path = env::var("PATH").unwrap_or_default();
        let mut folders = path.split(':').chain(["/usr/sbin"]);
        program.contains('/') && Path::new(program).exists()
            || folders.any(|folder| Path::new(folder).join(program).exists())
    };
    programs.iter().filter(|program| !found(program)).map(ToString::to_string).collect()
}
