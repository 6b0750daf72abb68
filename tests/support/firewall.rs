//! Drops packets to targets with iptables, which needs root.

use std::process::Command;

use super::Failure;

/// A chain of rules. It is removed when dropped; one that a killed run has left behind is removed
/// by the next.
#[derive(Debug)]
pub(crate) struct Firewall {
    chain: &'static str,
    scope: &'static str,
}

impl Firewall {
    /// Creates a chain that sees the packets to the network `scope`, and no others. Returns `None`
    /// without iptables or without permission to use it.
    pub(crate) fn create(chain: &'static str, scope: &'static str) -> Option<Self> {
        let firewall = Self { chain, scope };
        firewall.remove();
        iptables(&["-N", chain]).ok()?;
        iptables(&["-I", "OUTPUT", "-d", scope, "-j", chain]).ok()?;
        Some(firewall)
    }

    /// Drops all packets to an address or network from now on.
    pub(crate) fn block(&self, network: &str) -> Result<(), Failure> {
        iptables(&["-A", self.chain, "-d", network, "-j", "DROP"])
    }

    /// Lets them through again.
    pub(crate) fn unblock(&self, network: &str) -> Result<(), Failure> {
        iptables(&["-D", self.chain, "-d", network, "-j", "DROP"])
    }

    /// Each step may find nothing to remove.
    fn remove(&self) {
        drop(iptables(&["-D", "OUTPUT", "-d", self.scope, "-j", self.chain]));
        drop(iptables(&["-F", self.chain]));
        drop(iptables(&["-X", self.chain]));
    }
}

impl Drop for Firewall {
    fn drop(&mut self) {
        self.remove();
    }
}

fn iptables(arguments: &[&str]) -> Result<(), Failure> {
    let output = Command::new("iptables").arg("-w").args(arguments).output()?;
    if output.status.success() {
        return Ok(());
    }
    Err(String::from_utf8_lossy(&output.stderr).into_owned().into())
}
