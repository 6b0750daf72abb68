//! Notifies systemd for `Type=notify` and `WatchdogSec=`, if it started the daemon.

use std::{
    env,
    ffi::OsStr,
    io,
    os::unix::net::{SocketAddr, UnixDatagram},
};

use sd_notify::NotifyState;
use tokio::time::interval;
use tokio_util::sync::CancellationToken;
use tracing::{debug, error};

use rollcall_scheduler::Pulse;

/// Reports that the daemon is ready.
pub(super) fn ready() {
    tell(&NotifyState::Ready);
}

/// Reports that the daemon is stopping.
pub(super) fn stopping() {
    tell(&NotifyState::Stopping);
}

/// Sends keep-alives twice as often as systemd requires, as long as the prober threads are alive,
/// until `stop`. Does nothing if the watchdog is not enabled.
pub(super) async fn watchdog(pulse: Pulse, stop: CancellationToken) {
    let Some(period) = sd_notify::watchdog_enabled() else {
        return stop.cancelled().await;
    };
    let mut ticks = interval(period / 2);
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            _ = ticks.tick() => {
                if pulse.is_felt() {
                    tell(&NotifyState::Watchdog);
                } else {
                    error!("A prober thread hangs; waiting for systemd to restart the daemon");
                }
            }
        }
    }
}

fn tell(state: &NotifyState<'_>) {
    let Some(socket) = env::var_os("NOTIFY_SOCKET") else { return };
    let message = format!("{state}\n");
    let send = |to| UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &to);
    if let Err(error) = address(&socket).and_then(send) {
        debug!(%error, "Cannot notify systemd");
    }
}

/// A path or, after `@`, a name in the abstract namespace, which `sd_notify::notify` does not know.
fn address(socket: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt as _;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}
