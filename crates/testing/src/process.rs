//! A child process that ends with its test, and its log.

use std::{
    fs::{self, File},
    io::{self, BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Arc, Mutex, mpsc},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, prlimit, setrlimit};

use super::{
    Failure,
    wait::{INTERVAL, TIMEOUT, poll},
};

/// How many lines of a log are shown when its program has failed.
const TAIL: usize = 30;

/// A running program; killed when dropped.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    output: Output,
}

/// Where the output of a program is kept.
#[derive(Debug)]
enum Output {
    Nowhere,
    Memory(Arc<Mutex<String>>),
    File(PathBuf),
}

impl Process {
    /// Starts a command as it is.
    pub fn spawn(name: &str, command: &mut Command) -> io::Result<Self> {
        Ok(Self { name: name.to_owned(), child: command.spawn()?, output: Output::Nowhere })
    }

    /// Starts a command with its output appended to a file.
    pub fn spawn_logged(name: &str, command: &mut Command, log: &Path) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(log)?;
        let mut process = Self::spawn(name, command.stderr(file.try_clone()?).stdout(file))?;
        process.output = Output::File(log.to_owned());
        Ok(process)
    }

    /// Starts a server in a folder, by [`ending_with_parent`], with its output in `<name>.log`.
    pub fn start(folder: &Path, name: &str, command: &Command) -> Self {
        let mut wrapped = ending_with_parent();
        wrapped.arg(command.get_program()).args(command.get_args());
        wrapped.current_dir(folder).stdin(Stdio::null());
        Self::spawn_logged(name, &mut wrapped, &folder.join(format!("{name}.log")))
            .unwrap_or_else(|error| panic!("cannot start {name}: {error}"))
    }

    /// Reads its piped standard error into memory. The lines also go to the receiver, as long as
    /// that exists, and the whole log goes to `at_end`.
    pub fn capture_stderr(&mut self, at_end: fn(&str)) -> mpsc::Receiver<String> {
        let stderr = BufReader::new(self.child.stderr.take().expect("stderr is a pipe"));
        let log = Arc::new(Mutex::new(String::new()));
        self.output = Output::Memory(Arc::clone(&log));
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || {
            for line in stderr.lines().map_while(Result::ok) {
                log.lock().expect("no holder panics").extend([line.as_str(), "\n"]);
                drop(sender.send(line));
            }
            at_end(&log.lock().expect("no holder panics"));
        });
        receiver
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Its output so far; empty unless that is kept. A line can arrive after the effect that it reports, so wait for it.
    pub fn log(&self) -> String {
        match &self.output {
            Output::Nowhere => String::new(),
            Output::Memory(log) => log.lock().expect("no holder panics").clone(),
            Output::File(path) => {
                String::from_utf8_lossy(&fs::read(path).expect("the log exists")).into_owned()
            }
        }
    }

    /// An error about this program, with the end of its log.
    pub fn failure(&self, what: &str) -> Failure {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        let tail = lines[lines.len().saturating_sub(TAIL)..].join("\n");
        let heading = if tail.is_empty() { "" } else { "; its log ends:\n" };
        format!("{} {what}{heading}{tail}", self.name).into()
    }

    /// Fails if the program has exited.
    pub fn check_running(&mut self) -> Result<(), Failure> {
        match self.child.try_wait()? {
            Some(status) => Err(self.failure(&format!("has ended early: {status}"))),
            None => Ok(()),
        }
    }

    /// Repeats an attempt until it yields something. Fails at once if the program exits.
    pub fn poll_ready<T>(
        &mut self,
        interval: Duration,
        mut attempt: impl FnMut() -> Option<T>,
    ) -> Result<T, Failure> {
        let outcome = poll(TIMEOUT, interval, || match attempt() {
            Some(value) => Ok(Ok(value)),
            None => self.check_running().err().map(Err).ok_or(()),
        });
        outcome.unwrap_or_else(|()| Err(self.failure("is not ready")))
    }

    /// Waits until `ready` says so; panics at once if the program exits.
    #[track_caller]
    pub fn wait_ready(&mut self, mut ready: impl FnMut() -> bool) {
        if let Err(error) = self.poll_ready(INTERVAL, || ready().then_some(())) {
            panic!("{error}");
        }
    }

    /// Waits for the program to exit by itself, and for the rest of its log.
    #[track_caller]
    pub fn wait_end(&mut self, timeout: Duration) -> ExitStatus {
        let exited = || self.child.try_wait().expect("it is our child").ok_or(());
        let Ok(status) = poll(timeout, INTERVAL, exited) else {
            panic!("{}", self.failure(&format!("is still running after {timeout:?}")));
        };
        if let Output::Memory(log) = &self.output {
            // The reader lets go at the end of the pipe, unless a child of the program keeps that open.
            poll(timeout, INTERVAL, || (Arc::strong_count(log) == 1).then_some(()).ok_or(())).ok();
        }
        status
    }

    /// After `SIGSTOP`, waits until the program has stopped: its threads run on for a moment, and may
    /// still answer a request.
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("it is our child");
        if signal == Signal::STOP {
            let has_stopped = || self.is_stopped().then_some(()).ok_or(());
            poll(TIMEOUT, Duration::from_millis(1), has_stopped).expect("it stops");
        }
    }

    fn is_stopped(&self) -> bool {
        let threads = fs::read_dir(format!("/proc/{}/task", self.pid())).expect("it exists");
        // A thread that has just ended has no status.
        let mut statuses = threads
            .filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("status")).ok());
        statuses.all(|status| status.contains("State:\tT"))
    }

    /// Sets its limit of open files.
    pub fn limit_files(&self, files: u64) {
        let limit = Rlimit { current: Some(files), maximum: Some(files) };
        prlimit(Some(Pid::from_child(&self.child)), Resource::Nofile, limit)
            .expect("a limit can be lowered");
    }

    /// Sends `SIGKILL` and waits until the program is gone.
    pub fn kill(&mut self) {
        // Both fail only if it has exited already.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A command that runs its arguments so that the kernel ends them even if the test is killed.
pub fn ending_with_parent() -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]);
    command
}

/// Raises the limit of open files as far as possible, for this process and those it starts.
pub fn raise_file_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // If this fails, opening files will report it.
    setrlimit(Resource::Nofile, limit).ok();
}
