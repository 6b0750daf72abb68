//! The programs that send probes: how they are started, and what they cost.

use std::{
    fs,
    io::Write as _,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
};

use super::{
    Failure, Plan,
    common::{figure, gauge::cpu},
    support::{
        daemon::{Launcher, Log},
        process::Process,
    },
    target::Target,
};

/// Number of loopback addresses to probe, enough not to run out of ports.
pub(crate) const ADDRESSES: u8 = 50;

/// A program and the way it probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arm {
    TonicFresh,
    H2Fresh,
    BareKept,
    RustlsFull,
    RustlsResumed,
    GrpcFresh,
    GrpcKept,
    HttpsFull,
    HttpsResumed,
    HttpKept,
}

impl Arm {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::TonicFresh => "tonic, fresh channel",
            Self::H2Fresh => "h2 library, fresh",
            Self::BareKept => "bare exchange, kept",
            Self::RustlsFull => "rustls, full",
            Self::RustlsResumed => "rustls, resumed",
            Self::GrpcFresh => "rollcall gRPC, fresh",
            Self::GrpcKept => "rollcall gRPC, kept",
            Self::HttpsFull => "rollcall HTTPS, full",
            Self::HttpsResumed => "rollcall HTTPS, resumed",
            Self::HttpKept => "rollcall HTTP, kept",
        }
    }

    /// The check that rollcall is configured with.
    fn check(self, authority: &Path) -> Option<String> {
        let https = |resume| {
            let tls = format!("{{ ca_file: {}, resume: {resume} }}", authority.display());
            format!("http: {{ path: /health, https: true, tls: {tls} }}")
        };
        match self {
            Self::TonicFresh
            | Self::H2Fresh
            | Self::BareKept
            | Self::RustlsFull
            | Self::RustlsResumed => None,
            Self::GrpcFresh => Some("grpc: {}".to_owned()),
            Self::GrpcKept => Some("grpc: { keep_alive: true }".to_owned()),
            Self::HttpsFull => Some(https(false)),
            Self::HttpsResumed => Some(https(true)),
            Self::HttpKept => Some("http: { path: /health, keep_alive: true }".to_owned()),
        }
    }

    fn is_kept(self) -> bool {
        matches!(self, Self::GrpcKept | Self::HttpKept | Self::BareKept)
    }

    /// CPU time of the whole process, in microseconds per probe.
    pub(crate) fn measure(
        self,
        target: &Target,
        rate: u32,
        folder: &Path,
        plan: Plan,
    ) -> Result<f64, Failure> {
        let mut running = self.start(target.port, rate, folder)?;
        thread::sleep(plan.warm_up);
        let pid = running.pid();
        let (cpu, counted) = (cpu(pid)?, target.counted());
        thread::sleep(plan.window);
        let (cpu, counted) = (self::cpu(pid)?.saturating_sub(cpu), target.counted() - counted);
        running.check_running()?;
        if counted.malformed > 0 {
            let bad = counted.malformed;
            return Err(format!("{}: {bad} requests were not as asked for", self.name()).into());
        }
        let probes = figure(counted.requests);
        if probes < f64::from(rate) * plan.window.as_secs_f64() * 0.9 {
            return Err(format!("{}: only {probes} in {:?}", self.name(), plan.window).into());
        }
        let (connections, resumed) = (figure(counted.connections), figure(counted.resumed));
        if self.is_kept() != (connections < probes / 100.0) {
            return Err(format!("{}: {connections} connections for {probes}", self.name()).into());
        }
        // Every third probe of rollcall has the certificate presented again.
        let least = if matches!(self, Self::HttpsResumed) { 0.55 } else { 0.98 };
        if matches!(self, Self::HttpsResumed | Self::RustlsResumed) != (resumed > probes * least) {
            return Err(format!("{}: {resumed} resumed of {probes}", self.name()).into());
        }
        Ok(cpu.as_secs_f64() * 1e6 / probes)
    }

    fn start(self, port: u16, rate: u32, folder: &Path) -> Result<Process, Failure> {
        let drive = |kind| -> Result<Process, Failure> {
            let mut command = pinned();
            command.arg(std::env::current_exe()?);
            command.args(["--drive", kind, "--port", &port.to_string()]);
            command.args(["--rate", &rate.to_string()]).current_dir(folder);
            Ok(Process::spawn(self.name(), &mut command)?)
        };
        match self {
            Self::TonicFresh => drive("tonic"),
            Self::H2Fresh => drive("h2"),
            Self::BareKept => drive("bare"),
            Self::RustlsFull => drive("tls-full"),
            Self::RustlsResumed => drive("tls-resumed"),
            Self::GrpcFresh
            | Self::GrpcKept
            | Self::HttpsFull
            | Self::HttpsResumed
            | Self::HttpKept => {
                let check = self.check(&folder.join("ca.pem")).unwrap_or_default();
                let config = write_config(folder, &check, port, rate)?;
                let launcher =
                    Launcher::through(pinned()).config(&config).data_dir(&folder.join("data"));
                Ok(launcher.args(["--log-filter", "warn"]).log(Log::Inherited).spawn()?)
            }
        }
    }
}

/// Runs its arguments on the CPU that the responder does not use.
fn pinned() -> Command {
    let mut command = Command::new("taskset");
    command.args(["-c", "0"]).stdin(Stdio::null()).stdout(Stdio::null());
    command
}

fn write_config(folder: &Path, check: &str, port: u16, rate: u32) -> Result<PathBuf, Failure> {
    // This arm must not benefit from the state that the previous one saved.
    if let Err(error) = fs::remove_dir_all(folder.join("data"))
        && error.kind() != std::io::ErrorKind::NotFound
    {
        return Err(error.into());
    }
    let path = folder.join("rollcall.yml");
    let mut file = std::io::BufWriter::new(fs::File::create(&path)?);
    writeln!(file, "listen: {{ http: \"127.0.0.1:0\", grpc: \"127.0.0.1:0\" }}")?;
    writeln!(file, "scheduler: {{ max_in_flight_per_host: 10000, max_tripwires: 0 }}")?;
    writeln!(file, "services:\n  - name: bench\n    checks:")?;
    writeln!(file, "      - {{ {check}, interval: 1s, timeout: 900ms }}")?;
    writeln!(file, "    instances:")?;
    for n in 0..rate {
        writeln!(file, "      - {{ id: i{n}, address: {}, port: {port} }}", address(n))?;
    }
    file.flush()?;
    Ok(path)
}

pub(crate) fn address(n: u32) -> Ipv4Addr {
    let last = u8::try_from(n % u32::from(ADDRESSES)).unwrap_or(0) + 1;
    Ipv4Addr::new(127, 0, 0, last)
}
