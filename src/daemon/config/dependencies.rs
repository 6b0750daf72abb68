//! `depends_on` of the services in the file: its form as metadata, and what can be wrong with it.

use std::collections::BTreeMap;

use rollcall_judge::incident::dependencies::{self, Declared, KEY, MAX_DEPENDENCIES};
use rollcall_model::{ServiceName, limits};

use super::{
    HashMap,
    diagnostic::{Location, Problem},
    read::Reader,
    service::ServiceEntry,
    slips::{self, Mention},
};

/// The dependencies that have been read so far, and where each service declares its own.
#[derive(Debug, Default)]
pub(super) struct Dependencies {
    declared: Declared,
    places: BTreeMap<String, Location>,
}

impl Dependencies {
    /// Adds the `depends_on` of a service to its metadata, from which the running daemon reads it.
    pub(super) fn read(
        &mut self,
        reader: &mut Reader<'_>,
        service: &mut ServiceEntry,
        at: Location,
    ) {
        let names: Vec<_> = service.depends_on.iter().map(|name| name.get().shared()).collect();
        let is_unfit = |name: &str| name.contains(',') || name.trim() != name;
        let error = if names.is_empty() {
            return;
        } else if let Err(exceeded) = limits::count("dependencies", names.len(), MAX_DEPENDENCIES) {
            Problem::error(exceeded.to_string())
        } else if let Some(name) = names.iter().find(|name| is_unfit(name)) {
            Problem::error(format!("the dependency `{name}` has a comma, or a space at an end"))
                .help("list each service by itself: `depends_on: [redis, db]`")
        } else if service.meta.contains_key(KEY) {
            Problem::error("`depends_on` is also a key of `meta`").help("remove one of them")
        } else {
            service.meta.insert(KEY.to_owned(), names.join(","));
            self.declared.insert(service.name.get().shared(), names.into_iter().collect());
            self.places.insert(service.name.get().to_string(), at);
            return;
        };
        reader.report(error.at(at, "declared here"));
    }

    /// Rejects cycles, and warns of likely slips.
    pub(super) fn validate(
        &self,
        reader: &mut Reader<'_>,
        services: &HashMap<ServiceName, Location>,
    ) {
        for cycle in dependencies::cycles(&self.declared) {
            let at = self.places[cycle[0].as_str()].clone();
            reader.report(
                Problem::error(dependencies::Problem::Cycle(cycle).to_string())
                    .at(at, "part of a cycle")
                    .help("none of them could be named as the cause; remove a dependency"),
            );
        }
        let all = self.declared.iter().flat_map(|(of, names)| names.iter().map(move |it| (of, it)));
        let mentions = all.map(|(service, name)| Mention {
            name,
            at: self.places[service.as_str()].clone(),
            except: Some(service),
        });
        slips::warn(reader, services, mentions);
    }
}
