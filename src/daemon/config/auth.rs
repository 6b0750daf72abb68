//! Validates the section `auth`, and reports its problems with their positions.

use rollcall_api::auth::Policy;

use super::{ConfigFile, Node, Problem, Reader};

/// The policy, if the file has a valid one. Reads the files of its tokens.
pub(super) fn policy(reader: &mut Reader<'_>, root: &Node, file: &ConfigFile) -> Option<Policy> {
    let flaws = match Policy::new(file.auth.as_ref()?) {
        Ok(policy) => return Some(policy),
        Err(flaws) => flaws,
    };
    for flaw in flaws {
        let mut node = root.get("auth").unwrap_or(root);
        for step in &flaw.path {
            let is_named = |item: &&Node| item.get("name").and_then(Node::as_str) == Some(step);
            node = node.get(step).or_else(|| node.items().iter().rfind(is_named)).unwrap_or(node);
        }
        let place = reader.place(&node.span);
        reader.report(Problem::error(flaw.text).at(place, "here"));
    }
    None
}
