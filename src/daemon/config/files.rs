//! Notices when the configuration file, or a file that it names, has changed.
//!
//! It compares metadata. Notifications from the kernel would miss how Kubernetes updates a mounted
//! `ConfigMap` or Secret, by swapping a symbolic link to its directory.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rollcall_net::watched::Version;

use super::{Inputs, consul::paths, text, tree};

/// The files of a configuration, as they were at one moment.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Files {
    inputs: Inputs,
    /// The patterns of `service_files`.
    patterns: Vec<String>,
    /// The values of all keys that end in `_file`.
    named: Vec<PathBuf>,
    versions: Vec<Option<Version>>,
}

impl Files {
    /// Finds the files of a configuration, even of an invalid one. Blocks.
    pub(crate) fn of(inputs: &Inputs) -> Self {
        let path = inputs.path.as_deref();
        let own = path.and_then(version);
        let mut files = Self {
            inputs: inputs.clone(),
            patterns: Vec::new(),
            named: Vec::new(),
            versions: Vec::new(),
        };
        let problems = &mut Vec::new();
        // A pipe cannot be read twice.
        let source = path.filter(|path| path.is_file()).and_then(|path| text::open(path, problems));
        if let Some(root) = source.and_then(|source| inputs.tree(&source, problems)) {
            let patterns = root.get("service_files").map(tree::Node::items).unwrap_or_default();
            files.patterns =
                patterns.iter().filter_map(tree::Node::as_str).map(Into::into).collect();
            collect_named(&root, &mut files.named);
            files.named.sort_unstable();
            files.named.dedup();
        }
        files.versions = files.versions();
        // What was read may be older than what is there now.
        files.versions[0] = own;
        files
    }

    /// Whether any of them has changed, appeared or gone since. Blocks.
    pub(crate) fn have_changed(&self) -> bool {
        self.versions() != self.versions
    }

    fn versions(&self) -> Vec<Option<Version>> {
        let Inputs { path, service_paths, .. } = &self.inputs;
        let matched = self.patterns.iter().map(|one| paths::matching(self.inputs.folder(), one));
        let found = matched.chain(service_paths.iter().map(|path| paths::at(path)));
        let others = self.named.iter().cloned().chain(found.flatten().flat_map(|one| one.files));
        let own = path.as_deref().and_then(version);
        std::iter::once(own).chain(others.map(|path| version(&path))).collect()
    }
}

fn version(path: &Path) -> Option<Version> {
    fs::metadata(path).ok().filter(fs::Metadata::is_file).as_ref().map(Version::of)
}

fn collect_named(node: &tree::Node, paths: &mut Vec<PathBuf>) {
    for entry in node.entries() {
        paths.extend(
            entry.value.as_str().filter(|_| entry.key.ends_with("_file")).map(PathBuf::from),
        );
        collect_named(&entry.value, paths);
    }
    node.items().iter().for_each(|item| collect_named(item, paths));
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn every_way_of_changing_a_named_file_is_noticed() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let text = format!(
            "service_files: ['*.json', services.d]\nservices: [{{checks: [{{http: {{auth: {{bearer_file: {:?}}}}}}}]}}]",
            at("data/token")
        );
        fs::write(at("rollcall.yml"), &text).unwrap();
        for revision in ["1", "2"] {
            fs::create_dir(at(revision)).unwrap();
            fs::write(at(revision).join("token"), revision).unwrap();
        }
        fs::create_dir(at("services.d")).unwrap();
        let inputs = Inputs { path: Some(at("rollcall.yml")), ..Inputs::default() };
        let changes: [&dyn Fn(); 6] = [
            &|| fs::write(at("services.d/db.hcl"), "").unwrap(),
            &|| symlink("1", at("data")).unwrap(),
            &|| {
                symlink("2", at("next")).unwrap();
                fs::rename(at("next"), at("data")).unwrap();
            },
            &|| fs::write(at("web.json"), "{}").unwrap(),
            &|| fs::remove_file(at("web.json")).unwrap(),
            &|| fs::write(at("rollcall.yml"), format!("{text}\n")).unwrap(),
        ];
        for (index, change) in changes.iter().enumerate() {
            let files = Files::of(&inputs);
            fs::write(at("unrelated"), index.to_string()).unwrap();
            assert!(!files.have_changed(), "{index}");
            change();
            assert!(files.have_changed(), "{index}");
        }
    }
}
