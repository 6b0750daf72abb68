//! The exec probe: runs a program and judges it by its exit code, as Nagios does.
//!
//! Exit code 0 is a success, 1 a warning; any other code, or death by a signal, is a failure. No
//! shell is involved: the program receives its arguments exactly as written. It runs as the
//! daemon's user, in the daemon's working directory, without input, and with only a few variables
//! of the daemon's environment, which may hold secrets.
//!
//! The program leads its own process group, and no process in that group outlives the probe: the
//! group is killed when the program exits, when the time is up, and when the probe is dropped. A
//! process that starts its own session escapes this. It may keep the pipe open, but the probe does
//! not wait for it: what the program itself wrote is already in the pipe when it exits.
//!
//! Programs are started on a blocking thread, because the kernel first reads the file.

#[cfg(test)]
mod tests;

use std::{
    env, io,
    os::unix::process::ExitStatusExt,
    process::{ExitStatus, Stdio},
    sync::Arc,
};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::{
    io::AsyncReadExt,
    net::unix::pipe,
    process::{Child, Command},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::spawn_blocking,
};

use rollcall_model::{Phase, Reason, duration::Period};

use super::{
    Dialect, PrepareError,
    fault::{self, Fault, printable},
    trace::Trace,
};

pub(super) const TRAITS: super::Traits = super::Traits {
    transport: super::Transport::Program,
    // Nothing is resolved: that phase is the wait for a free slot.
    phases: &[(Phase::Resolve, "wait"), (Phase::Exchange, "run")],
    label: "program",
    success: |_| String::new(),
};

/// Maximum number of programs running at once. Each costs a process, and a host that is short of
/// resources slows all of them down together.
const MOST: usize = 32;

/// Maximum number of output bytes kept, counted from the end; as many as Consul keeps.
const KEPT: usize = 4096;

/// Maximum number of bytes per read.
const CHUNK: usize = 4096;

/// Capacity of a pipe.
const PIPE: usize = 64 << 10;

/// The environment variables passed on to programs.
const ENVIRONMENT: [&str; 5] = ["PATH", "HOME", "LANG", "LC_ALL", "TZ"];

/// A check that runs a program on the daemon's host. Exit code 0 is a success, 1 a warning,
/// anything else a failure. Such checks must be allowed by `checks.exec`. The last 4096 bytes of
/// the program's output are shown. The program runs as the daemon's user, in the daemon's working
/// directory, without input, and gets only `PATH`, `HOME`, `LANG`, `LC_ALL` and `TZ` from the
/// daemon's environment. At the timeout it is killed with its whole process group; processes that
/// it leaves behind in the group when it exits are killed too. At most 32 programs run at once;
/// others wait, and the wait counts towards their timeout.
#[derive(Debug, Clone, PartialEq, Eq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Exec")]
pub struct Spec {
    /// The program and its arguments, passed on without a shell: `[/usr/lib/check_disk, -w,
    /// "10%"]`. The program is an absolute path, or a name to look up in the daemon's `PATH`.
    /// Required.
    pub args: Vec<String>,
    /// Whose wording messages use.
    #[serde(skip)]
    pub form: Dialect,
    /// Whether such programs are no longer allowed to run. The check then gets no results.
    #[serde(skip)]
    pub is_stopped: bool,
}

/// What checks may do beyond probing over the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Which checks may run programs (`exec`, and `args` in Consul's files): none (`off`), those in
    /// the configuration and the service files (`files`), or also those registered through the API
    /// (`api`), which gives everyone who can reach the API the daemon's privileges. Default: `off`.
    pub exec: Allowed,
}

/// Where checks that run programs may come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Allowed {
    /// Nowhere.
    #[default]
    Off,
    /// Files.
    Files,
    /// Files and the API.
    Api,
}

impl Allowed {
    /// Whether files may define such checks.
    pub const fn allows_files(self) -> bool {
        match self {
            Self::Off => false,
            Self::Files | Self::Api => true,
        }
    }

    /// Whether such checks may be registered through the API.
    pub const fn allows_api(self) -> bool {
        match self {
            Self::Off | Self::Files => false,
            Self::Api => true,
        }
    }
}

impl From<Spec> for super::ProbeSpec {
    fn from(spec: Spec) -> Self {
        Self::Exec(spec)
    }
}

/// A prepared exec check.
#[derive(Debug, PartialEq)]
pub(super) struct Probe {
    spec: Arc<Spec>,
}

/// Slots for running programs, shared by all clones.
#[derive(Debug, Clone)]
pub(super) struct Permits(Arc<Semaphore>);

impl Default for Permits {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MOST)))
    }
}

impl Probe {
    pub(super) fn prepare(spec: &Spec) -> Result<Self, PrepareError> {
        let program = spec.args.first().map(String::as_str).unwrap_or_default();
        if program.is_empty() {
            return Err(PrepareError::Conflict("`args` must start with a program"));
        }
        if program.contains('/') && !program.starts_with('/') {
            return Err(PrepareError::Conflict(
                "the program in `args` must be an absolute path, or a name without a slash",
            ));
        }
        if spec.args.iter().any(|arg| arg.contains('\0')) {
            return Err(PrepareError::Conflict("`args` contains a NUL byte"));
        }
        Ok(Self { spec: Arc::new(spec.clone()) })
    }

    pub(super) fn spec(&self) -> &Spec {
        &self.spec
    }

    /// The program without its arguments, which may hold secrets.
    pub(super) fn program(&self) -> String {
        let program = self.spec.args.first().map(String::as_str).unwrap_or_default();
        printable(program.as_bytes(), fault::DETAIL_LEN / 2)
    }

    /// Describes a success of a program that wrote nothing.
    pub(super) fn success(&self) -> String {
        if self.spec.form.is_consuls() {
            return String::new();
        }
        format!("{}: exit code 0", self.program())
    }

    /// What went wrong, with the program's output. In Consul's form it is that output alone, if there
    /// is any and the program has ended by itself.
    pub(super) fn detail(&self, fault: &Fault, trace: &Trace) -> Box<str> {
        let output = output(trace).unwrap_or_default();
        match fault.outcome.reason() {
            Some(Reason::Status) if self.spec.form.is_consuls() && !output.is_empty() => {
                return output.into();
            }
            Some(Reason::TimeoutResponse) if self.spec.form.is_consuls() => {
                let within = Period::from(trace.timeout());
                return format!("Timed out ({within}) running check\n\n{output}").trim_end().into();
            }
            _ => {}
        }
        let detail = printable(fault.detail.as_bytes(), fault::DETAIL_LEN / 2);
        let colon = if output.is_empty() { "" } else { ": " };
        format!("{}: {detail}{colon}{output}", self.program()).into()
    }
}

/// Runs the program until it exits.
pub(super) async fn probe(
    Probe { spec }: &Probe,
    Permits(permits): &Permits,
    trace: &mut Trace,
) -> Result<(), Fault> {
    if spec.is_stopped {
        let detail = "checks registered through the API may not run programs any more";
        return Err(Fault::inconclusive(Reason::Denied, detail));
    }
    let place = Arc::clone(permits).acquire_owned().await;
    let place = place.map_err(|error| Fault::ours(error.to_string()))?;
    let spec = Arc::clone(spec);
    let started = spawn_blocking(move || Running::start(&spec, place)).await;
    let mut running = started
        .map_err(|error| Fault::ours(error.to_string()))?
        .map_err(|error| not_started(&error))?;
    trace.enter(Phase::Exchange);
    match running.exit(trace).await {
        Ok(status) => judge(status),
        Err(error) => Err(Fault::ours(error.to_string())),
    }
}

/// The fault to report if the deadline expires now.
pub(super) fn expired(trace: &Trace) -> Fault {
    let within = trace.timeout();
    if trace.phase() == Phase::Resolve {
        let detail = format!("not started within {within:?}; at most {MOST} programs run at once");
        return Fault::ours(detail);
    }
    Fault::new(Reason::TimeoutResponse, format!("did not exit within {within:?} and was killed"))
}

/// The program's output with its line breaks, safe to display; `None` if it wrote nothing.
pub(super) fn output(trace: &Trace) -> Option<String> {
    let lines: Vec<_> =
        trace.buffer.split(|byte| *byte == b'\n').map(|line| printable(line, KEPT)).collect();
    let text = lines.join("\n");
    let text = text.trim_end();
    if trace.dropped == 0 {
        return (!text.is_empty()).then(|| text.to_owned());
    }
    let kept = trace.buffer.len();
    let written = trace.dropped.saturating_add(kept as u64);
    Some(format!("Captured {kept} of {written} bytes\n...\n{text}"))
}

fn not_started(error: &io::Error) -> Fault {
    let text = format!("cannot be started: {error}");
    if fault::is_shortage(error) { Fault::ours(text) } else { Fault::new(Reason::Protocol, text) }
}

fn judge(status: ExitStatus) -> Result<(), Fault> {
    match (status.code(), status.signal()) {
        (Some(0), _) => Ok(()),
        (Some(1), _) => Err(Fault::warning(Reason::Status, "exit code 1")),
        (Some(code), _) => Err(Fault::new(Reason::Status, format!("exit code {code}"))),
        (None, Some(signal)) => {
            Err(Fault::new(Reason::Status, format!("killed by signal {signal}")))
        }
        (None, None) => Err(Fault::new(Reason::Status, status.to_string())),
    }
}

/// A running program. If dropped before the program exits, its process group is killed and the
/// runtime reaps it.
#[derive(Debug)]
struct Running {
    child: Child,
    output: pipe::Receiver,
    _place: OwnedSemaphorePermit,
}

impl Running {
    /// Starts the program. May block.
    fn start(spec: &Spec, permit: OwnedSemaphorePermit) -> io::Result<Self> {
        let [program, args @ ..] = &spec.args[..] else {
            return Err(io::ErrorKind::InvalidInput.into());
        };
        let (reader, writer) = io::pipe()?;
        let output = pipe::Receiver::from_owned_fd(reader.into())?;
        let environment = ENVIRONMENT.iter().filter_map(|name| Some((name, env::var_os(name)?)));
        // Our copies of the pipe's write end are closed when the `Command` is dropped.
        let child = Command::new(program)
            .args(args)
            .env_clear()
            .envs(environment)
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        Ok(Self { child, output, _place: permit })
    }

    /// Reads the program's output until it exits, then kills what is left of its process group.
    async fn exit(&mut self, trace: &mut Trace) -> io::Result<ExitStatus> {
        let group = self.child.id();
        let mut open = true;
        let status = loop {
            trace.buffer.reserve(CHUNK);
            tokio::select! {
                biased;
                status = self.child.wait() => break status?,
                read = self.output.read_buf(&mut trace.buffer), if open => {
                    open = read? > 0;
                    shorten(trace);
                }
            }
        };
        // From here on the leader's PID may be reused, but the kernel assigns all others first.
        group.into_iter().for_each(kill_group);
        self.drain(trace);
        Ok(status)
    }

    /// Reads what is left in the pipe, at most one pipe's capacity: others may still be writing.
    fn drain(&self, trace: &mut Trace) {
        let mut chunk = [0; CHUNK];
        for _ in 0..PIPE / CHUNK {
            match rustix::io::read(&self.output, &mut chunk) {
                Ok(read @ 1..) => trace.buffer.extend_from_slice(&chunk[..read]),
                Ok(0) | Err(_) => break,
            }
            shorten(trace);
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The ID is `None` once the program has been reaped.
        self.child.id().into_iter().for_each(kill_group);
    }
}

/// Drops all but the last `KEPT` bytes of the output.
fn shorten(trace: &mut Trace) {
    let excess = trace.buffer.len().saturating_sub(KEPT);
    trace.buffer.drain(..excess);
    trace.dropped += excess as u64;
}

/// Kills a process group, unless it has already ended.
fn kill_group(leader: u32) {
    if let Some(leader) = i32::try_from(leader).ok().and_then(Pid::from_raw) {
        kill_process_group(leader, Signal::KILL).unwrap_or(());
    }
}
