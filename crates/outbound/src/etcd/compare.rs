//! The conditions of a transaction. The revisions and the lease of a key that does not exist are 0.

use super::{
    Keys,
    pb::{
        self,
        compare::{CompareResult, CompareTarget, TargetUnion},
    },
};

pub fn mod_revision(key: impl Into<Vec<u8>>, revision: i64) -> pb::Compare {
    of(Keys::one(key), CompareResult::Equal, TargetUnion::ModRevision(revision))
}

pub fn create_revision(key: impl Into<Vec<u8>>, revision: i64) -> pb::Compare {
    of(Keys::one(key), CompareResult::Equal, TargetUnion::CreateRevision(revision))
}

#[cfg(any(test, feature = "testing"))]
pub fn value(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> pb::Compare {
    of(Keys::one(key), CompareResult::Equal, TargetUnion::Value(value.into()))
}

pub fn lease(key: impl Into<Vec<u8>>, lease: i64) -> pb::Compare {
    of(Keys::one(key), CompareResult::Equal, TargetUnion::Lease(lease))
}

/// Holds unless the key was put after `revision`. It does not notice a deletion.
pub fn unchanged_since(key: impl Into<Vec<u8>>, revision: i64) -> pb::Compare {
    of(Keys::one(key), CompareResult::Less, TargetUnion::ModRevision(revision + 1))
}

/// [`unchanged_since`] for every key with a prefix.
pub fn prefix_unchanged_since(prefix: impl Into<Vec<u8>>, revision: i64) -> pb::Compare {
    of(Keys::prefix(prefix), CompareResult::Less, TargetUnion::ModRevision(revision + 1))
}

fn of(Keys { key, range_end }: Keys, result: CompareResult, with: TargetUnion) -> pb::Compare {
    let target = match with {
        TargetUnion::Version(_) => CompareTarget::Version,
        TargetUnion::CreateRevision(_) => CompareTarget::Create,
        TargetUnion::ModRevision(_) => CompareTarget::Mod,
        TargetUnion::Value(_) => CompareTarget::Value,
        TargetUnion::Lease(_) => CompareTarget::Lease,
    };
    let (result, target) = (result.into(), target.into());
    pb::Compare { result, target, key, range_end, target_union: Some(with) }
}
