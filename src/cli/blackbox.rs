//! `rollcall blackbox`: a replacement for Prometheus's `blackbox_exporter`, with its options.

use std::{
    ffi::OsString,
    io::Write,
    net::{Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs as _},
    num::{NonZeroU32, NonZeroUsize},
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, anyhow, ensure};
use listenfd::ListenFd;
use url::Url;

use rollcall_api::blackbox::server::{IMAGE_FILE, LOG_TARGET, Options};
use rollcall_probe::egress::{self, Cidr, Policy};
use rollcall_runtime::log;

use super::{Exit, run::raise_open_files_limit};
use crate::daemon::blackbox::{self, Config, web_config::WebConfig};

/// Maximum number of threads that serve and probe.
const MAX_THREADS: usize = 4;

/// How the names of the options begin. No other command has such options.
const PREFIXES: [&str; 8] = [
    "--config.",
    "--web.",
    "--log.",
    "--history.",
    "--egress.",
    "--timeout-offset",
    "--no-config.",
    "--no-web.",
];

/// The exporter's switches can be turned off, which they are by default.
const SWITCHES_OFF: [&str; 3] =
    ["--no-config.check", "--no-config.enable-auto-reload", "--no-web.systemd-socket"];

/// The only argument of the container image, unless it is given others.
const IMAGE_DEFAULT: &str = "--image-default";

const LEVELS: [&str; 4] = ["debug", "info", "warn", "error"];

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The file with the modules [default: blackbox.yml, or else that of the exporter's image].
    #[arg(long = "config.file", value_name = "FILE")]
    file: Option<PathBuf>,
    /// Check the file and exit.
    #[arg(long = "config.check")]
    check: bool,
    /// Reload when the file has changed.
    #[arg(long = "config.enable-auto-reload")]
    auto_reload: bool,
    /// How often to look at the file for that.
    #[arg(long = "config.auto-reload-interval", value_name = "SECONDS", default_value = "30")]
    reload_interval: NonZeroU32,
    /// How much sooner than Prometheus's scrape timeout a probe ends.
    #[arg(long, value_name = "SECONDS", default_value_t = 0.5)]
    timeout_offset: f64,
    /// How many results to keep for the home page.
    #[arg(long = "history.limit", value_name = "COUNT", default_value_t = 100)]
    history_limit: usize,
    /// Where to listen; can be repeated.
    #[arg(long = "web.listen-address", value_name = "[HOST]:PORT", default_value = ":9115", value_parser = address)]
    listen: Vec<SocketAddr>,
    /// A file with the settings of TLS and the users of basic authentication.
    #[arg(long = "web.config.file", alias = "web.config", value_name = "FILE")]
    web_config: Option<OsString>,
    /// The URL under which users reach this server, such as that of a reverse proxy, or its path.
    #[arg(long = "web.external-url", value_name = "URL")]
    external_url: Option<String>,
    /// What all paths begin with [default: the path of the external URL].
    #[arg(long = "web.route-prefix", value_name = "PATH")]
    route_prefix: Option<String>,
    /// Listen on the sockets that systemd passes, instead of on addresses.
    #[arg(long = "web.systemd-socket")]
    systemd_socket: bool,
    /// The least severity to log.
    #[arg(long = "log.level", value_name = "LEVEL", default_value = "info", value_parser = LEVELS)]
    log_level: String,
    /// The format of log lines; `logfmt` is rollcall's text.
    #[arg(long = "log.format", value_name = "FORM", default_value = "logfmt", value_parser = ["logfmt", "json"])]
    log_format: String,
    /// Log probes: all with `debug`, failed ones with `info` or `warn` [default: none].
    #[arg(long = "log.prober", value_name = "LEVEL", value_parser = LEVELS)]
    log_probes: Option<String>,
    /// Allow a network that is denied by default, such as a link-local one; can be repeated.
    #[arg(long = "egress.allow", value_name = "CIDR")]
    allow: Vec<Cidr>,
    /// Deny a network; can be repeated.
    #[arg(long = "egress.deny", value_name = "CIDR")]
    deny: Vec<Cidr>,
    /// Deny all networks but this one; can be repeated.
    #[arg(long = "egress.only", value_name = "CIDR")]
    only: Vec<Cidr>,
}

/// The command line, with the subcommand that is meant if it is started as the exporter would be: with
/// one of its options first, or as a container with its file and no arguments.
pub(super) fn complete(arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut arguments: Vec<_> = arguments.collect();
    let first = arguments.get(1).and_then(|first| first.to_str()).unwrap_or_default();
    if first == IMAGE_DEFAULT {
        let is_exporter =
            Path::new(IMAGE_FILE).exists() && std::env::var_os("ROLLCALL_CONFIG").is_none();
        let meant = if is_exporter {
            ["blackbox", "--config.file", IMAGE_FILE]
        } else {
            ["run", "--data-dir", "/data"]
        };
        arguments.splice(1..2, meant.map(OsString::from));
    } else if PREFIXES.iter().any(|prefix| first.starts_with(prefix)) {
        arguments.insert(1, "blackbox".into());
    }
    if arguments.get(1).is_some_and(|command| command == "blackbox") {
        arguments.retain(|argument| !SWITCHES_OFF.iter().any(|off| argument == off));
    }
    arguments
}

/// Parses an address as Go does: without a host, it is all addresses.
fn address(text: &str) -> Result<SocketAddr, String> {
    if let Some(Ok(port)) = text.strip_prefix(':').map(str::parse::<u16>) {
        return Ok((Ipv6Addr::UNSPECIFIED, port).into());
    }
    let found = text.to_socket_addrs().map_err(|error| error.to_string())?;
    found.min_by_key(SocketAddr::is_ipv6).ok_or_else(|| "the name has no address".to_owned())
}

/// The listeners that systemd has passed. Changes the environment, so no other thread may run yet.
fn passed_sockets() -> anyhow::Result<Vec<TcpListener>> {
    let mut passed = ListenFd::from_env();
    let sockets = (0..passed.len()).filter_map(|index| passed.take_tcp_listener(index).transpose());
    let sockets: Vec<_> = sockets.collect::<Result<_, _>>().context("`--web.systemd-socket`")?;
    ensure!(!sockets.is_empty(), "`--web.systemd-socket`: systemd has passed no socket");
    Ok(sockets)
}

/// What all paths begin with, and where `/` leads then. Empty options are missing ones.
fn prefix_and_home(route_prefix: &str, external_url: &str) -> (String, String) {
    let url = Url::parse(external_url).ok();
    let external_path = match &url {
        Some(url) if url.cannot_be_a_base() => "",
        Some(url) => url.path(),
        None => external_url,
    };
    let rooted = |path: &str| match path.trim_matches('/') {
        "" => String::new(),
        path => format!("/{path}"),
    };
    let prefix = rooted(if route_prefix.is_empty() { external_path } else { route_prefix });
    let base = match &url {
        Some(url) if url.has_host() => url.as_str().trim_end_matches('/').to_owned(),
        _ if external_path.is_empty() => prefix.clone(),
        _ => rooted(external_path),
    };
    (prefix, base + "/")
}

impl Args {
    fn into_config(self, sockets: Vec<TcpListener>) -> anyhow::Result<Config> {
        let file = self.file.unwrap_or_else(|| {
            let is_image = !Path::new("blackbox.yml").exists() && Path::new(IMAGE_FILE).exists();
            PathBuf::from(if is_image { IMAGE_FILE } else { "blackbox.yml" })
        });
        let (route_prefix, home) = prefix_and_home(
            &self.route_prefix.unwrap_or_default(),
            &self.external_url.unwrap_or_default(),
        );
        let (timeout_offset, history_limit) = (self.timeout_offset, self.history_limit);
        let web_config = self.web_config.filter(|path| !path.is_empty()).map(PathBuf::from);
        let only = Some(self.only).filter(|only| !only.is_empty());
        let egress = egress::Config {
            allow: self.allow,
            deny: self.deny,
            only,
            ..egress::Config::default()
        };
        let every = Duration::from_secs(self.reload_interval.get().into());
        Ok(Config {
            options: Options { file, timeout_offset, history_limit, route_prefix, home },
            addresses: if self.systemd_socket { Vec::new() } else { self.listen },
            sockets,
            web: WebConfig::read(web_config)?,
            egress: Policy::new(&egress),
            reload_every: self.auto_reload.then_some(every),
        })
    }
}

/// Serves until it is stopped or fails.
pub(super) fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let sockets = if args.systemd_socket && !args.check { passed_sockets()? } else { Vec::new() };
    let format = if args.log_format == "json" { log::Format::Json } else { log::Format::Text };
    let probes = args.log_probes.as_deref().unwrap_or("off");
    let filter = format!("{},{LOG_TARGET}={probes}", args.log_level);
    let (_log, _flush) = log::init(&log::Config { format, filter })?;
    let only_checks = args.check;
    let config = args.into_config(sockets)?;
    if only_checks {
        let (modules, warnings) = config.options.check().map_err(|problem| anyhow!(problem))?;
        for warning in warnings.into_iter().chain(modules.warnings_for_other_environments()) {
            writeln!(out, "warning: {warning}")?;
        }
        writeln!(out, "{} is valid", config.options.file.display())?;
        return Ok(Exit::Ok);
    }
    let modules = config.options.read().map_err(|problem| anyhow!(problem))?;
    raise_open_files_limit();
    let threads = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(threads.min(MAX_THREADS))
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let result = runtime.block_on(blackbox::run(config, modules));
    runtime.shutdown_background();
    result.map(|()| Exit::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_of_the_exporter_need_no_subcommand() {
        let meant = |line: &str| {
            let arguments = complete(line.split(' ').map(OsString::from));
            arguments.join(std::ffi::OsStr::new(" ")).into_string().unwrap()
        };
        assert_eq!(meant("rollcall --config.file=b.yml"), "rollcall blackbox --config.file=b.yml");
        assert_eq!(meant("rollcall --log.level debug"), "rollcall blackbox --log.level debug");
        assert_eq!(meant("rollcall --no-config.check"), "rollcall blackbox");
        for line in ["rollcall", "rollcall --version", "rollcall run --config r.yml"] {
            assert_eq!(meant(line), line);
        }
    }

    #[test]
    fn the_external_url_may_be_a_path_or_empty() {
        for (route_prefix, external_url, prefix, home) in [
            ("", "", "", "/"),
            ("", "/prober", "/prober", "/prober/"),
            ("", "https://a.example/bb/", "/bb", "https://a.example/bb/"),
            ("/", "https://a.example/bb", "", "https://a.example/bb/"),
            ("in", "", "/in", "/in/"),
            ("", "localhost:9115", "", "/"),
        ] {
            assert_eq!(prefix_and_home(route_prefix, external_url), (prefix.into(), home.into()));
        }
    }

    #[test]
    fn an_address_without_a_host_is_all_addresses() {
        assert_eq!(address(":9115").unwrap().to_string(), "[::]:9115");
        assert_eq!(address("127.0.0.1:1").unwrap().to_string(), "127.0.0.1:1");
        assert!(address("9115").is_err());
    }
}
