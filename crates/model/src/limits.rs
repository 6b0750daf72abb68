//! The limits on what clients and files can multiply. `docs/reference/limits.md` lists them.
//!
//! They apply where data comes in, never to what is read from the data directory.
//!
//! A row that is beyond one is loaded, probed and served, and can be updated and removed. An
//! instance or node with too many checks gets no further one.

/// Most checks of one instance, and of one node itself.
pub const MAX_CHECKS: usize = 1000;

/// Most aliases among them. Each may depend on all others.
pub const MAX_ALIASES: usize = 128;

/// Most aliases that are resolved to find the status of one.
pub const MAX_ALIASES_RESOLVED: usize = 256;

/// Most entries of a list or map, such as tags, metadata or headers.
pub(crate) const MAX_ENTRIES: usize = 1000;

/// Most bytes of these entries together.
pub(crate) const MAX_ENTRIES_SIZE: usize = 64 << 10;

/// Most bytes of an address, or of a name that is no id. A check's default id and name, which contain
/// an id, fit.
pub const MAX_NAME: usize = 1024;

/// Most bytes of a key in the key-value store.
pub const MAX_KEY: usize = 8 << 10;

/// Most items of any list in a request body. An item of two bytes can take a kilobyte when decoded.
pub const MAX_JSON_ITEMS: usize = 10_000;

/// Most `tag` parameters of a query, and most `node-meta` parameters.
pub const MAX_SELECTORS: usize = 64;

/// Most bytes that a response repeats: a node and its checks with each instance, an instance's tags
/// with each check.
pub const MAX_REPEATED: usize = 256 << 20;

/// What each instance or check may repeat without counting towards [`MAX_REPEATED`], in bytes. So no
/// number of ordinary instances reaches it.
pub const FREELY_REPEATED: usize = 4 << 10;

/// Something is beyond its limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("too many {unit}{what}: {found}; the limit is {limit}")]
pub struct Exceeded {
    unit: &'static str,
    what: &'static str,
    found: usize,
    limit: usize,
}

/// Checks a number of things.
pub fn count(what: &'static str, found: usize, limit: usize) -> Result<(), Exceeded> {
    if found > limit { Err(Exceeded { unit: "", what, found, limit }) } else { Ok(()) }
}

/// Checks a size in bytes.
pub fn size(what: &'static str, found: usize, limit: usize) -> Result<(), Exceeded> {
    count(what, found, limit).map_err(|exceeded| Exceeded { unit: "bytes in ", ..exceeded })
}

/// Checks the number of strings in a list, and their total size.
pub fn list(
    what: &'static str,
    items: impl IntoIterator<Item: AsRef<str>>,
) -> Result<(), Exceeded> {
    map(what, items.into_iter().map(|item| (item, "")))
}

/// Checks the number of entries in a map, and their total size.
pub fn map<K: AsRef<str>, V: AsRef<str>>(
    what: &'static str,
    entries: impl IntoIterator<Item = (K, V)>,
) -> Result<(), Exceeded> {
    let (mut found, mut bytes) = (0, 0);
    for (key, value) in entries {
        found += 1;
        bytes += key.as_ref().len() + value.as_ref().len();
    }
    count(what, found, MAX_ENTRIES)?;
    size(what, bytes, MAX_ENTRIES_SIZE)
}
