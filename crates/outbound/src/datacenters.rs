//! The name of this data centre, and the daemons that answer for the others.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

use arcstr::ArcStr;
use http::{HeaderName, HeaderValue, Response};
use hyper::body::Incoming;
use schemars::JsonSchema;
use serde::Deserialize;
use tracing::debug;

use rollcall_model::section::{Entry, Flaw};
use rollcall_probe::{http::AuthSpec, tls};
use rollcall_runtime::metrics::outbound::Series;

use crate::{
    Outbound,
    http::{Client, Destination, exchange::Call},
};

/// The default name of the data centre.
pub const DATACENTER: &str = "dc1";

/// Marks a request that another daemon has forwarded. It is not forwarded again.
pub const FORWARDED: HeaderName = HeaderName::from_static("x-rollcall-forwarded");

/// Another data centre. See [Data centres](../consul.md#data-centres).
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Datacenter")]
#[non_exhaustive]
pub struct Config {
    /// The HTTP APIs of daemons or Consul agents there, such as `https://10.2.0.1:8500`. If one does
    /// not answer, the next is asked. Required.
    pub urls: Vec<String>,
    /// TLS settings for `https://` URLs.
    #[serde(default)]
    pub tls: tls::Spec,
    /// File with the token that DNS queries are looked up with there. HTTP requests are forwarded
    /// with their own token only. Default: none.
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    pub dns_token_file: Option<PathBuf>,
}

impl Config {
    /// Its APIs, if the entry is valid.
    pub(crate) fn destinations(&self) -> Result<Vec<Destination>, String> {
        if self.urls.is_empty() {
            return Err("`urls` is empty".into());
        }
        self.dns_authorization()?;
        let destination = |url: &String| {
            // Credentials of ours would be those of every caller.
            if url.contains(['@', '?']) {
                return Err("a URL must have neither credentials nor a query".into());
            }
            Destination::new(url, None, &self.tls)
        };
        self.urls.iter().map(destination).collect()
    }

    /// The `Authorization` of lookups for DNS. Reads the file, so that the token may rotate.
    #[doc(hidden)]
    pub fn dns_authorization(&self) -> Result<Option<HeaderValue>, String> {
        let Some(file) = &self.dns_token_file else { return Ok(None) };
        let auth = AuthSpec { bearer_file: Some(file.clone()), ..AuthSpec::default() };
        let header = auth.header().map_err(|error| error.to_string())?;
        let mut value = HeaderValue::try_from(header).map_err(|error| error.to_string())?;
        value.set_sensitive(true);
        Ok(Some(value))
    }
}

/// Checks the name of a data centre, which is a label in DNS.
pub fn validate_name(name: &str) -> Result<(), String> {
    let is_plain = |b: u8| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    if (1..=63).contains(&name.len()) && name.bytes().all(is_plain) {
        return Ok(());
    }
    Err(format!(
        "{name:?} is not the name of a data centre: use 1 to 63 lower-case letters, digits, `-` \
         and `_`"
    ))
}

/// All data centres that this daemon knows.
#[derive(Debug)]
pub struct Datacenters {
    pub own: ArcStr,
    pub others: BTreeMap<ArcStr, Remote>,
}

impl Default for Datacenters {
    fn default() -> Self {
        Self { own: DATACENTER.into(), others: BTreeMap::new() }
    }
}

impl Datacenters {
    /// An entry for the own data centre is ignored, so that one list can serve all.
    pub fn new(
        own: &str,
        all: &BTreeMap<String, Config>,
        outbound: &Outbound,
    ) -> Result<Self, String> {
        let mut others = BTreeMap::new();
        for (name, config) in all.iter().filter(|(name, _)| *name != own) {
            let clients = config.destinations()?.into_iter().map(|to| Client::new(to, outbound));
            let apis = clients.map(|client| (outbound.of(client.name()), client)).collect();
            let remote = Remote { config: config.clone(), apis, preferred: AtomicUsize::new(0) };
            others.insert(name.into(), remote);
        }
        Ok(Self { own: own.into(), others })
    }

    /// The own name first, as it is the nearest.
    pub fn names(&self) -> Vec<&str> {
        std::iter::once(&self.own).chain(self.others.keys()).map(ArcStr::as_str).collect()
    }
}

/// Another data centre.
#[derive(Debug)]
pub struct Remote {
    pub config: Config,
    apis: Vec<(Series, Client)>,
    /// The one to ask first.
    preferred: AtomicUsize,
}

impl Remote {
    /// The answer of the first API that gives one. A write that may have arrived is not repeated.
    pub async fn ask(&self, mut call: Call) -> Option<Response<Incoming>> {
        call.headers.entry(FORWARDED).or_insert(HeaderValue::from_static("1"));
        let (first, count) = (self.preferred.load(Relaxed), self.apis.len());
        for at in (first..first + count).map(|at| at % count) {
            let (series, client) = &self.apis[at];
            match client.exchange(call.clone()).await {
                Ok(response) => {
                    series.successes.inc();
                    return Some(response);
                }
                Err(failure) => {
                    series.failures.inc();
                    debug!(url = client.name(), error = %failure.error, "Cannot reach data centre");
                    self.preferred.store((at + 1) % count, Relaxed);
                    if failure.is_sent && !call.method.is_safe() {
                        break;
                    }
                }
            }
        }
        None
    }
}

impl Entry for Config {
    type All = BTreeMap<String, Self>;

    fn problems(all: &Self::All) -> Vec<Flaw> {
        let flaw = |(name, config): (&String, &Config)| {
            let unusable = |why| format!("cannot use the data centre `{name}`: {why}");
            let problem =
                validate_name(name).and_then(|()| config.destinations().map_err(unusable)).err()?;
            Some(Flaw::error(name, problem))
        };
        all.iter().filter_map(flaw).collect()
    }
}
