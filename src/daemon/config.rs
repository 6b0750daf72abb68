//! The configuration: parsing, validation and error reporting.
//!
//! `Inputs::load` reads one YAML file and the Consul service definitions it refers to, and reports all
//! problems at once, each with its position. `settings.rs` lists the keys of the file; its sections are
//! defined and validated in the modules that they configure. To reload, the daemon loads again, and
//! keeps its current configuration if the result is [`Rejected`].

pub mod diagnostic;
pub mod reference;
pub mod scalar;
pub mod schema;
pub mod tree;

mod auth;
mod blackbox;
pub mod budget;
pub mod check;
mod consul;
mod coverage;
mod crowd;
mod dependencies;
mod destination;
pub mod detection_time;
pub mod discovery;
mod emptied;
mod expand;
mod exposure;
pub(crate) mod files;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod ids;
mod inputs;
mod limits;
mod program;
mod read;
pub(crate) mod remote;
pub mod service;
mod setting;
mod settings;
mod slips;
mod text;
mod urls;
mod validate;

use std::{net::SocketAddr, path::PathBuf, sync::Arc};

use rollcall_api as api;
use rollcall_definition::CheckTls;
use rollcall_probe::{egress::Policy, exec};
use rollcall_runtime::log;

#[doc(hidden)]
pub use self::detection_time as noticed;
pub use self::remote::RemoteConfig;
use self::{
    check::Common,
    diagnostic::{Problem, Report, Severity, Source},
    emptied::FileContents,
    read::{Dialect, May, Reader},
    service::Roll,
    settings::node_address,
    tree::{Node, Value},
};
pub(crate) use self::{
    consul::Requests,
    coverage::is_guess,
    inputs::Inputs,
    settings::{ConfigFile, Settings},
};
pub use crate::compat::file::{Config, File, Loaded, load};

/// Hash collections for the contents of the file, which may have a hundred thousand entries.
type HashMap<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;
type HashSet<T> = std::collections::HashSet<T, foldhash::fast::RandomState>;

/// Settings from the command line, which take precedence over the file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Overrides {
    /// Replaces `node_name`.
    pub node_name: Option<String>,
    /// Replaces `data_dir`.
    pub data_dir: Option<PathBuf>,
    /// Replaces `listen.http`.
    pub http: Option<SocketAddr>,
    /// Replaces `listen.grpc`.
    pub grpc: Option<SocketAddr>,
    /// Replaces `listen.dns`.
    pub dns: Option<api::Binding>,
    /// Replaces `insecure`.
    pub insecure: Option<bool>,
    /// Replaces `log.format`.
    pub log_format: Option<log::Format>,
    /// Replaces `log.filter`.
    pub log_filter: Option<String>,
}

/// A valid configuration.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Accepted {
    /// The configuration.
    pub(crate) config: Settings,
    /// Problems that do not prevent its use.
    pub(crate) warnings: Report,
}

/// An invalid configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{problems}")]
pub struct Rejected {
    /// All problems, including warnings; at least one is an error.
    pub problems: Report,
}

/// What is wrong is added to `problems`, and what may hide an outage to `advice`.
fn assemble(
    source: &Arc<Source>,
    inputs: &Inputs,
    problems: &mut Vec<Problem>,
    advice: &mut Vec<Problem>,
) -> Option<Settings> {
    let overrides = &inputs.overrides;
    let mut root = inputs.tree(source, problems)?;
    let mut contents = FileContents::default();
    contents.note(source);
    // Everything is allowed until the settings that restrict checks have been read.
    let open = Policy::unrestricted();
    let may = May { egress: &open, exec: exec::Allowed::Api, tls: CheckTls::NONE };
    let mut reader = Reader { source, dialect: Dialect::Strict, may, problems };
    let mut roll = Roll::default();
    let services = reader.take_list(&mut root, "services");
    let jobs = reader.take_list(&mut root, "heartbeats");
    let lists = reader.take_list(&mut root, "discovery");
    let defaults = check::defaults(&mut reader, &mut root);
    let patterns = root.get("service_files").cloned();
    let mut file = reader.read::<ConfigFile>(root.clone()).map(|reading| reading.value);
    let remote = file.as_mut().and_then(|file| remote::overlay(&mut reader, &root, inputs, file));
    let egress = file.as_ref().map_or(open.clone(), |file| Policy::new(&file.egress));
    let exec = file.as_ref().map_or(exec::Allowed::Api, |file| file.checks.exec);
    // Files that cannot be used are reported once, not for every check.
    let tls = file.as_ref().map(|file| &file.consul_check_tls).filter(|tls| tls.validate().is_ok());
    reader.may = May { egress: &egress, exec, tls: tls.unwrap_or(CheckTls::NONE) };
    let tick = file
        .as_ref()
        .map(|file| file.scheduler.tick.get())
        .filter(|t| rollcall_scheduler::Config::TICKS.contains(t));
    let blackbox = file.as_ref().and_then(|it| blackbox::read(&mut reader, &root, it, overrides));
    let modules = blackbox.as_ref().map(|it| &it.modules);
    let common = Common { defaults: &[&defaults], tick, modules };
    for node in services {
        service::service(&mut reader, &mut roll, node, common);
    }
    // The file's own services have been validated, since the next start may need them.
    roll = remote.map_or(roll, |services| services.read(&mut reader, common));
    let heartbeats = service::heartbeat::read_all(&mut reader, &mut roll, jobs);
    let discovery = discovery::read_all(&mut reader, lists, common, inputs.folder(), advice);
    urls::read(&mut reader, &mut roll, &inputs.urls, common);
    if let Some(file) = &file {
        validate::file(&mut reader, &root, file, overrides);
        let paths = consul::paths::of(&mut reader, inputs, patterns.as_ref());
        let node_address =
            node_address(overrides.http.unwrap_or(file.listen.http), file.cluster.as_ref());
        let context = consul::Context { expand_env: inputs.expand_env, node_address };
        consul::read_all(&mut reader, &mut roll, &paths, context, &mut contents);
        limits::validate(&mut reader, &roll);
        roll.validate_references(&mut reader);
        let means = budget::Means::read();
        crowd::warn(&mut reader, &roll, file.scheduler.per_host_limit_of(means.files));
        budget::judge(&mut reader, &root, &roll, (&file.scheduler, &means));
        // Parts of the file that could not be read must not be reported as missing.
        if reader.problems.iter().all(|problem| problem.severity == Severity::Warning) {
            crowd::warn_unasked(&mut reader, &roll);
        }
        destination::warn(&mut reader, &root);
    }
    let auth = file.as_ref().and_then(|file| auth::policy(&mut reader, &root, file));
    let blackbox = blackbox.unwrap_or_default();
    let filled_files = contents.compare(&inputs.filled_files, problems);
    let settings = Settings {
        auth,
        blackbox,
        discovery,
        heartbeats,
        registrations: roll.registrations,
        file_definitions: roll.definitions,
        filled_files,
        ..Settings::resolve(file?, overrides.clone())
    };
    advice.append(&mut roll.advice);
    advice.extend(coverage::warnings(source, &root, &settings));
    Some(settings)
}

/// Whether a node is a mapping or null.
fn is_mapping(node: &Node) -> bool {
    matches!(node.value, Value::Map(_) | Value::Null)
}
