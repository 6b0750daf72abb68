//! Lets whoever starts some work refuse the transactions that it leads to.
//!
//! A veto sees every row that a transaction has changed, whichever code changed it, while the tables
//! are still locked. So nothing can happen between its decision and the change.

use super::{Change, Tables, Tx, WriteError};

/// Judges the changes of a transaction, given the tables as they are with these changes.
type Veto = Box<dyn Fn(&Tables, &[Change]) -> Result<(), WriteError> + Send>;

tokio::task_local! {
    static VETO: Veto;
}

/// Does `work`, and rolls back each of its transactions for which `veto` fails. Tasks that it spawns
/// are not affected.
pub fn with_veto<F: Future>(veto: Veto, work: F) -> impl Future<Output = F::Output> {
    VETO.scope(veto, work)
}

/// Asks the veto of the current work, if it has one.
pub(super) fn ask(tx: &Tx<'_>) -> Result<(), WriteError> {
    VETO.try_with(|veto| veto(tx, tx.changes())).unwrap_or(Ok(()))
}
