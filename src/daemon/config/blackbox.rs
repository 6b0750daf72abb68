//! Reads the section `blackbox`, and the file of modules that it names.

use rollcall_api::blackbox::{Config, Listener};
use rollcall_probe::{
    blackbox::Modules,
    egress::{Cidr, Policy},
};

use super::{
    ConfigFile, Overrides, diagnostic::Problem, read::Reader, setting::Setting, tree::Node,
};

impl super::Settings {
    /// Where `/probe` on `listen.metrics` may go. Other hosts must not reach through it what listens on
    /// loopback, such as the daemon's own API.
    pub(crate) fn metrics_egress(&self) -> Policy {
        let mut egress = self.egress.clone();
        if self.listen.metrics.address().is_some_and(|address| !address.ip().is_loopback()) {
            let loopback = ["127.0.0.0/8", "::1/128"].map(str::parse::<Cidr>);
            egress.api.deny.extend(loopback.map(|net| net.expect("a valid network")));
        }
        Policy::for_api(&egress)
    }
}

/// The settings with their modules; `None` if these cannot be read.
pub(super) fn read(
    reader: &mut Reader<'_>,
    root: &Node,
    file: &ConfigFile,
    overrides: &Overrides,
) -> Option<Config> {
    let settings = file.blackbox.clone();
    let mut report = |key, problem: Problem| {
        Setting { root, path: ["blackbox", key], flag: false }.blame(reader, problem, "set here");
    };
    if settings.listeners.contains(&Listener::Metrics) {
        let is_allowed = file.auth.is_some() || overrides.insecure.unwrap_or(file.insecure);
        match file.listen.metrics.address() {
            None => report("listeners", Problem::error("`listen.metrics` is off")),
            Some(address) if !address.ip().is_loopback() && !is_allowed => report(
                "listeners",
                Problem::error("`/probe` would be open to other hosts, without authentication")
                    .help("configure `auth` or, if this is intended, set `insecure: true`"),
            ),
            Some(_) => {}
        }
    }
    let modules = match settings.modules_file.as_deref().map(Modules::read) {
        Some(Ok((modules, warnings))) => {
            for warning in warnings {
                report("modules_file", Problem::warning(warning));
            }
            modules
        }
        Some(Err(problem)) => {
            report("modules_file", Problem::error(problem));
            return None;
        }
        None => {
            if !settings.listeners.is_empty() {
                report("listeners", Problem::error("`/probe` needs `blackbox.modules_file`"));
            }
            Modules::default()
        }
    };
    Some(Config::new(settings, modules))
}

#[cfg(test)]
mod tests {
    use crate::daemon::config::Inputs;

    #[test]
    fn other_hosts_do_not_reach_loopback_through_the_metrics_listener() {
        let mut config = Inputs::default().load().unwrap().config;
        for (listener, is_allowed) in [("127.0.0.1:9850", true), ("[::]:9850", false)] {
            config.listen.metrics = listener.parse().unwrap();
            let allows = |ip: &str| config.metrics_egress().validate(ip.parse().unwrap()).is_ok();
            assert_eq!([allows("127.0.0.1"), allows("::1")], [is_allowed; 2], "{listener}");
            assert!(allows("10.0.0.1"));
        }
    }
}
