//! Where rows are in etcd, and how they are encoded.

use arcstr::ArcStr;
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};

use rollcall_outbound::etcd::pb;

use super::index;
use crate::{Key, Row, folded, row::Stamp};

/// The version of values. Fields may be added without changing it.
const VERSION: u32 = 1;

/// The names of the keys under a cluster's prefix.
#[derive(Debug, Clone)]
pub(super) struct Keys {
    prefix: String,
    /// What a mirror follows.
    pub(super) catalog: String,
    /// Put by every write.
    pub(super) head: String,
    /// Put by every daemon that has listed the rows.
    pub(super) epoch: String,
}

impl Keys {
    pub(super) fn new(prefix: &str) -> Self {
        let catalog = format!("{prefix}catalog/");
        let (head, epoch) = (format!("{catalog}head"), format!("{catalog}epoch"));
        Self { prefix: prefix.to_owned(), catalog, head, epoch }
    }

    /// The key of a row. That of a pair or note is also the prefix of all that begin like it.
    pub(super) fn of(&self, key: &Key) -> String {
        let catalog = &self.catalog;
        match key {
            Key::Node(name) => self.on_node(name) + "node",
            Key::Service(node, id) => format!("{}service/{id}", self.on_node(node)),
            Key::Check(node, id) => format!("{}check/{id}", self.on_node(node)),
            Key::Coordinate(node, segment) => format!("{}coordinate/{segment}", self.on_node(node)),
            Key::Pair(key) => format!("{catalog}kv/{key}"),
            Key::Session(id) => format!("{catalog}sessions/{id}"),
            Key::Tombstone(id) => format!("{catalog}tombstones/{id}"),
            Key::Note(name) => format!("{catalog}notes/{name}"),
        }
    }

    /// The prefix of a node and of everything on it.
    pub(super) fn on_node(&self, name: &str) -> String {
        format!("{}nodes/{}/", self.catalog, folded(name).replace('%', "%25").replace('/', "%2F"))
    }

    /// The row that is stored under a key, with its node in lower case.
    pub(super) fn parse(&self, key: &[u8]) -> Option<Key> {
        let (kind, rest) =
            str::from_utf8(key).ok()?.strip_prefix(&self.catalog)?.split_once('/')?;
        Some(match kind {
            "kv" => Key::Pair(rest.into()),
            "sessions" => Key::Session(rest.into()),
            "tombstones" => Key::Tombstone(rest.into()),
            "notes" => Key::Note(rest.into()),
            "nodes" => {
                let (node, rest) = rest.split_once('/')?;
                let node = ArcStr::from(percent_decode_str(node).decode_utf8().ok()?);
                match rest.split_once('/') {
                    None if rest == "node" => Key::Node(node),
                    Some(("service", id)) => Key::Service(node, id.into()),
                    Some(("check", id)) => Key::Check(node, id.into()),
                    Some(("coordinate", segment)) => Key::Coordinate(node, segment.into()),
                    None | Some(_) => return None,
                }
            }
            _ => return None,
        })
    }

    /// The key that is put whenever a row joins a set that is not a range of keys. Sets share
    /// 65,536 such keys, which therefore need never be deleted.
    pub(super) fn guard(&self, set: &str) -> String {
        format!("{}guards/{:04x}", self.prefix, crc32fast::hash(set.as_bytes()) & 0xffff)
    }

    /// A key that never exists.
    pub(super) fn absent(&self, number: usize) -> String {
        format!("{}absent/{number}", self.prefix)
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Value {
    v: u32,
    row: Row,
}

/// A row as a value, without its stamp.
pub(super) fn encode(row: Row) -> Vec<u8> {
    let value = Value { v: VERSION, row: row.stamped(Stamp::default()) };
    serde_json::to_vec(&value).expect("texts and numbers under string keys are JSON")
}

/// The row in a value, stamped with the revisions of its key.
pub(super) fn decode(keys: &Keys, stored: &pb::KeyValue) -> Result<Row, String> {
    let mut reader = serde_json::Deserializer::from_slice(&stored.value);
    // As in the store's files: depth is limited where rows come in.
    reader.disable_recursion_limit();
    let Value { v, row } = Value::deserialize(&mut reader).map_err(|error| error.to_string())?;
    if v != VERSION {
        return Err(format!("its version is {v}, and this release reads {VERSION}"));
    }
    if keys.of(&row.key()).as_bytes() != stored.key {
        return Err("the row belongs under another key".to_owned());
    }
    let (create, modify) = (index(stored.create_revision), index(stored.mod_revision));
    Ok(row.stamped(Stamp { create, modify }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::Pair;

    #[test]
    fn a_key_names_its_row_whatever_is_in_the_names() {
        let keys = Keys::new("/p/");
        for name in ["a", "a/node", "a%2Fb", "ü/service/x", ""] {
            let (node, id) = (ArcStr::from(folded(name)), ArcStr::from(name));
            for key in [
                Key::Node(node.clone()),
                Key::Service(node.clone(), id.clone()),
                Key::Check(node.clone(), id.clone()),
                Key::Coordinate(node, id.clone()),
                Key::Pair(id.clone()),
                Key::Session(id.clone()),
                Key::Tombstone(id.clone()),
                Key::Note(id),
            ] {
                assert_eq!(keys.parse(keys.of(&key).as_bytes()), Some(key));
            }
        }
        assert_eq!(keys.of(&Key::Node("Db/1".into())), "/p/catalog/nodes/db%2F1/node");
        assert_eq!(keys.parse(keys.head.as_bytes()), None);
    }

    #[test]
    fn a_value_is_read_only_under_its_key_and_in_a_known_version() {
        let keys = Keys::new("/p/");
        let row = Row::from(Pair { key: "k".into(), flags: 7, ..Pair::default() });
        let stored = pb::KeyValue {
            key: keys.of(&row.key()).into(),
            value: encode(row.clone()),
            create_revision: 3,
            mod_revision: 5,
            ..pb::KeyValue::default()
        };
        assert_eq!(decode(&keys, &stored), Ok(row.stamped(Stamp { create: 3, modify: 5 })));
        let moved = pb::KeyValue { key: "/p/catalog/kv/other".into(), ..stored.clone() };
        assert!(decode(&keys, &moved).unwrap_err().contains("another key"));
        let value = String::from_utf8(stored.value.clone()).unwrap().replace("\"v\":1", "\"v\":2");
        let newer = pb::KeyValue { value: value.into(), ..stored };
        assert!(decode(&keys, &newer).unwrap_err().contains("version is 2"));
    }
}
