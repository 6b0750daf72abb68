//! The checks of external nodes: those in a catalog that no agent runs, and that consul-esm would.

use std::time::Duration;

use super::{CheckDefinition, Invalid, Time, check::set, decode_json};

/// The metadata of a node, with the value `true`, whose checks are to be run by somebody else.
pub const EXTERNAL_NODE: &str = "external-node";

/// The metadata of an external node, with the value `true`, that is to be pinged.
pub const EXTERNAL_PROBE: &str = "external-probe";

/// The id of the check that shows the result of that.
pub const NODE_CHECK: &str = "externalNodeHealth";

/// The interval of a definition without one, as in consul-esm.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(30);

/// Reads the `Definition` of a check in a catalog, as JSON. Returns `None` unless it asks for a probe
/// over the network: commands are never run, and TTLs and aliases are an agent's business.
pub fn definition(json: &[u8]) -> Result<Option<CheckDefinition>, Invalid> {
    let given: CheckDefinition = match json {
        b"" | b"null" => return Ok(None),
        json => decode_json(json).map_err(|error| Invalid::new("", error.to_string(), ""))?,
    };
    let addresses = [&given.http, &given.tcp, &given.udp, &given.grpc, &given.h2ping];
    if addresses.iter().all(|address| address.is_none()) {
        return Ok(None);
    }
    Ok(Some(CheckDefinition {
        interval: Some(Time(set(given.interval).unwrap_or(DEFAULT_INTERVAL))),
        // A catalog leaves out what is false.
        h2ping_use_tls: given.h2ping.as_ref().map(|_| given.h2ping_use_tls == Some(true)),
        ttl: None,
        args: Vec::new(),
        docker_container_id: None,
        os_service: None,
        alias_node: None,
        alias_service: None,
        ..given
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Kind;

    #[test]
    fn only_probes_over_the_network_are_taken() {
        let kind = |json: &str| definition(json.as_bytes()).unwrap().map(|check| check.kind());
        for json in ["", "null", "{}", r#"{"ScriptArgs":["true"]}"#, r#"{"TTL":"1s"}"#] {
            assert_eq!(kind(json), None, "{json}");
        }
        assert_eq!(kind(r#"{"TCP":"db:1","TTL":"1s"}"#), Some(Some(Kind::Tcp)));
        assert_eq!(kind(r#"{"H2PING":"db:1","ScriptArgs":["true"]}"#), Some(Some(Kind::H2ping)));
        assert!(definition(br#"{"HTTP":1}"#).is_err());
    }

    #[test]
    fn the_interval_has_a_default() {
        let interval = |json: &[u8]| definition(json).unwrap().unwrap().interval.unwrap().0;
        assert_eq!(interval(br#"{"TCP":"db:1","Interval":"0s"}"#), DEFAULT_INTERVAL);
        assert_eq!(interval(br#"{"TCP":"db:1","Interval":"2s"}"#), Duration::from_secs(2));
    }
}
