//! Interprets the names in queries.
//!
//! Names are read from right to left: the domain, an optional datacenter (`dc1` or `dc1.dc`), a
//! label for the kind (`service`, `node`, `addr`), and then what is looked up.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use hickory_proto::rr::Name;

use super::{Domain, Zone};

/// What a name in our zone stands for. All strings are in lower case.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Subject {
    /// The zone itself.
    Apex,
    /// The name server of the zone, `ns`.
    NameServer,
    /// A name that has no records of its own, only names below it, such as `service`.
    Above,
    /// A service.
    Service { name: String, tag: Option<String> },
    /// A node.
    Node(String),
    /// An address that is written in the name.
    Address(IpAddr),
    /// Nothing: such a name cannot exist.
    Nothing,
}

/// Where a name belongs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Scope<'a> {
    /// In our zone.
    Zone(&'a Domain, Subject),
    /// In this zone of reverse names: an address, or `None` for the beginning of one.
    Reverse(Name, Option<IpAddr>),
    /// In a zone that is not ours.
    Elsewhere,
}

/// Determines where a name belongs and what it stands for.
pub(super) fn place<'a>(zone: &'a Zone, name: &Name) -> Scope<'a> {
    if let Some(domain) = zone.domain_of(name) {
        let below = name.iter().count() - domain.name().iter().count();
        // None of our names has labels that are not UTF-8.
        let labels: Option<Vec<String>> = name.iter().take(below).map(lower).collect();
        let asked = labels.map_or(Subject::Nothing, |labels| asked(zone, &labels));
        return Scope::Zone(domain, asked);
    }
    reverse(name).unwrap_or(Scope::Elsewhere)
}

fn lower(label: &[u8]) -> Option<String> {
    std::str::from_utf8(label).ok().map(str::to_lowercase)
}

fn asked(zone: &Zone, labels: &[String]) -> Subject {
    match labels {
        [] => return Subject::Apex,
        [only] if only == "ns" => return Subject::NameServer,
        _ => {}
    }
    let is_kind =
        |label: &String| ["service", "node", "addr", "connect", "query"].contains(&label.as_str());
    for at in (0..labels.len()).rev() {
        let (before, after) = (&labels[..at], &labels[at + 1..]);
        if is_kind(&labels[at]) {
            return if ours(zone, after) { of_kind(&labels[at], before) } else { Subject::Nothing };
        }
        // Names in the form of RFC 2782 may omit `service`.
        if labels[at].starts_with('_') {
            return if ours(zone, after) { service(&labels[..=at]) } else { Subject::Nothing };
        }
    }
    if ours(zone, labels) || labels == ["dc"] { Subject::Above } else { Subject::Nothing }
}

/// Whether the labels between kind and domain are missing or name our datacenter.
fn ours(zone: &Zone, suffix: &[String]) -> bool {
    match suffix {
        [] => true,
        [dc] => **dc == *zone.datacenter,
        [dc, word] => **dc == *zone.datacenter && word == "dc",
        _ => false,
    }
}

fn of_kind(kind: &str, before: &[String]) -> Subject {
    match (kind, before) {
        ("service" | "node" | "addr", []) => Subject::Above,
        ("service", _) => service(before),
        ("node", _) => Subject::Node(before.join(".")),
        ("addr", [hex]) => address(hex).map_or(Subject::Nothing, Subject::Address),
        _ => Subject::Nothing,
    }
}

fn service(labels: &[String]) -> Subject {
    if let [name, tag] = labels
        && let (Some(name), Some(tag)) = (name.strip_prefix('_'), tag.strip_prefix('_'))
    {
        // The protocol that RFC 2782 requires is not a tag.
        let tag = (tag != "tcp").then(|| tag.to_owned());
        return Subject::Service { name: name.to_owned(), tag };
    }
    let Some((name, tags)) = labels.split_last() else { return Subject::Nothing };
    let tag = (!tags.is_empty()).then(|| tags.join("."));
    Subject::Service { name: name.clone(), tag }
}

/// Parses an address written as 8 or 32 hexadecimal digits.
fn address(hex: &str) -> Option<IpAddr> {
    if !hex.bytes().all(|b| b.is_ascii_hexdigit()) {
        return None;
    }
    match hex.len() {
        8 => Some(Ipv4Addr::from_bits(u32::from_str_radix(hex, 16).ok()?).into()),
        32 => Some(Ipv6Addr::from_bits(u128::from_str_radix(hex, 16).ok()?).into()),
        _ => None,
    }
}

/// Writes an address as hexadecimal digits.
pub(super) fn hex(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => format!("{:08x}", address.to_bits()),
        IpAddr::V6(address) => format!("{:032x}", address.to_bits()),
    }
}

fn reverse(name: &Name) -> Option<Scope<'static>> {
    let labels: Vec<String> = name.iter().map(lower).collect::<Option<_>>()?;
    let [parts @ .., zone, arpa] = labels.as_slice() else { return None };
    if arpa != "arpa" {
        return None;
    }
    let radix = match zone.as_str() {
        "in-addr" => 10,
        "ip6" => 16,
        _ => return None,
    };
    let digits = parts.iter().rev().map(|part| u8::from_str_radix(part, radix).ok());
    let digits: Vec<u8> = digits.collect::<Option<_>>()?;
    let (length, width) = if radix == 10 { (4, 8) } else { (32, 4) };
    if digits.len() > length || digits.iter().any(|digit| u32::from(*digit) >> width != 0) {
        return None;
    }
    let bits = digits.iter().fold(0, |bits: u128, digit| bits << width | u128::from(*digit));
    let address = match radix {
        // With fewer digits it is only the beginning of an address, which has names below it.
        _ if digits.len() < length => None,
        10 => Some(Ipv4Addr::from_bits(u32::try_from(bits).ok()?).into()),
        _ => Some(Ipv6Addr::from_bits(bits).into()),
    };
    Some(Scope::Reverse(Name::from_labels([zone.as_str(), "arpa"]).ok()?, address))
}
