//! The names of modules in the log and its filters, which do not depend on the crate that has a module.
//!
//! `rollcall_probe::http` is `rollcall::probe::http` there, as in all releases. `tracing` knows an
//! event only by the former, so filters are translated one way, and lines of JSON the other.

use std::fmt;

use tracing::{Event, Subscriber};
use tracing_subscriber::{
    filter::LevelFilter,
    fmt::{FmtContext, FormatEvent, FormatFields, format::Writer},
    registry::LookupSpan,
};

/// A module of an inner crate, with all that is below it.
struct Module {
    path: &'static str,
    /// What the log calls it.
    name: &'static str,
}

/// A parent comes before its children.
const MODULES: &[Module] = &[
    Module { path: "rollcall_agent", name: "rollcall::agent" },
    Module { path: "rollcall_api", name: "rollcall::api" },
    Module { path: "rollcall_cluster", name: "rollcall::cluster" },
    Module { path: "rollcall_definition", name: "rollcall::definition" },
    Module { path: "rollcall_judge", name: "rollcall::judge" },
    Module { path: "rollcall_kubernetes", name: "rollcall::source::kubernetes" },
    Module { path: "rollcall_kubernetes::readiness_gate", name: "rollcall::sink::readiness_gate" },
    Module { path: "rollcall_kubernetes::report", name: "rollcall::sink::report" },
    Module { path: "rollcall_model", name: "rollcall::model" },
    Module { path: "rollcall_monitor", name: "rollcall::monitor" },
    Module { path: "rollcall_net", name: "rollcall::net" },
    Module { path: "rollcall_outbound", name: "rollcall::outbound" },
    Module { path: "rollcall_probe", name: "rollcall::probe" },
    Module { path: "rollcall_runtime", name: "rollcall::runtime" },
    Module { path: "rollcall_scheduler", name: "rollcall::scheduler" },
    Module { path: "rollcall_sink", name: "rollcall::sink" },
    Module { path: "rollcall_source", name: "rollcall::source" },
    Module { path: "rollcall_store", name: "rollcall::store" },
];

/// A directive of a filter, such as `rollcall::probe[span]=debug`.
struct Directive<'a> {
    /// It applies to each module whose name begins with this. A level alone has an empty one.
    target: &'a str,
    /// What follows the target: spans, fields and the level.
    rest: String,
}

impl<'a> Directive<'a> {
    fn read(text: &'a str) -> Self {
        if text.parse::<LevelFilter>().is_ok() {
            return Self { target: "", rest: format!("={text}") };
        }
        let (target, rest) = text.split_at(text.find(['[', '=']).unwrap_or(text.len()));
        Self { target, rest: rest.to_owned() }
    }

    /// The same directive for the part of this module that it applies to, if any.
    fn within(&self, module: &Module) -> Option<String> {
        let covers_all = module.name.starts_with(self.target);
        let below = if covers_all { "" } else { self.target.strip_prefix(module.name)? };
        Some(format!("{}{below}{}", module.path, self.rest))
    }
}

/// The directives that make these apply to the inner crates as well.
pub(super) fn for_inner_crates(directives: &[String]) -> Vec<String> {
    let written = directives.iter().filter(|text| !text.is_empty());
    let mut directives: Vec<_> = written.map(|text| Directive::read(text)).collect();
    // A level alone and `rollcall` apply to them as they are, since a target is only a prefix.
    if !directives.iter().any(|directive| directive.target.starts_with("rollcall:")) {
        return Vec::new();
    }
    // Of several that cover a whole module, the most specific must come last, which is the one that counts.
    directives.sort_by_key(|directive| directive.target.len());
    let translations =
        |module| directives.iter().filter_map(move |directive| directive.within(module));
    MODULES.iter().flat_map(translations).collect()
}

/// What the log calls the module with this path, unless that is the path itself.
pub(super) fn name_of(path: &str) -> Option<String> {
    let name_below =
        |module: &Module| Some(format!("{}{}", module.name, path.strip_prefix(module.path)?));
    MODULES.iter().rev().find_map(name_below)
}

/// A format of JSON whose `target` is the name of the module, and not its path.
pub(super) struct Named<F>(pub(super) F);

impl<S, N, F> FormatEvent<S, N> for Named<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut out: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let path = event.metadata().target();
        let Some(name) = name_of(path) else { return self.0.format_event(context, out, event) };
        let mut line = String::new();
        self.0.format_event(context, Writer::new(&mut line), event)?;
        // No value can hold this text, because its quotes would be escaped.
        let member = |target: &str| format!(r#""target":"{target}""#);
        out.write_str(&line.replace(&member(path), &member(&name)))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tracing::Level;
    use tracing_subscriber::{filter::Targets, layer::SubscriberExt as _};

    use super::*;
    use crate::log::{ALONE, Format, parse_filter, written};

    /// Modules by their paths, with the names that they had in 0.4.0.
    const SAMPLES: &[Module] = &[
        Module { path: "rollcall::daemon::reload", name: "rollcall::daemon::reload" },
        Module { path: "rollcall_api::dns::serve", name: "rollcall::api::dns::serve" },
        Module { path: "rollcall_probe", name: "rollcall::probe" },
        Module { path: "rollcall_probe::http", name: "rollcall::probe::http" },
        Module { path: "rollcall_sink::webhook", name: "rollcall::sink::webhook" },
        Module { path: "rollcall_source::consul", name: "rollcall::source::consul" },
        Module {
            path: "rollcall_kubernetes::hub::lease",
            name: "rollcall::source::kubernetes::hub::lease",
        },
        Module {
            path: "rollcall_kubernetes::readiness_gate",
            name: "rollcall::sink::readiness_gate",
        },
        Module {
            path: "rollcall_kubernetes::report::notices",
            name: "rollcall::sink::report::notices",
        },
        Module { path: "hyper::proto", name: "hyper::proto" },
    ];

    /// The oracle is the filter as it is written, asked about the name of each module.
    #[test]
    fn a_filter_applies_to_the_modules_whose_names_it_covers() {
        let mut targets = vec!["rollcall", "rollcall::", "rollcall::s"];
        for Module { name, .. } in SAMPLES {
            targets.extend(name.match_indices("::").map(|(end, _)| &name[..end]).chain([*name]));
        }
        targets.sort_unstable();
        targets.dedup();
        for first in &targets {
            for second in targets.iter().filter(|second| *second != first) {
                let filter = format!("info,{first}=debug,{second}=off");
                let meant: Targets = filter.parse().unwrap();
                let read: Targets = parse_filter(&filter).unwrap().to_string().parse().unwrap();
                for Module { path, name } in SAMPLES {
                    for level in [Level::INFO, Level::DEBUG] {
                        assert_eq!(
                            read.would_enable(path, &level),
                            meant.would_enable(name, &level),
                            "{filter}: {name} at {level}"
                        );
                    }
                }
            }
        }
    }

    #[test]
    fn every_inner_crate_has_a_name() {
        for folder in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/..")).unwrap() {
            let path = format!("rollcall_{}", folder.unwrap().file_name().display());
            assert!(
                name_of(&path).is_some() || path == "rollcall_testing",
                "add {path} to MODULES"
            );
        }
        for Module { path, name } in SAMPLES {
            assert_eq!(name_of(path).as_deref().unwrap_or(path), *name);
        }
    }

    #[test]
    fn a_line_of_json_has_the_name_of_its_module() {
        let _alone = ALONE.blocking_lock();
        let file = tempfile::NamedTempFile::new().unwrap();
        let (writer, flush) = tracing_appender::non_blocking(file.reopen().unwrap());
        let subscriber = tracing_subscriber::registry().with(written(Format::Json, writer));
        let quoted = format!(r#""target":"{}""#, module_path!());
        tracing::subscriber::with_default(subscriber, || tracing::error!("{quoted}"));
        drop(flush);
        let line: serde_json::Value =
            serde_json::from_slice(&fs::read(file.path()).unwrap()).unwrap();
        assert_eq!(line["target"], "rollcall::runtime::log::names::tests");
        assert_eq!(line["message"], quoted);
    }
}
