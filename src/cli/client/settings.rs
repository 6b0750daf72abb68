//! Where the daemon is and how to prove who we are: from options, or from the variables that
//! Consul's tools read.

use std::{ffi::OsString, fmt, fs, path::PathBuf, str::FromStr, sync::Arc};

use anyhow::{Context as _, anyhow, bail};
use http::{HeaderValue, uri::Authority};
use rustls::{ClientConfig, crypto::ring, pki_types::ServerName};

use rollcall_net::{pem, roots};

const DEFAULT_ADDRESS: &str = "127.0.0.1:8500";

/// Puts these options after a command's own in its help.
const HEADING: &str = "Reaching the daemon";

/// Looks up a variable of the environment.
pub(super) type Environment<'a> = &'a dyn Fn(&str) -> Option<OsString>;

/// The environment of this process, in which an empty variable counts as not set.
pub(super) fn environment(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}

// Clap does not read Consul's variables: one that is invalid would then stop commands that do not
// talk to a daemon.
#[derive(Debug, Clone, Default, clap::Args)]
#[group(skip)]
#[expect(clippy::doc_markdown, reason = "these comments are help texts")]
pub(super) struct Options {
    // The line break keeps clap's note on the variable in one piece.
    #[arg(
        help = "Address and port of the daemon's HTTP API, after https:// for TLS; by default \
                $CONSUL_HTTP_ADDR, else\n127.0.0.1:8500",
        id = "http_addr",
        long = "http-addr",
        value_name = "ADDR:PORT",
        env = "ROLLCALL_HTTP_ADDR",
        help_heading = HEADING
    )]
    pub(super) address: Option<Address>,
    /// File with the token for the daemon [default: $CONSUL_HTTP_TOKEN_FILE, or the token in
    /// $CONSUL_HTTP_TOKEN].
    #[arg(id = "daemon_token_file", long = "token-file", value_name = "FILE", help_heading = HEADING)]
    token_file: Option<PathBuf>,
    /// PEM file with the authorities of the daemon's certificate [default: $CONSUL_CACERT, or the
    /// system's].
    #[arg(id = "daemon_ca_file", long = "ca-file", value_name = "FILE", help_heading = HEADING)]
    ca_file: Option<PathBuf>,
    /// PEM file with the certificate to present to the daemon [default: $CONSUL_CLIENT_CERT].
    #[arg(id = "daemon_client_cert", long = "client-cert", value_name = "FILE", help_heading = HEADING)]
    client_cert: Option<PathBuf>,
    /// PEM file with the key of that certificate [default: $CONSUL_CLIENT_KEY].
    #[arg(id = "daemon_client_key", long = "client-key", value_name = "FILE", help_heading = HEADING)]
    client_key: Option<PathBuf>,
    /// The name to expect in the daemon's certificate [default: $CONSUL_TLS_SERVER_NAME, or the
    /// host of the address].
    #[arg(id = "daemon_server_name", long = "tls-server-name", value_name = "NAME", help_heading = HEADING)]
    server_name: Option<String>,
}

/// The address of a daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Address {
    /// `host:port`.
    pub(super) authority: Authority,
    /// Whether its scheme asks for TLS, if it has one.
    tls: Option<bool>,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls == Some(true) { "https://" } else { "" };
        write!(f, "{scheme}{}", self.authority)
    }
}

impl FromStr for Address {
    type Err = &'static str;

    /// Accepts what Consul's tools accept: with or without a scheme and a trailing slash.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected ADDR:PORT, for example 127.0.0.1:8500";
        let (tls, text) = match text.split_once("://") {
            Some(("http", rest)) => (Some(false), rest),
            Some(("https", rest)) => (Some(true), rest),
            Some(_) => return Err("the scheme must be http:// or https://"),
            None => (None, text),
        };
        let text = text.strip_suffix('/').unwrap_or(text);
        let mut authority: Authority = text.parse().map_err(|_| "expected ADDR:PORT")?;
        if let Some(tls) = tls.filter(|_| authority.host() == text) {
            let port = if tls { 443 } else { 80 };
            authority = format!("{text}:{port}").parse().map_err(|_| EXPECTED)?;
        }
        match authority.port_u16() {
            Some(1..) if !authority.host().is_empty() && !text.contains('@') => {
                Ok(Self { authority, tls })
            }
            Some(_) | None => Err(EXPECTED),
        }
    }
}

/// All that a request needs. Its files are read for each, so that a command that runs for long
/// follows their rotation.
#[derive(Debug)]
pub(super) struct Settings {
    pub(super) address: Address,
    pub(super) token: Option<HeaderValue>,
    pub(super) tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
}

impl Options {
    pub(super) fn credential_options(&self) -> Vec<&'static str> {
        let all = [
            ("--token-file", self.token_file.is_some()),
            ("--ca-file", self.ca_file.is_some()),
            ("--client-cert", self.client_cert.is_some()),
            ("--client-key", self.client_key.is_some()),
            ("--tls-server-name", self.server_name.is_some()),
        ];
        all.into_iter().filter(|(_, is_given)| *is_given).map(|(option, _)| option).collect()
    }

    pub(super) fn settings(&self, env: Environment<'_>) -> anyhow::Result<Settings> {
        let address = self.address(env)?;
        let tls = (address.tls == Some(true))
            .then(|| anyhow::Ok((self.tls(env)?, self.server_name(&address, env)?)));
        Ok(Settings { token: self.token(env)?, tls: tls.transpose()?, address })
    }

    pub(super) fn address(&self, env: Environment<'_>) -> anyhow::Result<Address> {
        let mut address = if let Some(address) = &self.address {
            address.clone()
        } else {
            let text = env("CONSUL_HTTP_ADDR").unwrap_or_else(|| DEFAULT_ADDRESS.into());
            let parsed = text.to_string_lossy().parse::<Address>();
            parsed.map_err(|error| anyhow!("invalid CONSUL_HTTP_ADDR: {error}"))?
        };
        if address.tls.is_none()
            && let Some(text) = env("CONSUL_HTTP_SSL")
        {
            address.tls = Some(match text.to_string_lossy().to_ascii_lowercase().as_str() {
                "1" | "t" | "true" => true,
                "0" | "f" | "false" => false,
                _ => bail!("invalid CONSUL_HTTP_SSL: expected true or false"),
            });
        }
        Ok(address)
    }

    fn token(&self, env: Environment<'_>) -> anyhow::Result<Option<HeaderValue>> {
        let token =
            if let Some(path) = path(self.token_file.as_ref(), env("CONSUL_HTTP_TOKEN_FILE")) {
                let cannot = || format!("cannot read the token in `{}`", path.display());
                let token = fs::read_to_string(&path).with_context(cannot)?;
                anyhow::ensure!(!token.trim().is_empty(), "{}: the file is empty", cannot());
                token
            } else if let Some(token) = env("CONSUL_HTTP_TOKEN") {
                token.to_string_lossy().into_owned()
            } else {
                return Ok(None);
            };
        let mut token = HeaderValue::from_str(token.trim())
            .map_err(|_| anyhow!("the token must be one line of printable characters"))?;
        token.set_sensitive(true);
        Ok(Some(token))
    }

    fn tls(&self, env: Environment<'_>) -> anyhow::Result<Arc<ClientConfig>> {
        let roots = match path(self.ca_file.as_ref(), env("CONSUL_CACERT")) {
            Some(path) => roots::of_file(&path, pem::certificates(&path)?)?,
            None => roots::of_system(),
        };
        let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let cert = path(self.client_cert.as_ref(), env("CONSUL_CLIENT_CERT"));
        let key = path(self.client_key.as_ref(), env("CONSUL_CLIENT_KEY"));
        Ok(Arc::new(match (cert, key) {
            (Some(cert), Some(key)) => builder
                .with_client_auth_cert(pem::certificates(&cert)?, pem::key(&key)?)
                .map_err(|error| pem::unfit_key(&key, &error))?,
            (None, None) => builder.with_no_client_auth(),
            (Some(_), None) => {
                bail!("a client certificate needs --client-key or CONSUL_CLIENT_KEY")
            }
            (None, Some(_)) => bail!("a client key needs --client-cert or CONSUL_CLIENT_CERT"),
        }))
    }

    fn server_name(
        &self,
        address: &Address,
        env: Environment<'_>,
    ) -> anyhow::Result<ServerName<'static>> {
        let variable = || Some(env("CONSUL_TLS_SERVER_NAME")?.to_string_lossy().into_owned());
        let host = || address.authority.host().trim_matches(['[', ']']).to_owned();
        let name = self.server_name.clone().or_else(variable).unwrap_or_else(host);
        ServerName::try_from(name.clone())
            .map_err(|_| anyhow!("`{name}` cannot be the name in a certificate"))
    }
}

fn path(option: Option<&PathBuf>, variable: Option<OsString>) -> Option<PathBuf> {
    option.cloned().or(variable.map(PathBuf::from))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(options: &Options, variables: &[(&str, &str)]) -> Result<Settings, String> {
        let env = |name: &str| Some(variables.iter().find(|(key, _)| *key == name)?.1.into());
        options.settings(&env).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn an_address_is_taken_as_consuls_tools_take_it() {
        let parse = |text: &str| text.parse::<Address>().map(|address| address.to_string());
        for (text, address) in [
            ("127.0.0.1:8500", "127.0.0.1:8500"),
            ("http://roll.example:80/", "roll.example:80"),
            ("http://[::1]:8500", "[::1]:8500"),
            ("https://roll.example:8501", "https://roll.example:8501"),
            ("https://roll.example/", "https://roll.example:443"),
            ("http://[::1]", "[::1]:80"),
        ] {
            assert_eq!(parse(text).as_deref(), Ok(address));
        }
        for text in [
            "roll.example",
            "http://roll.example:80/path",
            "https://roll.example:0",
            "https://roll.example:99999",
            "https://",
            "unix:///run/consul.sock",
            "me:secret@roll.example:80",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn an_option_beats_consuls_variables_and_a_scheme_beats_its_switch() {
        let address = |option: Option<&str>, variables: &[(&str, &str)]| {
            let address = option.map(|text| text.parse().unwrap());
            let found = settings(&Options { address, ..Options::default() }, variables)?;
            assert_eq!(found.tls.is_some(), found.address.to_string().starts_with("https"));
            Ok::<_, String>(found.address.to_string())
        };
        let (consul, ssl) = (("CONSUL_HTTP_ADDR", "a:1"), ("CONSUL_HTTP_SSL", "true"));
        assert_eq!(address(None, &[]).unwrap(), "127.0.0.1:8500");
        assert_eq!(address(None, &[consul]).unwrap(), "a:1");
        assert_eq!(address(Some("b:2"), &[consul]).unwrap(), "b:2");
        assert_eq!(address(None, &[consul, ssl]).unwrap(), "https://a:1");
        assert_eq!(address(Some("http://b:2"), &[ssl]).unwrap(), "b:2");
        let error = address(None, &[("CONSUL_HTTP_ADDR", "unix:///a")]).unwrap_err();
        assert_eq!(error, "invalid CONSUL_HTTP_ADDR: the scheme must be http:// or https://");
        assert!(address(None, &[("CONSUL_HTTP_SSL", "perhaps")]).is_err());
    }

    #[test]
    fn a_token_comes_from_a_file_first_and_is_never_shown() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let named = ("CONSUL_HTTP_TOKEN_FILE", file.path().to_str().unwrap());
        let token = ("CONSUL_HTTP_TOKEN", "secret");
        let of = |variables: &[(&str, &str)]| settings(&Options::default(), variables);
        assert!(of(&[named]).unwrap_err().ends_with("the file is empty"));
        fs::write(&file, "from-file\n").unwrap();
        assert_eq!(of(&[named, token]).unwrap().token.unwrap(), "from-file");
        assert_eq!(of(&[token]).unwrap().token.unwrap(), "secret");
        assert!(!format!("{:?}", of(&[token])).contains("secret"));
        assert!(!of(&[("CONSUL_HTTP_TOKEN", "secret\nline")]).unwrap_err().contains("secret"));
    }
}
