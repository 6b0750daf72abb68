//! Removals that may be too large for one transaction of etcd.

use arcstr::ArcStr;

use super::{Failure, Fence, Fenced};
use crate::{Key, Store, Tables, Tx, WriteError};

/// The number of parts in a step, unless they are too large for that.
const STEP: usize = 256;

/// Something that can be removed part by part.
#[derive(Debug, Clone)]
pub enum Removal {
    /// A node, by its instances. Each goes together with its checks, so none seems healthier than
    /// it is in between.
    Node(ArcStr),
    /// The keys with a prefix.
    Tree(ArcStr),
    /// A session, by its locks.
    Session(ArcStr),
}

impl Removal {
    fn parts(&self, tables: &Tables) -> Vec<ArcStr> {
        match self {
            Self::Node(name) => tables.each_instance_on(name).map(|row| row.id.clone()).collect(),
            Self::Tree(prefix) => tables.pairs(prefix).map(|pair| pair.key.clone()).collect(),
            Self::Session(id) => tables.held_by(id).map(|pair| pair.key.clone()).collect(),
        }
    }

    fn remove(&self, tx: &mut Tx<'_>, part: &ArcStr) {
        match self {
            Self::Node(name) => drop(tx.delete(Key::Service(name.clone(), part.clone()))),
            Self::Tree(_) => drop(tx.delete(Key::Pair(part.clone()))),
            Self::Session(id) => {
                let held = tx.pair(part).filter(|pair| pair.session == *id).cloned();
                if let Some((session, pair)) = tx.session(id).cloned().zip(held) {
                    tx.forfeit(&session, &pair);
                }
            }
        }
    }
}

impl Store {
    /// Like [`Store::transact_fenced`], for a `change` that makes this removal. If it succeeds but
    /// is too large for etcd, the parts are removed first, in several transactions.
    #[doc(hidden)]
    pub async fn transact_removal<T, E: From<WriteError>>(
        &self,
        removal: &Removal,
        fence: &Fence,
        mut change: impl FnMut(&mut Tx<'_>) -> Result<T, E>,
    ) -> Result<Fenced<T>, E> {
        loop {
            let too_large = match self.attempt(fence, &mut change).await {
                Ok(result) => return result,
                Err(failure @ Failure::TooLarge(_)) => failure,
                Err(failure) => return Err(WriteError::of(failure).into()),
            };
            let parts = removal.parts(&self.read());
            if parts.is_empty() {
                return Err(WriteError::of(too_large).into());
            }
            if self.remove_parts(removal, fence, &parts).await? == Fenced::Lost {
                return Ok(Fenced::Lost);
            }
        }
    }

    /// Like [`Tx::delete`], for a node of any size.
    #[doc(hidden)]
    pub async fn delete_in_steps(&self, key: Key, fence: &Fence) -> Result<Fenced<()>, WriteError> {
        let delete = |tx: &mut Tx<'_>| {
            tx.delete(key.clone());
            Ok(())
        };
        if let Key::Node(name) = &key {
            self.transact_removal(&Removal::Node(name.clone()), fence, delete).await
        } else {
            self.transact_fenced(fence, delete).await
        }
    }

    async fn remove_parts(
        &self,
        removal: &Removal,
        fence: &Fence,
        parts: &[ArcStr],
    ) -> Result<Fenced<()>, WriteError> {
        let (mut rest, mut size) = (parts, STEP);
        while !rest.is_empty() {
            let (step, later) = rest.split_at(size.min(rest.len()));
            let mut remove = |tx: &mut Tx<'_>| {
                for part in step {
                    removal.remove(tx, part);
                }
                Ok::<_, WriteError>(())
            };
            match self.attempt(fence, &mut remove).await {
                Ok(Ok(Fenced::Held { .. })) => rest = later,
                Ok(result) => return result,
                Err(Failure::TooLarge(_)) if step.len() > 1 => size = step.len() / 2,
                Err(failure) if rest.len() == parts.len() => return Err(WriteError::of(failure)),
                Err(failure) => {
                    let (done, all) = (parts.len() - rest.len(), parts.len());
                    let text = format!("{done} of {all} parts were removed; then: {failure}");
                    return Err(WriteError::of(Failure::Unknown(text)));
                }
            }
        }
        Ok(Fenced::Held { value: (), index: self.read().index() })
    }
}
