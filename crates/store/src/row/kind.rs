//! Keys and rows of any kind.

use std::sync::Arc;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use super::{Check, Coordinate, Node, Note, Pair, Service, Session, Stamp, Tombstone};

/// Identifies a row.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Key {
    /// A node, by its name.
    Node(ArcStr),
    /// An instance, by its node and id.
    Service(ArcStr, ArcStr),
    /// A check, by its node and id.
    Check(ArcStr, ArcStr),
    /// A key-value pair, by its key.
    Pair(ArcStr),
    /// A session, by its id.
    Session(ArcStr),
    /// A deregistered instance, by its id.
    Tombstone(ArcStr),
    /// A note, by its name.
    Note(ArcStr),
    /// A network coordinate, by its node and segment.
    Coordinate(ArcStr, ArcStr),
}

/// A row of any kind, shared.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Row {
    /// A node.
    Node(Arc<Node>),
    /// An instance.
    Service(Arc<Service>),
    /// A check.
    Check(Arc<Check>),
    /// A key-value pair.
    Pair(Arc<Pair>),
    /// A session.
    Session(Arc<Session>),
    /// A deregistered instance.
    Tombstone(Arc<Tombstone>),
    /// An internal value of the daemon.
    Note(Arc<Note>),
    /// A network coordinate of a node.
    Coordinate(Arc<Coordinate>),
}

macro_rules! each {
    ($row:expr, $bound:ident => $body:expr) => {
        match $row {
            Row::Node($bound) => $body,
            Row::Service($bound) => $body,
            Row::Check($bound) => $body,
            Row::Pair($bound) => $body,
            Row::Session($bound) => $body,
            Row::Tombstone($bound) => $body,
            Row::Note($bound) => $body,
            Row::Coordinate($bound) => $body,
        }
    };
}

impl Row {
    /// The key that identifies the row.
    pub fn key(&self) -> Key {
        match self {
            Self::Node(row) => Key::Node(row.name.clone()),
            Self::Service(row) => Key::Service(row.node.clone(), row.id.clone()),
            Self::Check(row) => Key::Check(row.node.clone(), row.id.clone()),
            Self::Pair(row) => Key::Pair(row.key.clone()),
            Self::Session(row) => Key::Session(row.id.clone()),
            Self::Tombstone(row) => Key::Tombstone(row.service.id.clone()),
            Self::Note(row) => Key::Note(row.name.clone()),
            Self::Coordinate(row) => Key::Coordinate(row.node.clone(), row.segment.clone()),
        }
    }

    /// Whether clients see the same in both rows. The first result of a check may confirm the status
    /// that it was registered with.
    pub fn looks_like(&self, other: &Self) -> bool {
        let (Self::Check(one), Self::Check(other)) = (self, other) else { return self == other };
        let Check { judged, since, .. } = **other;
        one.status == other.status
            && one.output == other.output
            && Check { judged, since, ..Check::clone(one) } == **other
    }

    /// About how many bytes its long texts and values have.
    pub fn size(&self) -> usize {
        match self {
            Self::Check(row) => row.output.len() + row.definition.len(),
            Self::Pair(row) => row.key.len() + row.value.len(),
            Self::Tombstone(row) => row.checks.iter().map(|check| check.definition.len()).sum(),
            Self::Node(_)
            | Self::Service(_)
            | Self::Session(_)
            | Self::Note(_)
            | Self::Coordinate(_) => 0,
        }
    }

    /// When the row was created and last changed.
    pub fn stamp(&self) -> Stamp {
        each!(self, row => row.stamp)
    }

    /// The same row with another stamp.
    #[must_use]
    pub fn stamped(mut self, stamp: Stamp) -> Self {
        each!(&mut self, row => Arc::make_mut(row).stamp = stamp);
        self
    }
}

macro_rules! into_row {
    ($($kind:ident),+) => {
        $(impl From<$kind> for Row {
            fn from(row: $kind) -> Self {
                Self::$kind(Arc::new(row))
            }
        })+
    };
}

into_row!(Node, Service, Check, Pair, Session, Tombstone, Note, Coordinate);
