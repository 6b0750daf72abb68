//! The options for a proxy, which the sections `http` and `oauth2` have alike.

use std::collections::BTreeMap;

use super::{
    Unusable,
    file::{self, given},
    http::request,
    invalid, lack, refused,
    value::Secret,
};
use crate::http::Proxy;

/// The variables that `proxy_from_environment` is about.
const VARIABLES: [&str; 4] = ["HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"];

/// The options as they are written.
pub(super) struct Options<'a> {
    pub(super) url: Option<&'a Secret>,
    pub(super) connect_header: &'a BTreeMap<String, Vec<Secret>>,
    pub(super) from_environment: bool,
    pub(super) no_proxy: Option<&'a String>,
    /// Whether only the proxy resolves names.
    pub(super) resolves: bool,
}

/// Whether the environment names a proxy. If not, `proxy_from_environment` asks for nothing.
pub(super) fn is_in_environment() -> bool {
    VARIABLES.iter().any(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty()))
}

/// Whether a module asks for the environment's proxy, for its target or for its token server.
pub(super) fn follows_environment(module: &file::Module) -> bool {
    let client = if module.prober == file::Type::Websocket {
        module.websocket.as_ref().map(|websocket| &websocket.http_config)
    } else {
        module.http.as_ref().filter(|_| module.prober == file::Type::Http)
    };
    client.is_some_and(|client| {
        client.proxy_from_environment
            || client.oauth2.as_ref().is_some_and(|oauth2| oauth2.proxy_from_environment)
    })
}

impl Options<'_> {
    /// The proxy, if there is one.
    pub(super) fn prepare(&self) -> Result<Option<Proxy>, Unusable> {
        lack(&[
            ("proxy_from_environment", self.from_environment && is_in_environment()),
            ("no_proxy", given(self.no_proxy).is_some()),
        ])?;
        let Some(url) = given(self.url.map(|url| &url.0)) else {
            if self.connect_header.is_empty() || self.from_environment {
                return Ok(None);
            }
            return Err(refused("proxy_connect_header", "it needs `proxy_url`"));
        };
        let lines = self.connect_header.iter().flat_map(|(name, values)| {
            values.iter().map(move |value| (name.clone(), value.0.clone()))
        });
        let headers = request::headers("proxy_connect_header", lines.collect())?;
        let proxy = Proxy::at(url, headers, self.resolves);
        proxy.map(Some).map_err(|problem| invalid("proxy_url", problem))
    }
}
