//! Checks that name a module of `blackbox_exporter` instead of a protocol.

use rollcall_model::duration::Period;
use rollcall_probe::{Endpoint, Probe, ProbeType, blackbox::Modules};

use super::{CheckEntry, DEFAULT_INTERVAL, Written};
use crate::daemon::config::{diagnostic::Problem, read::Reader, tree::Node};

impl CheckEntry {
    /// Takes what the module of a check decides: it has no tripwire, and the module's timeout unless
    /// it sets one itself. Call it before the defaults are applied.
    pub(super) fn with_module(mut self, defaults: &[&Self], modules: Option<&Modules>) -> Self {
        let Some(module) = self.module.as_ref().and_then(|name| modules?.get(name)) else {
            return self;
        };
        let interval = self.interval.or_else(|| defaults.iter().find_map(|other| other.interval));
        let longest = interval.map_or(DEFAULT_INTERVAL, Period::get) * 4 / 5;
        self.timeout = self.timeout.or(module.timeout().map(|it| it.min(longest).into()));
        self.tripwire = Some(false);
        self
    }
}

impl Written<'_> {
    /// The probe of a check with `module` or `target`, and the endpoint that its target names.
    /// `modules` is `None` if their file is invalid.
    pub(super) fn module(
        &self,
        reader: &mut Reader<'_>,
        modules: Option<&Modules>,
    ) -> Option<(Probe, Option<Endpoint>)> {
        let (key, problem) = match prepare(self.check, self.node, modules?) {
            Ok(prepared) => return Some(prepared),
            Err(refusal) => refusal,
        };
        reader.report(Problem::error(problem).at(self.place(reader, key), "set here"));
        None
    }
}

/// An error has the key that is to blame.
fn prepare(
    check: &CheckEntry,
    node: &Node,
    modules: &Modules,
) -> Result<(Probe, Option<Endpoint>), (&'static str, String)> {
    let Some(name) = &check.module else {
        return Err(("target", "`target` needs `module`".to_owned()));
    };
    let mut others = ProbeType::probed().map(ProbeType::as_str).chain(["dial", "tripwire"]);
    if let Some(key) = others.find(|key| node.get(key).is_some()) {
        return Err((key, format!("`{key}` cannot be combined with `module`")));
    }
    let module = modules.get(name).ok_or_else(|| {
        let known = modules.names().collect::<Vec<_>>().join(", ");
        let known = if known.is_empty() { "none" } else { &known };
        ("module", format!("`blackbox.modules_file` has no module `{name}`; it has: {known}"))
    })?;
    // Such a check would never have a verdict.
    if let Some(defect) = module.defect() {
        return Err(("module", format!("module `{name}` cannot be used: {defect}")));
    }
    Probe::of_module(module, check.target.as_deref()).map_err(|problem| ("target", problem))
}
