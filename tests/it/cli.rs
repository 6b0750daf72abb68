//! Commands as their users run them.

use std::{path::Path, process::Command};

use crate::support::daemon::{Daemon, program};

mod doctor;
mod escapes;
mod first_use;
mod import;
mod setup;
mod snapshot;
mod status_page;

/// What a command has left behind.
#[derive(Debug)]
struct Ran {
    code: i32,
    out: String,
    err: String,
}

fn finish(command: &mut Command) -> Ran {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    Ran {
        code: output.status.code().unwrap(),
        out: text(&output.stdout),
        err: text(&output.stderr),
    }
}

/// Runs a command line in a folder. Its arguments have no spaces.
fn run(folder: &Path, line: &str) -> Ran {
    finish(program().current_dir(folder).args(line.split(' ')))
}

/// The same for a command that talks to a daemon.
fn ask(daemon: &Daemon, folder: &Path, line: &str) -> Ran {
    run(folder, &format!("{line} --http-addr {}", daemon.http))
}

impl Ran {
    /// Asserts the exit code, and that the output or the errors contain a text.
    #[track_caller]
    fn says(&self, code: i32, text: &str) -> &Self {
        let is_said = self.out.contains(text) || self.err.contains(text);
        assert!(
            self.code == code && is_said,
            "not {code} with {text:?}: {}\n{}{}",
            self.code,
            self.out,
            self.err
        );
        self
    }
}
