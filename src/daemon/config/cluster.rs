//! Validates `cluster`.

use super::{File, Overrides, diagnostic::Problem, read::Reader, setting::Setting, tree::Node};

pub(super) fn validate(reader: &mut Reader<'_>, root: &Node, file: &File, overrides: &Overrides) {
    let Some(cluster) = &file.cluster else { return };
    for (key, problem) in cluster.problems() {
        let is_set = root.get("cluster").and_then(|section| section.get(key)).is_some();
        let path = ["cluster", if is_set { key } else { "" }];
        Setting { root, path, flag: false }.blame(reader, Problem::error(problem), "set here");
    }
    let http = overrides.http.unwrap_or(file.listen.http);
    if http.ip().is_unspecified() && cluster.advertise.is_none() {
        let problem = Problem::warning("this node has the address 127.0.0.1 in the catalog")
            .help("the API listens on all addresses; choose one with `cluster.advertise`");
        Setting { root, path: ["cluster", ""], flag: false }.blame(reader, problem, "set here");
    }
}
