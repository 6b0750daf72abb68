//! Finds files that import each other, directly or by way of others.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use syn::{UseTree, visit::Visit};

/// The code of files by their module, such as `web/page`.
type Modules = BTreeMap<PathBuf, String>;

/// What a file names, in `use` and elsewhere, such as `super/page/Frame`.
#[derive(Default)]
struct Named(Vec<PathBuf>);

impl Named {
    fn add(&mut self, prefix: &Path, tree: &UseTree) {
        match tree {
            UseTree::Path(it) => self.add(&prefix.join(it.ident.to_string()), &it.tree),
            UseTree::Name(it) => self.0.push(prefix.join(it.ident.to_string())),
            UseTree::Rename(it) => self.0.push(prefix.join(it.ident.to_string())),
            UseTree::Glob(_) => self.0.push(prefix.to_owned()),
            UseTree::Group(it) => it.items.iter().for_each(|item| self.add(prefix, item)),
        }
    }
}

impl Visit<'_> for Named {
    fn visit_item_use(&mut self, item: &syn::ItemUse) {
        self.add(Path::new(""), &item.tree);
    }

    fn visit_path(&mut self, path: &syn::Path) {
        if path.segments.len() > 1 {
            self.0.push(path.segments.iter().map(|it| it.ident.to_string()).collect());
        }
        syn::visit::visit_path(self, path);
    }

    /// `pub(in crate::web)` imports nothing.
    fn visit_visibility(&mut self, _: &syn::Visibility) {}
}

fn imports<'a>(module: &Path, all: &'a Modules) -> Vec<&'a PathBuf> {
    let mut named = Named::default();
    named.visit_file(&syn::parse_file(&all[module]).unwrap());
    let resolve = |name: &PathBuf| {
        let mut whole = module.to_owned();
        for part in name {
            match part.to_str().unwrap() {
                "crate" => whole.clear(),
                "super" => assert!(whole.pop()),
                "self" => {}
                part => whole.push(part),
            }
        }
        whole.ancestors().find_map(|it| Some(all.get_key_value(it)?.0))
    };
    named.0.iter().filter_map(resolve).collect()
}

/// The most modules of which each leads to every other.
pub(super) fn largest(all: &Modules) -> Vec<PathBuf> {
    let direct: BTreeMap<_, _> = all.keys().map(|it| (it, imports(it, all))).collect();
    let reach = |start| {
        let (mut seen, mut next) = (BTreeSet::new(), vec![start]);
        while let Some(module) = next.pop() {
            next.extend(direct[module].iter().filter(|it| seen.insert(**it)));
        }
        (start, seen)
    };
    let reached: BTreeMap<_, _> = all.keys().map(reach).collect();
    let circles = reached.iter().map(|(start, others)| {
        others.iter().filter(|it| reached[*it].contains(start)).map(|it| (*it).clone()).collect()
    });
    circles.max_by_key(Vec::len).unwrap_or_default()
}

#[test]
fn a_circle_is_found_through_groups_paths_and_parents() {
    let files = [
        ("top", "fn all() { left::run(); }"),
        ("top/left", "use super::{right::{self, Item}};"),
        ("top/right", "fn run(_: Vec<crate::top::Shared>) {}"),
        ("top/leaf", "use super::left;"),
        ("top/shy", "pub(in crate::top) fn run() {}"),
    ];
    let all = files.map(|(module, code)| (module.into(), code.to_owned())).into();
    assert_eq!(largest(&all), ["top", "top/left", "top/right"].map(PathBuf::from));
}
