//! The `outbound` section: which of the daemon's own calls go through which HTTP proxy.

use std::{collections::BTreeMap, env, sync::Arc};

use http::{HeaderValue, Uri};
use hyper_util::client::proxy::matcher::Matcher;
use schemars::JsonSchema;
use serde::Deserialize;
use url::Url;

use rollcall_model::{
    error::with_causes,
    section::{Flaw, Section},
};
use rollcall_probe::http::AuthSpec;

use self::exception::Exception;

mod exception;
#[cfg(test)]
mod tests;

/// The names and addresses of this host itself, as entries of `no_proxy`.
const LOOPBACK: &str = "localhost,localhost.,127.0.0.0/8,::1,::ffff:127.0.0.0/104,0.0.0.0,::";

/// How the daemon makes its own calls. See [Behind a proxy](operation.md#behind-a-proxy).
#[derive(Debug, Clone, PartialEq, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Outbound")]
pub struct Config {
    /// The HTTP proxy for them. Probes do not use it. Default: none, whatever the environment says.
    proxy: Option<ProxyConfig>,
}

/// The HTTP proxy for the daemon's own calls: exactly one of `url` and `from_environment`.
#[derive(Debug, Clone, PartialEq, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "OutboundProxy")]
struct ProxyConfig {
    /// The proxy, such as `http://proxy.example:3128`. Default: none.
    url: Option<String>,
    /// Takes the proxies from `HTTPS_PROXY` and `HTTP_PROXY`, and adds `NO_PROXY` to `no_proxy`.
    from_environment: bool,
    /// Credentials for the proxy (`Proxy-Authorization`), from files. Default: those in the
    /// variable's URL, if any.
    auth: Option<AuthSpec>,
    /// Hosts that are called directly: names, each with all names below it, addresses, networks such
    /// as `10.0.0.0/8`, or `*` for all. With a port, as in `a.example:8443` or `[fd00::1]:80`, only
    /// calls to that port are meant. A name is not resolved for this.
    no_proxy: Vec<String>,
    /// Whether calls to `localhost` and loopback addresses go through the proxy too.
    loopback: bool,
    /// Whether calls to etcd go through the proxy too.
    etcd: bool,
}

/// Chooses the proxy for a destination. The default chooses none.
#[derive(Debug, Clone, Default)]
pub struct Proxies(Option<Arc<Rules>>);

#[derive(Debug)]
struct Rules {
    matcher: Matcher,
    /// In its place for the ports that exceptions name, since a matcher knows no ports.
    by_port: BTreeMap<u16, Matcher>,
    auth: Option<AuthSpec>,
    has_etcd: bool,
}

/// The proxy for one destination.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Proxy {
    /// Without credentials.
    pub(super) uri: Uri,
    auth: Option<AuthSpec>,
    /// The credentials in its URL.
    given: Option<HeaderValue>,
}

impl Config {
    /// Checks the settings, and reads the environment if they say so.
    pub fn proxies(&self) -> Result<Proxies, String> {
        self.resolve(&|name| env::var(name).ok())
    }

    fn resolve(&self, env: &dyn Fn(&str) -> Option<String>) -> Result<Proxies, String> {
        let rules = self.proxy.as_ref().map(|proxy| proxy.rules(env)).transpose()?;
        Ok(Proxies(rules.map(Arc::new)))
    }
}

impl Section for Config {
    fn problems(&self) -> Vec<Flaw> {
        let flaw = |why| Flaw::error("proxy", format!("cannot use the proxy: {why}"));
        self.proxies().err().map(flaw).into_iter().collect()
    }
}

impl ProxyConfig {
    fn rules(&self, env: &dyn Fn(&str) -> Option<String>) -> Result<Rules, String> {
        let variable = |name: &str| {
            let both = [name.to_owned(), name.to_ascii_lowercase()];
            both.iter().filter_map(|name| env(name)).find(|value| !value.is_empty())
        };
        let named_by = |name| {
            variable(name).map(|url| checked(name, &url)).transpose().map(Option::unwrap_or_default)
        };
        if let Some(entry) = self.no_proxy.iter().find(|entry| !Exception::of(entry).is_valid()) {
            return Err(format!("`{entry}` in `no_proxy` is no name, address or network"));
        }
        let mut direct = self.no_proxy.clone();
        let (http, https) = match (&self.url, self.from_environment) {
            (Some(url), false) if url.contains('@') => {
                return Err("`url` has no credentials; use `auth`".into());
            }
            (Some(url), false) => checked("`url`", url).map(|url| (url.clone(), url))?,
            (None, true) => {
                direct.extend(variable("NO_PROXY"));
                (named_by("HTTP_PROXY")?, named_by("HTTPS_PROXY")?)
            }
            _ => return Err("it needs exactly one of `url` and `from_environment`".into()),
        };
        if let Some(auth) = &self.auth {
            auth.header().map_err(|error| with_causes(&error))?;
        }
        direct.extend((!self.loopback).then(|| LOOPBACK.to_owned()));
        let entries = direct.iter().flat_map(|list| list.split(','));
        let direct: Vec<_> = entries.map(Exception::of).collect();
        let matcher = |port: Option<u16>| {
            let applying = direct.iter().filter(|it| it.port.is_none() || it.port == port);
            let hosts: Vec<_> = applying.map(Exception::spelt).collect();
            Matcher::builder().http(&http).https(&https).no(hosts.join(",")).build()
        };
        let ports = direct.iter().filter_map(|it| it.port);
        let by_port = ports.map(|port| (port, matcher(Some(port)))).collect();
        Ok(Rules { matcher: matcher(None), by_port, auth: self.auth.clone(), has_etcd: self.etcd })
    }
}

/// The URL of a proxy in its normal form. The matcher would ignore a bad one, and call directly.
fn checked(name: &str, text: &str) -> Result<String, String> {
    let scheme = if text.contains("://") { "" } else { "http://" };
    let url = Url::parse(&format!("{scheme}{text}")).ok().filter(|url| {
        let is_bare = url.path() == "/" && url.query().is_none() && url.fragment().is_none();
        url.scheme() == "http" && is_bare && url.as_str().parse::<Uri>().is_ok()
    });
    url.map(String::from).ok_or_else(|| {
        format!("{name} must be like `http://proxy.example:3128`; SOCKS and TLS are not supported")
    })
}

impl Proxies {
    /// Those for calls to etcd.
    pub(super) fn for_etcd(&self) -> Self {
        Self(self.0.clone().filter(|rules| rules.has_etcd))
    }

    pub(super) fn choose(&self, destination: &Uri) -> Option<Proxy> {
        let rules = self.0.as_ref()?;
        let usual = if destination.scheme_str() == Some("https") { 443 } else { 80 };
        let matcher = rules.by_port.get(&destination.port_u16().unwrap_or(usual));
        let chosen = matcher.unwrap_or(&rules.matcher).intercept(destination)?;
        let (uri, given) = (chosen.uri().clone(), chosen.basic_auth().cloned());
        Some(Proxy { uri, auth: rules.auth.clone(), given })
    }
}

impl Proxy {
    /// As messages name it.
    pub(super) fn name(&self) -> String {
        let (host, port) = (self.uri.host().unwrap_or_default(), self.uri.port_u16().unwrap_or(80));
        format!("the proxy {host}:{port}")
    }

    /// The value of `Proxy-Authorization`. Reads the file each time, so that it may rotate.
    pub(super) fn credentials(&self) -> Result<Option<HeaderValue>, String> {
        let Some(auth) = &self.auth else { return Ok(self.given.clone()) };
        let value = auth.header().map_err(|error| with_causes(&error))?;
        let mut value = HeaderValue::try_from(value).map_err(|error| error.to_string())?;
        value.set_sensitive(true);
        Ok(Some(value))
    }

    /// Says that no connection was made through it, and why.
    pub(super) fn failure(&self, why: &str) -> String {
        format!("cannot connect through {}: {why}", self.name())
    }
}
