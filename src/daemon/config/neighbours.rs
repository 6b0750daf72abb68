//! Validates `datacenter`, `datacenters` and `consul`.

use super::{File, diagnostic::Problem, read::Reader, setting::Setting, tree::Node};
use crate::{outbound::datacenters::validate_name, source::consul};

pub(super) fn validate(reader: &mut Reader<'_>, root: &Node, file: &File) {
    let mut report = |section, key, problem: String| {
        let setting = Setting { root, path: [section, key], flag: false };
        setting.blame(reader, Problem::error(problem), "set here");
    };
    if let Err(problem) = validate_name(&file.datacenter) {
        report("datacenter", "", problem);
    }
    for (name, config) in &file.datacenters {
        if let Err(problem) = validate_name(name) {
            report("datacenters", name.as_str(), problem);
        } else if let Err(problem) = config.destinations() {
            let problem = format!("cannot use the data centre `{name}`: {problem}");
            report("datacenters", name.as_str(), problem);
        }
    }
    if let Some(Err(problem)) = file.consul.as_ref().map(consul::Config::destination) {
        report("consul", "", format!("cannot follow Consul: {problem}"));
    }
}
