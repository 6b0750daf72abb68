//! The settings that say how to reach an etcd cluster.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_probe::tls;

use crate::http::Destination;

/// How to reach an etcd cluster.
#[derive(Debug, Clone, PartialEq, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "EtcdConnection")]
pub struct Config {
    /// The client URLs of its members, such as `https://etcd-1:2379`. A plain `host:port` is
    /// `https://` if `tls` has a setting, else `http://`. Required.
    pub endpoints: Vec<String>,
    /// TLS settings for `https://` endpoints.
    #[serde(default)]
    pub tls: tls::Spec,
    /// The user to log in as. Requires `password_file`. Default: none.
    pub username: Option<String>,
    /// File with the user's password; read for each login. Default: none.
    #[schemars(with = "Option<String>")]
    pub password_file: Option<PathBuf>,
}

/// A user of etcd.
#[derive(Debug, Clone)]
pub(super) struct Login {
    pub(super) name: String,
    password_file: PathBuf,
}

impl Config {
    /// Checks the URLs and reads the files once.
    pub fn check(&self) -> Result<(), String> {
        self.destinations()?;
        self.login().map(drop)
    }

    /// The `host:port` of each member.
    pub fn addresses(&self) -> Vec<String> {
        self.destinations().unwrap_or_default().iter().map(Destination::address).collect()
    }

    pub(super) fn destinations(&self) -> Result<Vec<Destination>, String> {
        if self.endpoints.is_empty() {
            return Err("`endpoints` needs at least one URL".into());
        }
        self.endpoints.iter().map(|endpoint| self.destination(endpoint)).collect()
    }

    fn destination(&self, endpoint: &str) -> Result<Destination, String> {
        if endpoint.contains('@') {
            return Err("an endpoint has no credentials; use `username` and `password_file`".into());
        }
        let has_tls = self.tls != tls::Spec::default();
        let scheme = match (endpoint.contains("://"), has_tls) {
            (true, _) => "",
            (false, true) => "https://",
            (false, false) => "http://",
        };
        let invalid = |problem: &str| format!("invalid endpoint `{endpoint}`: {problem}");
        let to = Destination::new(&format!("{scheme}{endpoint}"), None, &self.tls)
            .map_err(|problem| invalid(&problem))?;
        if to.url().path() != "/" || to.url().query().is_some() {
            return Err(invalid("expected nothing after the port"));
        }
        if has_tls && to.url().scheme() == "http" {
            return Err(invalid("`tls` is set, but `http://` is not encrypted"));
        }
        Ok(to)
    }

    pub(super) fn login(&self) -> Result<Option<Login>, String> {
        match (self.username.clone(), self.password_file.clone()) {
            (Some(name), Some(password_file)) => {
                let login = Login { name, password_file };
                login.password()?;
                Ok(Some(login))
            }
            (None, None) => Ok(None),
            _ => Err("`username` and `password_file` need each other".into()),
        }
    }
}

impl Login {
    pub(super) fn password(&self) -> Result<String, String> {
        let text = std::fs::read_to_string(&self.password_file)
            .map_err(|error| format!("cannot read {}: {error}", self.password_file.display()))?;
        Ok(text.trim_end_matches(['\r', '\n']).to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(endpoint: &str, has_tls: bool) -> Config {
        let tls = tls::Spec { insecure_skip_verify: has_tls, ..tls::Spec::default() };
        Config { endpoints: vec![endpoint.to_owned()], tls, ..Config::default() }
    }

    #[test]
    fn an_endpoint_without_a_scheme_is_encrypted_if_tls_is_set() {
        for (has_tls, url) in [(false, "http://etcd:2379/"), (true, "https://etcd:2379/")] {
            let all = config("etcd:2379", has_tls).destinations().unwrap();
            assert_eq!(all[0].url().as_str(), url);
        }
    }

    #[test]
    fn what_cannot_work_is_refused() {
        let alone = Config { username: Some("me".into()), ..config("etcd:2379", false) };
        for (config, message) in [
            (Config::default(), "at least one"),
            (config("unix://etcd", false), "begins with"),
            (config("http://etcd:2379/v3", false), "nothing after the port"),
            (config("http://etcd:2379", true), "not encrypted"),
            (config("http://me:secret@etcd:2379", false), "no credentials"),
            (alone, "need each other"),
        ] {
            let problem = config.check().unwrap_err();
            assert!(problem.contains(message) && !problem.contains("secret"), "{problem}");
        }
    }
}
