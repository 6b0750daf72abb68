//! The configuration of the daemon.

use std::{fmt::Write as _, net::Ipv4Addr, time::Duration};

pub(crate) const TARGETS_OF_A_SERVICE: usize = 100;

/// The timeout of every check.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The service that check `n` belongs to.
pub(crate) fn service(n: usize) -> String {
    format!("service-{:04}", n / TARGETS_OF_A_SERVICE)
}

/// Configures one HTTP check for each address.
pub(crate) fn checks(
    addresses: impl Iterator<Item = Ipv4Addr>,
    port: u16,
    interval: Duration,
) -> String {
    let mut text = "guard: { enabled: false }\nservices:\n".to_owned();
    let (interval, timeout) = (interval.as_millis(), TIMEOUT.as_millis());
    for (n, address) in addresses.enumerate() {
        let name = service(n);
        if n % TARGETS_OF_A_SERVICE == 0 {
            let check = format!(
                "{{ id: main, http: {{}}, interval: {interval}ms, timeout: {timeout}ms, \
                 tripwire: false }}"
            );
            writeln!(text, "- name: {name}\n  checks: [{check}]\n  instances:").unwrap_or_default();
        }
        writeln!(text, "  - {{ id: {name}-{n}, address: {address}, port: {port} }}")
            .unwrap_or_default();
    }
    text
}
