//! Where an instance listens: a host as it was registered, and a port.

use std::{
    fmt,
    hash::{Hash, Hasher},
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    str::FromStr,
};

use arcstr::ArcStr;

/// Where an instance listens.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Endpoint {
    /// The host.
    pub host: Host,
    /// The port, 1 to 65535; 0 in a URL whose protocol has none.
    pub port: u16,
}

/// A host as it was registered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Host {
    /// An address literal.
    Ip(IpAddr),
    /// A name, resolved for every connection; an internationalised one in its ASCII form.
    Name(ArcStr),
}

/// Hashes an address as one number, since each probe looks its host up several times.
impl Hash for Host {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Self::Ip(IpAddr::V4(ip)) => state.write_u32(ip.to_bits()),
            Self::Ip(IpAddr::V6(ip)) => state.write_u128(ip.to_bits()),
            Self::Name(name) => name.hash(state),
        }
    }
}

/// A host that cannot be probed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The text is empty.
    #[error("the host is empty")]
    Empty,
    /// The text is in brackets but is not an IPv6 address.
    #[error("`{0}` is not an IPv6 address in brackets, such as [2001:db8::1]")]
    Bracket(String),
    /// The text contains a colon but is not an IPv6 address.
    #[error(
        "`{0}` is not an IPv6 address; specify a port separately; zones such as %eth0 are not \
         supported"
    )]
    Colon(String),
    /// The text ends like an IPv4 address but is not one. Resolvers read such text as an address in
    /// unexpected ways: `2852039166` is 169.254.169.254.
    #[error("`{0}` is neither a name nor an IPv4 address with four decimal numbers")]
    Number(String),
    /// The name is too long.
    #[error("the name is {0} bytes long; DNS allows 253, and 63 between two dots")]
    TooLong(usize),
    /// The name has a label that DNS does not allow.
    #[error("`{0}` is not a DNS name: use letters, digits, hyphens and underscores between dots")]
    Name(String),
}

impl Endpoint {
    /// The endpoint at `port` on `host`.
    pub fn new(host: Host, port: u16) -> Self {
        Self { host, port }
    }

    /// Whether both are the same endpoint. Names are compared without regard to case.
    pub(super) fn is_at(&self, other: &Self) -> bool {
        self.host.is(&other.host) && self.port == other.port
    }
}

impl Host {
    /// A host exactly as written, even if it cannot be probed. For display only.
    pub fn as_written(text: &str) -> Self {
        text.parse().ok().filter(|_| text.is_ascii()).unwrap_or_else(|| Self::Name(text.into()))
    }

    /// Whether both are the same host. Names are compared without regard to case.
    pub(super) fn is(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Name(one), Self::Name(other)) => one.eq_ignore_ascii_case(other),
            (one, other) => one == other,
        }
    }
}

/// `host:port`, with an IPv6 address in brackets.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// As in a URL, with an IPv6 address in brackets.
impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(IpAddr::V4(ip)) => ip.fmt(f),
            Self::Ip(IpAddr::V6(ip)) => write!(f, "[{ip}]"),
            Self::Name(name) => f.write_str(name),
        }
    }
}

impl FromStr for Host {
    type Err = HostError;

    fn from_str(text: &str) -> Result<Self, HostError> {
        if text.is_empty() {
            return Err(HostError::Empty);
        }
        if let Some(rest) = text.strip_prefix('[') {
            let inner = rest.strip_suffix(']').and_then(|ip| ip.parse::<Ipv6Addr>().ok());
            return inner
                .map(|ip| Self::Ip(ip.into()))
                .ok_or_else(|| HostError::Bracket(shorten(text)));
        }
        if text.contains(':') {
            let ip = text.parse::<Ipv6Addr>().map_err(|_| HostError::Colon(shorten(text)))?;
            return Ok(Self::Ip(ip.into()));
        }
        if !text.is_ascii() {
            return match url::Host::parse(text) {
                Ok(url::Host::Domain(name)) => {
                    validate_name(&name).map(|()| Self::Name(name.into()))
                }
                Ok(_) | Err(_) => Err(HostError::Name(shorten(text))),
            };
        }
        match text.parse::<Ipv4Addr>() {
            Ok(ip) => Ok(Self::Ip(ip.into())),
            Err(_) => validate_name(text).map(|()| Self::Name(text.into())),
        }
    }
}

fn validate_name(text: &str) -> Result<(), HostError> {
    let name = text.strip_suffix('.').unwrap_or(text);
    if name.len() > 253 || name.split('.').any(|label| label.len() > 63) {
        return Err(HostError::TooLong(name.len()));
    }
    let is_label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    if !name.split('.').all(is_label) {
        return Err(HostError::Name(shorten(text)));
    }
    let last = name.rsplit('.').next().unwrap_or(name);
    let is_number = last.bytes().all(|b| b.is_ascii_digit())
        || last
            .strip_prefix("0x")
            .or_else(|| last.strip_prefix("0X"))
            .is_some_and(|hex| hex.bytes().all(|b| b.is_ascii_hexdigit()));
    if is_number {
        return Err(HostError::Number(shorten(text)));
    }
    Ok(())
}

/// Truncates invalid input for an error message. A character outside ASCII may look like a valid one, so it is marked.
fn shorten(text: &str) -> String {
    super::fault::printable(text.replace(|it: char| !it.is_ascii(), "?").as_bytes(), 64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, expected: &str) {
        let shown = match text.parse::<Host>() {
            Ok(Host::Ip(ip)) => format!("ip {ip}"),
            Ok(Host::Name(name)) => format!("name {name}"),
            Err(error) => format!("{error:?}"),
        };
        assert_eq!(shown, expected);
    }

    #[test]
    fn a_host_is_an_address_or_a_name() {
        check("10.0.0.1", "ip 10.0.0.1");
        check("::1", "ip ::1");
        check("[2001:db8::1]", "ip 2001:db8::1");
        check("db-1.shop.svc.cluster.local.", "name db-1.shop.svc.cluster.local.");
        check("B\u{fc}cher.example", "name xn--bcher-kva.example");
        assert_eq!(Host::as_written("b\u{fc}cher.example").to_string(), "b\u{fc}cher.example");
        check("shop_db", "name shop_db");
        check("1and1.example", "name 1and1.example");
    }

    #[test]
    fn the_case_of_a_name_makes_no_other_place_of_it() {
        let at = |host: &str, port| Endpoint::new(host.parse().unwrap(), port);
        assert!(at("Shop.Example", 80).is_at(&at("shop.example", 80)));
        assert!(!at("shop.example", 81).is_at(&at("shop.example", 80)));
        assert!(!at("shop.example", 80).is_at(&at("127.0.0.1", 80)));
        assert!(at("::1", 80).is_at(&at("::1", 80)));
        assert_eq!(at("Shop.Example", 80).to_string(), "Shop.Example:80", "as it was registered");
    }

    #[test]
    fn a_host_that_could_be_misread_is_refused() {
        check("", "Empty");
        check("[10.0.0.1]", "Bracket(\"[10.0.0.1]\")");
        check("fe80::1%eth0", "Colon(\"fe80::1%eth0\")");
        check("10.0.0.1:80", "Colon(\"10.0.0.1:80\")");
        check("2852039166", "Number(\"2852039166\")");
        check("0xa9fea9fe", "Number(\"0xa9fea9fe\")");
        check("169.254.43518", "Number(\"169.254.43518\")");
        check("256.1.1.1", "Number(\"256.1.1.1\")");
        check("\u{ff11}0.0.0.1", "Name(\"?0.0.0.1\")");
        check("\u{fc} b", "Name(\"? b\")");
        check("a..b", "Name(\"a..b\")");
        check("a b\u{1b}", "Name(\"a b?\")");
        check("user@host", "Name(\"user@host\")");
        check(&"x".repeat(64), "TooLong(64)");
    }

    #[test]
    fn an_endpoint_is_shown_as_in_a_url() {
        let endpoint = Endpoint::new("::1".parse().unwrap(), 80);
        assert_eq!(endpoint.to_string(), "[::1]:80");
    }
}
