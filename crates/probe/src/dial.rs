//! How a check finds and reaches its target: which addresses of a name it uses, which resolver it
//! asks, and which source address it connects from.
//!
//! These settings are common to all probe types that use the network. Nearly all checks leave them
//! at their defaults, and then carry no `Spec` at all.

use std::{
    collections::HashSet,
    fmt,
    net::{IpAddr, SocketAddr},
    num::NonZeroU16,
};

use schemars::{JsonSchema, json_schema};
use serde::{
    Deserialize, Deserializer,
    de::{Error, Visitor},
};

use rollcall_model::inline_schema;

/// Maximum number of addresses of a name to race.
const MAX_TRIED: usize = 16;

/// Maximum number of addresses of a name to probe together. Each takes a socket.
pub(super) const MAX_ASKED: usize = 256;

/// How the target's address is found and reached. For a target given as an IP address, only
/// `source_address` has an effect.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Dial")]
pub struct Spec {
    /// Which addresses of a name are used, and which is tried first: `any` (all, the resolver's first
    /// one first), `ipv4` or `ipv6` (only these), `prefer_ipv4` or `prefer_ipv6` (one of these first).
    /// Default: `any`.
    pub family: Family,
    /// With `first`, at most 16 addresses are raced, and the first one that accepts the connection
    /// is probed: every 250 ms the next one is tried too, IPv6 and IPv4 in turn. With `each`, all addresses are probed at the same time, within the
    /// check's timeout. An address that probes may not connect to counts as a failure. The result
    /// is `inconclusive` if the name has more than 256 addresses, or if `resolver` fails to answer
    /// for one address family. Connections are not kept between probes with `each`. Default:
    /// `first`.
    pub addresses: Addresses,
    /// With `addresses: each`, how many addresses must succeed: `all`, `any`, or a number from 1 to
    /// 256. Default: `all`.
    pub require: Require,
    /// The local IP address to connect from, such as `10.0.0.5`. Only target addresses of the same
    /// family are used. If this host does not have the address, results are `inconclusive`.
    /// Default: chosen by the routing table.
    pub source_address: Option<IpAddr>,
    /// The DNS server to use instead of the system's resolver, such as `10.0.0.53:53`. Names are
    /// looked up exactly as written, without search domains and `/etc/hosts`. Default: the system's
    /// resolver.
    pub resolver: Option<SocketAddr>,
}

/// Which addresses of a name are used, and in which order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Family {
    /// All, in the resolver's order.
    #[default]
    Any,
    /// IPv4 only.
    Ipv4,
    /// IPv6 only.
    Ipv6,
    /// All, IPv4 first.
    PreferIpv4,
    /// All, IPv6 first.
    PreferIpv6,
}

/// How many addresses of a name are probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Addresses {
    /// The first that accepts the connection.
    #[default]
    First,
    /// All of them.
    Each,
}

/// How many addresses must succeed if each is probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Require {
    /// All of them.
    #[default]
    All,
    /// At least one.
    Any,
    /// At least this many.
    Some(NonZeroU16),
}

impl Family {
    fn has(self, ip: IpAddr) -> bool {
        match self {
            Self::Any | Self::PreferIpv4 | Self::PreferIpv6 => true,
            Self::Ipv4 => ip.is_ipv4(),
            Self::Ipv6 => ip.is_ipv6(),
        }
    }

    /// The sort key of an address: preferred ones sort first.
    fn rank(self, ip: IpAddr) -> bool {
        match self {
            Self::Any | Self::Ipv4 | Self::Ipv6 => false,
            Self::PreferIpv4 => ip.is_ipv6(),
            Self::PreferIpv6 => ip.is_ipv4(),
        }
    }
}

impl Spec {
    /// The address family to ask the resolver for. A family that cannot be reached from the source
    /// address is not looked up, so it does not matter if it cannot be resolved.
    pub(super) fn usable(&self) -> Family {
        match (self.family, self.source_address) {
            (family @ (Family::Ipv4 | Family::Ipv6), _) | (family, None) => family,
            (_, Some(IpAddr::V4(_))) => Family::Ipv4,
            (_, Some(IpAddr::V6(_))) => Family::Ipv6,
        }
    }

    /// Filters and sorts the addresses found for a name, without duplicates; at most 16 if only one
    /// of them is to be probed.
    pub(super) fn arrange(&self, mut found: Vec<IpAddr>) -> Vec<IpAddr> {
        let reachable = |ip: &IpAddr| {
            self.family.has(*ip)
                && self.source_address.is_none_or(|source| source.is_ipv4() == ip.is_ipv4())
        };
        found.retain(reachable);
        found.sort_by_key(|ip| self.family.rank(*ip));
        let mut seen = HashSet::new();
        found.retain(|ip| seen.insert(*ip));
        if self.addresses == Addresses::First {
            // So that a family that is broken as a whole costs one attempt (RFC 8305, 4).
            let leads = found.first().is_some_and(IpAddr::is_ipv4);
            let (first, second) = found.into_iter().partition(|ip| ip.is_ipv4() == leads);
            found = alternate(first, second);
            found.truncate(MAX_TRIED);
        }
        found
    }
}

impl Require {
    /// How many out of `addresses` must succeed; may be more than there are.
    pub(super) fn of(self, addresses: usize) -> usize {
        match self {
            Self::All => addresses,
            Self::Any => 1,
            Self::Some(least) => least.get().into(),
        }
    }
}

/// The addresses of two lists in turn.
pub(super) fn alternate(first: Vec<IpAddr>, second: Vec<IpAddr>) -> Vec<IpAddr> {
    let mut all = Vec::with_capacity(first.len() + second.len());
    let (mut first, mut second) = (first.into_iter(), second.into_iter());
    loop {
        match (first.next(), second.next()) {
            (None, None) => return all,
            (a, b) => all.extend(a.into_iter().chain(b)),
        }
    }
}

/// The name of the address's family.
pub(super) fn family_of(ip: IpAddr) -> &'static str {
    if ip.is_ipv4() { "IPv4" } else { "IPv6" }
}

/// `all`, `any`, or a number.
struct Quantity;

impl Visitor<'_> for Quantity {
    type Value = Require;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("`all`, `any`, or a number from 1 to 256")
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Require, E> {
        let least = u16::try_from(value).ok().and_then(NonZeroU16::new);
        least
            .filter(|least| usize::from(least.get()) <= MAX_ASKED)
            .map(Require::Some)
            .ok_or_else(|| E::custom("expected `all`, `any`, or a number from 1 to 256"))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Require, E> {
        self.visit_u64(u64::try_from(value).unwrap_or(0))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Require, E> {
        match text {
            "all" => Ok(Require::All),
            "any" => Ok(Require::Any),
            _ => Err(E::custom("expected `all`, `any`, or a number from 1 to 256")),
        }
    }
}

impl<'de> Deserialize<'de> for Require {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Quantity)
    }
}

inline_schema!(Require, "Require", |_| {
    json_schema!({
        "anyOf": [
            { "enum": ["all", "any"] },
            { "type": "integer", "minimum": 1, "maximum": 256 },
        ]
    })
});

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::spec;

    #[track_caller]
    fn check(dial: Value, expected: &[&str]) {
        let found = ["2001:db8::1", "10.0.0.1", "2001:db8::2", "10.0.0.1", "10.0.0.2"];
        let found = found.iter().map(|ip| ip.parse().unwrap()).collect();
        let arranged = spec::<Spec>(dial).arrange(found);
        let shown: Vec<_> = arranged.iter().map(ToString::to_string).collect();
        assert_eq!(shown, expected);
    }

    #[test]
    fn the_addresses_of_a_name_are_used_in_the_order_asked_for() {
        check(json!({}), &["2001:db8::1", "10.0.0.1", "2001:db8::2", "10.0.0.2"]);
        check(json!({ "family": "ipv4" }), &["10.0.0.1", "10.0.0.2"]);
        check(json!({ "family": "ipv6" }), &["2001:db8::1", "2001:db8::2"]);
        let v4_first = ["10.0.0.1", "2001:db8::1", "10.0.0.2", "2001:db8::2"];
        check(json!({ "family": "prefer_ipv4" }), &v4_first);
        let v6_first = ["2001:db8::1", "10.0.0.1", "2001:db8::2", "10.0.0.2"];
        check(json!({ "family": "prefer_ipv6" }), &v6_first);
        check(json!({ "source_address": "10.0.0.9" }), &["10.0.0.1", "10.0.0.2"]);
        check(json!({ "source_address": "::1", "family": "ipv4" }), &[]);
    }

    #[test]
    fn a_family_that_comes_late_is_not_cut_off() {
        let many =
            (0..1000_u32).map(|n| IpAddr::from((0x2001_u128 << 112 | u128::from(n)).to_be_bytes()));
        let found: Vec<_> = many.chain(["10.0.0.1".parse().unwrap()]).collect();
        let raced = Spec::default().arrange(found.clone());
        assert_eq!((raced.len(), raced[1]), (MAX_TRIED, found[1000]));
        let each: Spec = spec(json!({ "addresses": "each" }));
        assert_eq!(each.arrange(found.clone()), found, "all of them");
        let v4: Spec = spec(json!({ "family": "ipv4" }));
        assert_eq!(v4.arrange(found), ["10.0.0.1".parse::<IpAddr>().unwrap()]);
    }

    #[test]
    fn how_many_must_be_well_is_a_word_or_a_number() {
        let read = |value: Value| serde_json::from_value::<Require>(value).map(|r| r.of(3));
        assert_eq!(read(json!("all")).unwrap(), 3);
        assert_eq!(read(json!("any")).unwrap(), 1);
        assert_eq!(read(json!(2)).unwrap(), 2);
        assert_eq!(read(json!(256)).unwrap(), 256);
        for bad in [json!(0), json!(257), json!(-1), json!("most"), json!(1.5), json!(null)] {
            assert!(read(bad.clone()).is_err(), "{bad}");
        }
    }
}
