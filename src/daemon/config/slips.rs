//! Warns of names of services that are likely misspelt. Any other name may be registered later.

use super::{
    HashMap,
    diagnostic::{Location, Problem},
    read::Reader,
    tree::Node,
};
use crate::model::{ServiceName, pattern, spelling};

/// Most unknown names that are compared with the names of all services.
const MAX_COMPARED: usize = 100;

/// A place where the file names a service.
#[derive(Debug)]
pub(super) struct Mention<'a> {
    pub name: &'a str,
    pub at: Location,
    /// A service that cannot be meant.
    pub except: Option<&'a str>,
}

pub(super) fn warn<'a>(
    reader: &mut Reader<'_>,
    services: &HashMap<ServiceName, Location>,
    mentions: impl Iterator<Item = Mention<'a>>,
) {
    let is_known =
        |name: &str| name.parse().is_ok_and(|it: ServiceName| services.contains_key(&it));
    for Mention { name, at, except } in mentions.filter(|it| !is_known(it.name)).take(MAX_COMPARED)
    {
        let others = services.keys().map(ServiceName::as_str);
        let others = others.filter(|it| Some(*it) != except && !differ_in_digits(it, name));
        let nearest = others.map(|it| (spelling::distance(name, it), it)).min();
        if let Some((_, meant)) = nearest.filter(|(slips, _)| *slips <= 2.min(name.len() / 4)) {
            reader.report(
                Problem::warning(format!("the file has no service `{name}`"))
                    .at(at, "named here")
                    .help(format!("did you mean `{meant}`?")),
            );
        }
    }
}

/// Names such as `web-1` and `web-2` differ on purpose.
fn differ_in_digits(one: &str, other: &str) -> bool {
    let is_no_digit = |it: &char| !it.is_ascii_digit();
    one.chars().filter(is_no_digit).eq(other.chars().filter(is_no_digit))
}

/// The services that `maintenance_windows` name in full.
pub(super) fn in_windows<'a>(reader: &Reader<'_>, root: &'a Node) -> Vec<Mention<'a>> {
    let items = |node: &'a Node, key| node.get(key).map_or(&[][..], Node::items);
    let names = items(root, "maintenance_windows").iter().flat_map(|it| items(it, "services"));
    let mention = |node: &'a Node| {
        let name = node.as_str().filter(|name| !pattern::has_wildcard(name))?;
        Some(Mention { name, at: reader.place(&node.span), except: None })
    };
    names.filter_map(mention).collect()
}
