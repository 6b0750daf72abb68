//! Restrictions on the method and headers of HTTP requests made on behalf of API clients. Pure.
//!
//! Restricting addresses is not enough to protect a service. Many services change something on
//! methods other than GET, and the metadata services of clouds require a header that browsers and
//! health checks do not send, to tell deliberate requests from forged ones. So clients that may
//! only register checks can use neither.

use url::Host;

use super::Policy;
use crate::{Probe, http::Method};

/// Prefixes, in lower case, of the headers that open metadata services: those of Azure and Google
/// (`Metadata`, `Metadata-Flavor`, `X-Google-Metadata-Request`), and of AWS.
const OPENERS: [&str; 3] = ["metadata", "x-google-metadata", "x-aws-ec2-metadata-token"];

/// Host names of metadata services.
const METADATA: [&str; 5] = [
    "metadata",
    "metadata.google.internal",
    "metadata.goog",
    "instance-data",
    "instance-data.ec2.internal",
];

/// Most redirects that are followed for clients on other hosts. This is enough for a missing trailing
/// slash, another host and TLS, but too few to be led astray.
const REDIRECTS: u8 = 3;

/// Restrictions on requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Terms {
    /// The allowed methods; `None` allows all.
    methods: Option<Vec<Method>>,
    /// Most redirects that are followed.
    redirects: u8,
}

/// The parts of a request that are checked, besides the names of its headers.
#[derive(Debug, Clone, Copy)]
pub struct RequestParts<'a> {
    /// The method.
    pub method: &'a Method,
    /// The `Host` header, if it differs from the target.
    pub host: Option<&'a str>,
}

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Improper {
    /// The method is not allowed.
    #[error(
        "checks registered through the API may not use the method {0}; `egress.api.methods` lists \
         the allowed ones"
    )]
    Method(String),
    /// A header opens metadata services.
    #[error(
        "checks registered through the API may not send the header `{0}`: it gives access to cloud \
         metadata services"
    )]
    Header(String),
    /// The `Host` header names a metadata service or a denied address.
    #[error("checks registered through the API may not use the host `{0}`")]
    Host(String),
}

impl Terms {
    /// For clients on other hosts: allows these methods, by default only those that change nothing.
    pub(super) fn new(methods: Option<&[Method]>) -> Self {
        let asking = || ["GET", "HEAD"].iter().filter_map(|name| name.parse().ok()).collect();
        Self { methods: Some(methods.map_or_else(asking, <[_]>::to_vec)), redirects: REDIRECTS }
    }

    /// For clients on this host: allows these methods, by default all.
    pub(super) fn local(methods: Option<&[Method]>) -> Self {
        Self { methods: methods.map(<[_]>::to_vec), redirects: u8::MAX }
    }
}

impl Policy {
    /// Checks whether a request with headers of these names may be sent.
    pub fn validate_request<'a>(
        &self,
        asked: RequestParts<'_>,
        mut headers: impl Iterator<Item = &'a str>,
    ) -> Result<(), Improper> {
        let Some(terms) = &self.requests else { return Ok(()) };
        if terms.methods.as_ref().is_some_and(|allowed| !allowed.contains(asked.method)) {
            return Err(Improper::Method(asked.method.as_str().to_owned()));
        }
        let opens = |name: &&str| {
            let name = name.to_ascii_lowercase();
            OPENERS.iter().any(|opener| name.starts_with(opener))
        };
        if let Some(name) = headers.find(opens) {
            return Err(Improper::Header(name.to_owned()));
        }
        match asked.host {
            Some(host) if self.denies_name(host) => Err(Improper::Host(host.to_owned())),
            Some(_) | None => Ok(()),
        }
    }

    /// Most redirects that a probe may follow.
    pub fn most_redirects(&self) -> u8 {
        self.requests.as_ref().map_or(u8::MAX, |terms| terms.redirects)
    }

    /// Whether a proxy may be asked for a name whose addresses are not known here.
    pub(crate) fn allows_unresolved(&self, name: &str) -> bool {
        let mut layers = std::iter::once(&self.layer).chain(self.further.as_deref());
        layers.all(|layer| layer.only.is_none()) && !self.denies_name(name)
    }

    /// Whether `host`, with or without a port, names a metadata service or is a literal, in any
    /// spelling, of an address that probes may not connect to.
    pub(crate) fn denies_name(&self, host: &str) -> bool {
        let authority = host.parse::<::http::uri::Authority>();
        let name = authority.as_ref().map_or(host, |authority| authority.host());
        match Host::parse(name) {
            Ok(Host::Ipv4(ip)) => self.validate(ip.into()).is_err(),
            Ok(Host::Ipv6(ip)) => self.validate(ip.into()).is_err(),
            Ok(Host::Domain(name)) => METADATA.contains(&name.trim_end_matches('.')),
            Err(_) => false,
        }
    }
}

impl Probe {
    /// Checks whether the policy allows the request itself, regardless of its destination.
    pub fn is_proper(&self, policy: &Policy) -> Result<(), Improper> {
        self.http().map_or(Ok(()), |spec| spec.is_proper(policy))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn policy(api: &Value) -> Policy {
        Policy::for_api(&serde_json::from_value(json!({ "api": api })).unwrap())
    }

    fn validate(policy: &Policy, method: &str, host: Option<&str>, headers: &[&str]) -> String {
        let method = method.parse().unwrap();
        match policy
            .validate_request(RequestParts { method: &method, host }, headers.iter().copied())
        {
            Ok(()) => "may".to_owned(),
            Err(Improper::Method(method)) => format!("method {method}"),
            Err(Improper::Header(name)) => format!("header {name}"),
            Err(Improper::Host(host)) => format!("host {host}"),
        }
    }

    #[test]
    fn who_registers_checks_may_ask_and_no_more() {
        let policy = policy(&json!({}));
        assert_eq!(validate(&policy, "GET", None, &["Accept", "X-Meta"]), "may");
        assert_eq!(validate(&policy, "head", Some("shop.example:8080"), &[]), "may");
        for method in ["POST", "PUT", "DELETE", "OPTIONS", "PURGE"] {
            assert_eq!(validate(&policy, method, None, &[]), format!("method {method}"));
        }
        for header in
            ["Metadata", "metadata-flavor", "X-AWS-EC2-Metadata-Token-TTL-Seconds", "METADATA-x"]
        {
            assert_eq!(validate(&policy, "GET", None, &["A", header]), format!("header {header}"));
        }
    }

    #[test]
    fn who_is_on_this_host_may_use_any_method_unless_they_are_listed() {
        let policy = |api| {
            let config = serde_json::from_value(json!({ "api": api })).unwrap();
            Policy::for_local_api(&config)
        };
        let free = policy(json!({}));
        assert_eq!(validate(&free, "POST", None, &[]), "may");
        assert_eq!(validate(&free, "POST", None, &["Metadata"]), "header Metadata");
        assert_eq!(validate(&free, "PURGE", Some("metadata"), &[]), "host metadata");
        let listed = policy(json!({ "methods": ["GET"] }));
        assert_eq!(validate(&listed, "POST", None, &[]), "method POST");
        assert_eq!(listed.most_redirects(), u8::MAX);
    }

    #[test]
    fn the_host_that_is_asked_for_is_judged_as_an_address_is() {
        let policy = policy(&json!({ "deny": ["10.0.0.0/8"] }));
        for host in [
            "169.254.169.254",
            "169.254.169.254:80",
            "2852039166",
            "0xa9fea9fe",
            "0251.0376.0251.0376",
            "[::ffff:169.254.169.254]:80",
            "10.1.2.3",
            "metadata.google.internal",
            "METADATA.google.internal.",
            "instance-data:80",
        ] {
            assert_eq!(validate(&policy, "GET", Some(host), &[]), format!("host {host}"));
        }
        for host in ["11.0.0.1", "[2001:db8::1]:443", "metadata.shop.example", "shop.example"] {
            assert_eq!(validate(&policy, "GET", Some(host), &[]), "may", "{host}");
        }
    }

    #[test]
    fn the_configuration_says_which_methods_and_its_own_checks_are_free() {
        let policy = policy(&json!({ "methods": ["get", "POST"] }));
        assert_eq!(validate(&policy, "POST", None, &[]), "may");
        assert_eq!(validate(&policy, "HEAD", None, &[]), "method HEAD");
        let own = Policy::new(&super::super::Config::default());
        assert_eq!(validate(&own, "DELETE", Some("169.254.169.254"), &["Metadata"]), "may");
    }
}
