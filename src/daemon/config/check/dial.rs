//! Rejects settings of `dial` that contradict each other or have no effect.

use rollcall_probe::{
    ProbeType,
    dial::{Addresses, Family, Require, Spec},
};

use super::head;
use crate::daemon::config::{diagnostic::Problem, read::Reader, tree::Node};

/// Validates a check's own `dial` settings for its protocol. Settings inherited from defaults are
/// not rejected, even if the protocol cannot use them.
pub(super) fn validate(
    reader: &mut Reader<'_>,
    node: &Node,
    dial: Option<&Spec>,
    protocol: ProbeType,
) -> Option<()> {
    let (Some(dial), Some(written)) = (dial, node.get("dial")) else { return Some(()) };
    let Err((rule, label)) = judge(dial, protocol) else { return Some(()) };
    let location = reader.place(&head(written));
    reader.report(Problem::error(rule).at(location, label));
    None
}

fn judge(dial: &Spec, protocol: ProbeType) -> Result<(), (&'static str, &'static str)> {
    if !protocol.uses_network() {
        return Err((
            "`dial` only applies to checks that use the network",
            "this check runs a program",
        ));
    }
    if dial.require != Require::default() && dial.addresses != Addresses::Each {
        let label = "only one address is probed";
        return Err(("`require` needs `addresses: each`", label));
    }
    let family = dial.family;
    if let Some(source) = dial.source_address
        && (source.is_ipv4() && family == Family::Ipv6
            || source.is_ipv6() && family == Family::Ipv4)
    {
        let rule = "`source_address` and `family` contradict each other";
        return Err((rule, "no address matches both"));
    }
    if dial.resolver.is_some_and(|resolver| resolver.port() == 0) {
        return Err(("`resolver` needs a port, such as 53", "has port 0"));
    }
    Ok(())
}
