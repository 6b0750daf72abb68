//! A setting that may come from the file, from a flag or from its default.

use super::{diagnostic::Problem, read::Reader, tree::Node};

/// A setting that may come from a command line flag, with its position if it is in the file.
pub(super) struct Setting<'a> {
    pub(super) root: &'a Node,
    pub(super) path: [&'a str; 2],
    pub(super) flag: bool,
}

impl Setting<'_> {
    /// Reports a problem at the setting's position, or says that it comes from a flag.
    pub(super) fn blame(&self, reader: &mut Reader<'_>, problem: Problem, label: &str) {
        let [section, key] = self.path;
        let node = match key {
            "" => self.root.get(section),
            key => self.root.get(section).and_then(|node| node.get(key)),
        };
        let problem = match node {
            _ if self.flag => problem.help(format!("it is {label} on the command line")),
            Some(node) => problem.at(reader.place(&node.span), label),
            None => problem.help(format!("it is {label} by default")),
        };
        reader.report(problem);
    }
}
