//! Numbers the ports of a test's servers. In its own network namespace, all of them are free.

use std::sync::atomic::{AtomicU16, Ordering};

/// Ports that have not been given out before.
///
/// They lie below those the kernel gives to clients. Above, a probe of a closed port could be given
/// that very port for its own end and connect to itself, and a server could not come back to its
/// port because some client has it.
pub fn free_ports<const N: usize>() -> [u16; N] {
    static NEXT: AtomicU16 = AtomicU16::new(20_000);
    std::array::from_fn(|_| NEXT.fetch_add(1, Ordering::Relaxed))
}
