//! Warns of names of services that are likely misspelt. Any other name may be registered later.

use rollcall_model::{ServiceName, spelling};

use super::{
    HashMap,
    diagnostic::{Location, Problem},
    read::Reader,
};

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
        if let Some(meant) = meant(name, others.filter(|other| Some(*other) != except)) {
            reader.report(
                Problem::warning(format!("the file has no service `{name}`"))
                    .at(at, "named here")
                    .help(format!("did you mean `{meant}`?")),
            );
        }
    }
}

/// The known name of which an unknown one is likely a misspelling.
pub(super) fn meant<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let lower = name.to_lowercase();
    let others = known.filter(|other| !differ_in_digits(other, name));
    let others = others.map(|other| (spelling::distance(&lower, &other.to_lowercase()), other));
    let (slips, nearest) = others.min()?;
    (slips <= 2.min(name.len() / 4)).then_some(nearest)
}

/// Names such as `web-1` and `web-2` differ on purpose.
fn differ_in_digits(one: &str, other: &str) -> bool {
    let is_no_digit = |it: &char| !it.is_ascii_digit();
    one.chars().filter(is_no_digit).eq(other.chars().filter(is_no_digit))
}
