//! An entry of `no_proxy` or `NO_PROXY`, in the notation of Go's `httpproxy`.
//!
//! Unlike in Go, `.a.example` and `*.a.example` also mean `a.example` itself.

use std::net::IpAddr;

use ipnet::IpNet;
use url::Host;

/// Destinations that are called directly.
#[derive(Debug)]
pub(super) struct Exception {
    /// A name in ASCII, an address without brackets, a network or `*`, if it is valid.
    host: String,
    /// The only port that it is about.
    pub(super) port: Option<u16>,
}

impl Exception {
    pub(super) fn of(entry: &str) -> Self {
        let entry = entry.trim();
        let (host, port) = split_port(entry).unwrap_or((entry, None));
        let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let host = bare.or_else(|| host.strip_prefix("*.")).unwrap_or(host);
        let encoded = (!host.is_ascii()).then(|| Host::parse(host.trim_start_matches('.')));
        let encoded = encoded.and_then(Result::ok);
        Self { host: encoded.map_or_else(|| host.to_owned(), |it| it.to_string()), port }
    }

    /// Whether it can match any host.
    pub(super) fn is_valid(&self) -> bool {
        let is_name = self.host.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
        self.host == "*" || (is_name && !self.host.is_empty()) || self.network().is_some()
    }

    /// Its hosts as the matcher takes them, whose `*` is for names only, and for which an IPv4
    /// address differs from its form in IPv6.
    pub(super) fn spelt(&self) -> String {
        let host = &self.host;
        match self.network() {
            Some(IpNet::V4(net)) => {
                format!("{net},{}/{}", net.addr().to_ipv6_mapped(), 96 + net.prefix_len())
            }
            Some(IpNet::V6(net)) => {
                match net.addr().to_ipv4_mapped().zip(net.prefix_len().checked_sub(96)) {
                    Some((address, length)) => format!("{net},{address}/{length}"),
                    None => net.to_string(),
                }
            }
            None if host == "*" => "*,0.0.0.0/0,::/0".to_owned(),
            None => host.clone(),
        }
    }

    fn network(&self) -> Option<IpNet> {
        self.host.parse().ok().or_else(|| self.host.parse::<IpAddr>().ok().map(IpNet::from))
    }
}

/// The parts of `host:port` or `[address]:port`. An empty port stands for all.
fn split_port(entry: &str) -> Option<(&str, Option<u16>)> {
    let (host, port) = entry.rsplit_once(':')?;
    if host.contains(':') && !host.ends_with(']') {
        return None;
    }
    Some((host, if port.is_empty() { None } else { Some(port.parse().ok()?) }))
}
