//! The section `blackbox` of the configuration file.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_model::duration::Period;
use rollcall_probe::blackbox::Modules;

/// The modules of `blackbox_exporter`, for checks that name one with `module`, and for `/probe`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Blackbox")]
pub struct Settings {
    /// The exporter's configuration file, `blackbox.yml`; a reload reads it again. Default: none.
    #[schemars(with = "Option<String>")]
    pub modules_file: Option<PathBuf>,
    /// The listeners that serve `/probe`: any of `http` and `metrics`. Its targets must pass
    /// `egress.api`; on a `metrics` listener that other hosts can reach, loopback is denied as well.
    /// Default: none.
    pub listeners: Vec<Listener>,
    /// How much sooner than Prometheus's scrape timeout a probe of `/probe` ends.
    pub timeout_offset: Period,
}

impl Default for Settings {
    fn default() -> Self {
        Self { modules_file: None, listeners: Vec::new(), timeout_offset: Period::from_millis(500) }
    }
}

/// A listener that can serve `/probe`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Listener {
    /// `listen.http`.
    Http,
    /// `listen.metrics`.
    Metrics,
}

/// The settings, and the modules in their file.
#[derive(Debug, Clone, PartialEq, Default)]
#[non_exhaustive]
pub struct Config {
    #[doc(hidden)]
    pub settings: Settings,
    #[doc(hidden)]
    pub modules: Modules,
}

impl Config {
    #[doc(hidden)]
    pub const fn new(settings: Settings, modules: Modules) -> Self {
        Self { settings, modules }
    }
}
