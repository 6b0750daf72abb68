//! Reads the section `blackbox`, and the file of modules that it names.

use super::{File, Overrides, diagnostic::Problem, read::Reader, setting::Setting, tree::Node};
use crate::{
    api::blackbox::{Config, Listener},
    probe::blackbox::Modules,
};

/// The settings with their modules; `None` if these cannot be read.
pub(super) fn read(
    reader: &mut Reader<'_>,
    root: &Node,
    file: &File,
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
    Some(Config { settings, modules })
}
