//! Where probes may go: a pure decision about an address, made before every connection.
//!
//! Whoever can define checks could use the daemon to reach what only its host may reach, above all
//! the service that hands out a cloud's credentials. The policy therefore judges addresses, never
//! names or spellings: the addresses that a name resolves to, or that a redirect leads to, are
//! treated like literals. An address that stands for another one (an IPv6 address that embeds an
//! IPv4 address, or `0.0.0.0`, which the kernel treats as loopback) is allowed only if both are.

mod request;

use std::{
    fmt, iter,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    str::FromStr,
};

use rollcall_model::try_from_string;

use super::http::Method;
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
pub use request::{Improper, RequestParts};

/// Where probes may connect to. Addresses that nobody probes on purpose are denied by default:
/// link-local addresses, the metadata services of clouds, `0.0.0.0/8` and `::`, multicast,
/// broadcast and reserved addresses. Everything else is allowed, including loopback and private
/// networks. For an IPv6 address that embeds an IPv4 address, both must be allowed.
#[derive(Debug, Clone, PartialEq, Eq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Exceptions to the addresses denied by default: networks such as `169.254.7.0/24`, or single
    /// addresses. An exception must lie within one of the denied ranges: `169.254.0.0/16` allows
    /// link-local addresses but not the metadata service, which must be listed as
    /// `169.254.169.254/32`, and `0.0.0.0/0` allows nothing.
    pub allow: Vec<Cidr>,
    /// Networks and addresses that probes may not connect to, even if `allow` lists them. To deny
    /// loopback, list `127.0.0.0/8` and `::1/128`.
    pub deny: Vec<Cidr>,
    /// The only networks and addresses that probes may connect to; an empty list allows none.
    /// Addresses denied by default also need an entry in `allow`. Default: everything that is not
    /// denied.
    pub only: Option<Vec<Cidr>>,
    /// Further restrictions for checks registered through the API.
    pub api: ApiConfig,
}

/// Restrictions for checks registered through the API, in addition to those of `egress`.
/// Registering a check that names a denied IP address is refused (403). Regardless of these
/// settings, such checks may not send headers that open the metadata services of clouds
/// (`Metadata…`, `X-Google-Metadata…`, `X-aws-ec2-metadata-token…`) and may not name a metadata
/// service or a denied address in the `Host` header. They follow at most ten redirects, as in Consul,
/// or three if `listen.http` is not a loopback address.
#[derive(Debug, Clone, PartialEq, Eq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "EgressApi")]
pub struct ApiConfig {
    /// Which of the exceptions in `egress.allow` also apply to these checks. Entries not covered by
    /// `egress.allow` have no effect. Default: all of them.
    pub allow: Option<Vec<Cidr>>,
    /// Networks and addresses that these checks may not connect to, in addition to `egress.deny`.
    pub deny: Vec<Cidr>,
    /// The only networks and addresses that these checks may connect to, as far as `egress` allows
    /// them. Default: everything that `egress` allows.
    pub only: Option<Vec<Cidr>>,
    /// The HTTP methods that these checks may use. Methods other than GET and HEAD may change
    /// something on the target. Default: all methods while `listen.http` is a loopback address,
    /// since whoever can use the API then can send such requests anyway; otherwise `[GET, HEAD]`.
    pub methods: Option<Vec<Method>>,
}

/// Who defined a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Origin {
    /// The author of the daemon's configuration.
    #[default]
    Configuration,
    /// A client of the API.
    Api,
}

/// Decides whether probes may connect to an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    layer: Layer,
    /// A second layer that must also allow the connection.
    further: Option<Box<Layer>>,
    /// Indexed by the first octet of an IPv4 address: whether any list could deny it. Most cannot
    /// be denied, and this check is part of every probe.
    suspects: [bool; 256],
    /// Restrictions on HTTP requests; `None` if there are none.
    requests: Option<Box<request::Terms>>,
}

/// The lists from one section of the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Layer {
    section: &'static str,
    allow: Vec<Cidr>,
    deny: Vec<Cidr>,
    only: Option<Vec<Cidr>>,
    standing: &'static [Range],
}

/// A network in CIDR notation, or a single address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize, schemars::JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String", inline)]
pub struct Cidr(IpNet);

/// The text is not a [`Cidr`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CidrError {
    /// The part before the slash is not an IP address.
    #[error("`{0}` is not a network: use for example 10.0.0.0/8, fd00::/8 or 10.0.0.1")]
    Address(String),
    /// The part after the slash is not a valid prefix length.
    #[error("the number after the slash must be from 0 to {0}")]
    Prefix(u8),
    /// The address has bits set beyond the prefix.
    #[error("bits are set beyond the prefix; use {0}, or the address without a slash")]
    HostBits(Cidr),
}

/// A range of addresses denied by default.
#[derive(Debug, PartialEq, Eq)]
struct Range {
    what: &'static str,
    cidr: Cidr,
}

/// The rule that denies an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// An entry of `deny`.
    Configured(Cidr),
    /// No entry of `only` contains it.
    Outside,
    /// One of [`STANDING`].
    Standing(&'static Range),
}

/// Why a probe may not connect to an address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct Denied {
    address: IpAddr,
    judged: IpAddr,
    rule: Rule,
    section: &'static str,
}

const fn v4(what: &'static str, octets: [u8; 4], prefix: u8) -> Range {
    let [a, b, c, d] = octets;
    Range { what, cidr: Cidr(IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(a, b, c, d), prefix))) }
}

const fn v6(what: &'static str, bits: u128, prefix: u8) -> Range {
    Range { what, cidr: Cidr(IpNet::V6(Ipv6Net::new_assert(Ipv6Addr::from_bits(bits), prefix))) }
}

/// The ranges denied by default. Narrow ranges come first, so that errors name the closest match.
const STANDING: &[Range] = &[
    // AWS, Google, Azure, OpenStack and most others; then containers and pods on AWS.
    v4("cloud metadata", [169, 254, 169, 254], 32),
    v4("cloud credentials", [169, 254, 170, 2], 32),
    v4("cloud credentials", [169, 254, 170, 23], 32),
    v6("cloud metadata", 0xfd00_0ec2_0000_0000_0000_0000_0000_0254, 128),
    v6("cloud credentials", 0xfd00_0ec2_0000_0000_0000_0000_0000_0023, 128),
    // Google.
    v6("cloud metadata", 0xfd20_00ce_0000_0000_0000_0000_0000_0254, 128),
    // Alibaba, Azure, Oracle.
    v4("cloud metadata", [100, 100, 100, 200], 32),
    v4("cloud metadata", [168, 63, 129, 16], 32),
    v4("cloud metadata", [192, 0, 0, 192], 32),
    v4("link-local", [169, 254, 0, 0], 16),
    v6("link-local", 0xfe80 << 112, 10),
    v4("this network", [0, 0, 0, 0], 8),
    v6("unspecified", 0, 128),
    v4("broadcast", [255, 255, 255, 255], 32),
    v4("multicast", [224, 0, 0, 0], 4),
    v6("multicast", 0xff << 120, 8),
    v4("reserved", [240, 0, 0, 0], 4),
];

impl Policy {
    /// The policy for checks from the configuration, including the ranges denied by default.
    pub fn new(config: &Config) -> Self {
        let Config { allow, deny, only, api: _ } = config.clone();
        let layer = Layer { section: "egress", allow, deny, only, standing: STANDING };
        Self::of(layer, None, None)
    }

    /// The policy for checks registered through the API; never allows more than [`Policy::new`].
    pub fn for_api(config: &Config) -> Self {
        let ApiConfig { allow, deny, only, methods } = config.api.clone();
        let allow = allow.unwrap_or_else(|| config.allow.clone());
        let layer = Layer { section: "egress.api", allow, deny, only, standing: STANDING };
        let requests = Box::new(request::Terms::new(methods.as_deref()));
        Self::of(Self::new(config).layer, Some(Box::new(layer)), Some(requests))
    }

    /// Like [`Policy::for_api`], for an API that only programs on this host can use. They can send
    /// requests with any method themselves, and follow any redirect, so all are allowed unless the
    /// configuration lists the methods.
    pub fn for_local_api(config: &Config) -> Self {
        let requests = Box::new(request::Terms::local(config.api.methods.as_deref()));
        Self { requests: Some(requests), ..Self::for_api(config) }
    }

    fn of(
        layer: Layer,
        further: Option<Box<Layer>>,
        requests: Option<Box<request::Terms>>,
    ) -> Self {
        let mut suspects = [false; 256];
        // `0.0.0.0` stands for loopback, so it always needs a full check.
        suspects[0] = true;
        for layer in iter::once(&layer).chain(further.as_deref()) {
            layer.suspect(&mut suspects);
        }
        Self { layer, further, suspects, requests }
    }

    /// A policy that allows every address.
    pub fn unrestricted() -> Self {
        Self::of(Layer { standing: &[], ..Self::default().layer }, None, None)
    }

    /// Checks whether a probe may connect to `address`.
    pub fn validate(&self, address: IpAddr) -> Result<(), Denied> {
        if let IpAddr::V4(ip) = address
            && !self.suspects[usize::from(ip.octets()[0])]
        {
            return Ok(());
        }
        for layer in iter::once(&self.layer).chain(self.further.as_deref()) {
            for judged in iter::once(address).chain(stands_for(address)) {
                if let Some(rule) = layer.judge(judged) {
                    return Err(Denied { address, judged, rule, section: layer.section });
                }
            }
        }
        Ok(())
    }
}

impl Layer {
    /// Marks the first octets of all IPv4 addresses that this layer may deny.
    fn suspect(&self, suspects: &mut [bool; 256]) {
        if self.only.is_some() {
            *suspects = [true; 256];
        }
        for cidr in self.deny.iter().chain(self.standing.iter().map(|range| &range.cidr)) {
            let IpNet::V4(network) = cidr.0 else { continue };
            let first = usize::from(network.addr().octets()[0]);
            let width = 1 << 8_u8.saturating_sub(network.prefix_len());
            suspects[first..first + width].fill(true);
        }
    }

    /// The rule that denies `ip` itself, regardless of addresses it stands for.
    fn judge(&self, ip: IpAddr) -> Option<Rule> {
        let excepted =
            |range: &Range| self.allow.iter().any(|a| range.cidr.covers(a) && a.contains(ip));
        let configured = self.deny.iter().find(|cidr| cidr.contains(ip)).copied();
        let standing = || self.standing.iter().find(|r| r.cidr.contains(ip) && !excepted(r));
        // IPv4-mapped addresses count as IPv4, here as in the lists.
        let within = |only: &Vec<Cidr>| only.iter().any(|cidr| cidr.contains(ip.to_canonical()));
        configured
            .map(Rule::Configured)
            .or_else(|| standing().map(Rule::Standing))
            .or_else(|| (!self.only.as_ref().is_none_or(within)).then_some(Rule::Outside))
    }
}

impl Default for Policy {
    fn default() -> Self {
        Self::new(&Config::default())
    }
}

impl Cidr {
    /// Whether the network contains `ip`. IPv4 and IPv6 never match each other.
    fn contains(&self, ip: IpAddr) -> bool {
        self.0.contains(&ip)
    }

    fn covers(&self, other: &Self) -> bool {
        self.0.contains(&other.0)
    }

    /// Whether an entry in `allow` has any effect: all of the network must be denied by default.
    pub fn is_exception(&self) -> bool {
        STANDING.iter().any(|range| range.cidr.covers(self))
    }

    /// The network of this prefix length that contains `ip`. IPv4-mapped addresses become IPv4.
    fn of(ip: IpAddr, prefix: u8) -> Self {
        /// Number of bits before the IPv4 address in `::ffff:0:0/96`.
        const MAPPED: u8 = 96;
        if let (IpAddr::V6(ip), MAPPED..) = (ip, prefix)
            && let Some(mapped) = ip.to_ipv4_mapped()
        {
            return Self::of(mapped.into(), prefix - MAPPED);
        }
        Self(IpNet::new_assert(ip, prefix).trunc())
    }
}

fn width(ip: IpAddr) -> u8 {
    match ip {
        IpAddr::V4(_) => 32,
        IpAddr::V6(_) => 128,
    }
}

/// Other addresses that a connection to `ip` may end up at.
fn stands_for(ip: IpAddr) -> impl Iterator<Item = IpAddr> {
    let (carried, host) = match ip {
        IpAddr::V4(ip) => ([None; 4], loopback_of(ip)),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => ([None; 4], Some(Ipv6Addr::LOCALHOST.into())),
        IpAddr::V6(ip) => (carried_by(ip), None),
    };
    let carried = carried.into_iter().flatten();
    carried.flat_map(|ip| [Some(ip.into()), loopback_of(ip)]).flatten().chain(host)
}

/// On Linux, connecting to `0.0.0.0` connects to loopback.
fn loopback_of(ip: Ipv4Addr) -> Option<IpAddr> {
    ip.is_unspecified().then_some(Ipv4Addr::LOCALHOST.into())
}

/// The IPv4 addresses embedded in an IPv6 address.
fn carried_by(ip: Ipv6Addr) -> [Option<Ipv4Addr>; 4] {
    let v4 =
        |high: u16, low: u16| Some(Ipv4Addr::from_bits(u32::from(high) << 16 | u32::from(low)));
    match ip.segments() {
        // Loopback, which does not embed 0.0.0.1.
        [0, 0, 0, 0, 0, 0, 0, 1] => [None; 4],
        // Mapped and compatible (RFC 4291, 2.5.5), translated (RFC 2765), NAT64 (RFC 6052), 6to4
        // (RFC 3056).
        [0, 0, 0, 0, 0, 0xffff | 0, high, low]
        | [0, 0, 0, 0, 0xffff, 0, high, low]
        | [0x64, 0xff9b, 0, 0, 0, 0, high, low]
        | [0x2002, high, low, ..] => [v4(high, low), None, None, None],
        [0x64, 0xff9b, 1, ..] => translated_here(ip.octets()),
        // Teredo (RFC 4380): the server, and the client with all bits inverted.
        [0x2001, 0, a, b, _, _, c, d] => [v4(a, b), v4(!c, !d), None, None],
        _ => [None; 4],
    }
}

/// The IPv4 addresses that an address in `64:ff9b:1::/48` may embed (RFC 8215). The operator of the
/// translator chooses the prefix length, which determines their position (RFC 6052, 2.2).
fn translated_here(octets: [u8; 16]) -> [Option<Ipv4Addr>; 4] {
    let at = |places: [usize; 4]| Ipv4Addr::from(places.map(|place| octets[place]));
    // Zeros are no address here: they are padding after a shorter prefix, or part of a longer one.
    let is_rest = |ip: &Ipv4Addr| ip.is_unspecified() && octets[6..12] != [0; 6];
    let longest = Some(at([12, 13, 14, 15])).filter(|ip| !is_rest(ip));
    let shorter = |places| Some(at(places)).filter(|ip| ip.octets()[0] != 0);
    [longest, shorter([9, 10, 11, 12]), shorter([7, 9, 10, 11]), shorter([6, 7, 9, 10])]
}

impl FromStr for Cidr {
    type Err = CidrError;

    fn from_str(text: &str) -> Result<Self, CidrError> {
        let (address, prefix) =
            text.split_once('/').map_or((text, None), |(address, prefix)| (address, Some(prefix)));
        let ip: IpAddr =
            address.parse().map_err(|_| CidrError::Address(text.chars().take(64).collect()))?;
        let prefix = match prefix {
            None => width(ip),
            Some(digits) if digits.bytes().all(|byte| byte.is_ascii_digit()) => digits
                .parse()
                .ok()
                .filter(|prefix| *prefix <= width(ip))
                .ok_or(CidrError::Prefix(width(ip)))?,
            Some(_) => return Err(CidrError::Prefix(width(ip))),
        };
        let (cidr, exact) = (Self::of(ip, prefix), Self::of(ip, width(ip)));
        if cidr.0.addr() == exact.0.addr() { Ok(cidr) } else { Err(CidrError::HostBits(cidr)) }
    }
}

try_from_string!(Cidr);

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl Denied {
    /// How to change the configuration if probing the address is intended.
    pub fn remedy(&self) -> String {
        let whole = Cidr::of(self.judged, width(self.judged));
        let section = self.section;
        match self.rule {
            Rule::Configured(cidr) => {
                format!("if this is intended, change {cidr} in `{section}.deny`")
            }
            Rule::Outside => format!("if this is intended, add {whole} to `{section}.only`"),
            Rule::Standing(_) => format!("if this is intended, add {whole} to `{section}.allow`"),
        }
    }
}

/// Names the address and the rule that denies it.
impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "probes may not connect to `{}`", self.address)?;
        if self.judged != self.address {
            write!(f, ", which maps to `{}`", self.judged)?;
        }
        match self.rule {
            Rule::Configured(cidr) => write!(f, ": `{}.deny` contains {cidr}", self.section),
            Rule::Outside => write!(f, ": not in `{}.only`", self.section),
            Rule::Standing(Range { what, cidr }) => write!(f, ": {what} ({cidr})"),
        }
    }
}

#[cfg(test)]
mod tests;
