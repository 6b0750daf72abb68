//! What the daemon needs of this host: ports, its data directory, limits and permissions.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket},
    os::fd::OwnedFd,
    path::Path,
};

use rustix::{
    fs::{Access, access, statvfs},
    io::Errno,
};

use super::Finding;
use crate::daemon::config::{
    Settings,
    budget::{Budget, Means},
};

/// Free space in MiB that a small registry needs: its log grows to 128 MiB.
const ROOM: u64 = 256;

/// An open-files limit below this leaves the API few connections, since it gets a quarter.
const FEW_FILES: u64 = 4096;

const DATA: &str = "data directory";

pub(super) fn examine(config: &Settings) -> Vec<Finding> {
    let mut findings = ports(config);
    findings.push(data_dir(&config.data_dir));
    findings.push(open_files(config));
    findings.extend(permissions(config));
    findings
}

/// Opens every listener, all at once, so that two on one port are noticed.
fn ports(config: &Settings) -> Vec<Finding> {
    let listen = &config.listen;
    let tcp = |address| TcpListener::bind(address).map(OwnedFd::from);
    let mut open = Vec::new();
    let mut findings = Vec::new();
    for (subject, address) in [
        ("listen.http", Some(listen.http)),
        ("listen.grpc", Some(listen.grpc)),
        ("listen.dns", listen.dns.address()),
        ("listen.metrics", listen.metrics.address()),
    ] {
        let Some(address) = address else { continue };
        let mut bound = tcp(address).map(|socket| open.push(socket));
        if subject == "listen.dns" && bound.is_ok() {
            bound = UdpSocket::bind(address).map(|socket| open.push(socket.into()));
        }
        // As the daemon does on a host without IPv6.
        if subject == "listen.metrics"
            && address.ip() == Ipv6Addr::UNSPECIFIED
            && bound.as_ref().is_err_and(|it| Errno::from_io_error(it) == Some(Errno::AFNOSUPPORT))
        {
            bound = tcp((Ipv4Addr::UNSPECIFIED, address.port()).into()).map(drop);
        }
        findings.push(match bound {
            Ok(()) => Finding::ok(subject, format!("{address} is free")),
            Err(error) => unusable(subject, address, &error),
        });
    }
    findings
}

fn unusable(setting: &'static str, address: SocketAddr, error: &io::Error) -> Finding {
    let port = address.port();
    let (what, help) = if error.kind() == ErrorKind::AddrInUse {
        let finder = format!("`ss -tulpn sport = :{port}`");
        ("is in use".to_owned(), format!("stop what has it ({finder}), or change `{setting}`"))
    } else if error.kind() == ErrorKind::PermissionDenied {
        let help = "give the daemon CAP_NET_BIND_SERVICE, or choose a port from 1024";
        ("is not allowed for this user".to_owned(), format!("{help} in `{setting}`"))
    } else if error.kind() == ErrorKind::AddrNotAvailable {
        let help = format!("put one that `ip address` lists in `{setting}`");
        ("is not an address of this host".to_owned(), help)
    } else {
        (format!("cannot be opened: {error}"), format!("change `{setting}`"))
    };
    Finding::error(setting, format!("{address} {what}"), help)
}

/// Whether a daemon has locked this data directory.
pub(super) fn is_in_use(path: &Path) -> bool {
    let lock = File::open(path.join("lock"));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(fs::TryLockError::WouldBlock)))
}

/// Looks at the directory, or at the one in which it would be created. Changes nothing.
fn data_dir(path: &Path) -> Finding {
    let shown = path.display();
    let nearest = path.ancestors().find(|it| it.exists()).unwrap_or(Path::new("."));
    if !nearest.is_dir() {
        let text = format!("{} is not a directory", nearest.display());
        return Finding::error(DATA, text, "change `data_dir`");
    }
    if let Err(error) = writable(nearest, path) {
        let help = "give it to the user that the daemon runs as (`chown -R`), or change `data_dir`";
        return Finding::error(DATA, error, help);
    }
    if is_in_use(path) {
        let help = "stop that one, or change `data_dir`; `rollcall reload` applies changes to it";
        return Finding::error(DATA, format!("a running daemon is using {shown}"), help);
    }
    let state = if nearest == path { "is writable" } else { "can be created" };
    let Ok(space) = statvfs(nearest) else { return Finding::ok(DATA, format!("{shown} {state}")) };
    let free = space.f_bavail.saturating_mul(space.f_frsize) >> 20;
    let text = format!("{shown} {state}, with {free} MiB free");
    let help = format!("free at least {ROOM} MiB; on a full disk, all changes are refused");
    match free {
        0 => Finding::error(DATA, text, help),
        1..ROOM => Finding::warning(DATA, text, help),
        ROOM.. => Finding::ok(DATA, text),
    }
}

/// Fails with the first file that the daemon would write and this user may not.
fn writable(nearest: &Path, data_dir: &Path) -> Result<(), String> {
    let registry = data_dir.join("registry");
    let files = fs::read_dir(&registry).into_iter().flatten().flatten().map(|entry| entry.path());
    let own = ["registry", "lock", "results", "streaks"].map(|name| data_dir.join(name));
    let mut all = [nearest.to_owned()].into_iter().chain(own).chain(files).filter(|it| it.exists());
    all.try_for_each(|path| {
        let enter = if path.is_dir() { Access::EXEC_OK } else { Access::empty() };
        access(&path, Access::WRITE_OK | enter)
            .map_err(|error| format!("cannot write to {}: {error}", path.display()))
    })
}

/// What does not fit at all is an error of the configuration already.
fn open_files(config: &Settings) -> Finding {
    let Budget { open_files, hung, .. } =
        Budget::of(&config.registrations, &config.scheduler, &Means::read());
    let text = format!("{open_files} are allowed; probes need {hung} if all targets hang");
    if open_files >= FEW_FILES {
        return Finding::ok("open files", text);
    }
    let help = format!(
        "raise the limit to at least {FEW_FILES} (`LimitNOFILE=` in the unit, `ulimit -Hn`); the \
         API accepts only a quarter as many connections"
    );
    Finding::warning("open files", text, help)
}

/// The first check that cannot run with this user's permissions.
fn permissions(config: &Settings) -> Option<Finding> {
    let mut checks = config.registrations.iter().flat_map(|registration| &registration.checks);
    let mut seen = std::collections::HashSet::new();
    checks.find_map(|check| {
        let probe = &check.definition.probe;
        let obstacle = seen.insert(std::sync::Arc::as_ptr(probe)).then(|| probe.obstacle())??;
        let text = format!("the check `{}` cannot run: {obstacle}", check.definition.id);
        Some(Finding::warning("permissions", text, "until that is changed, it has no status"))
    })
}
