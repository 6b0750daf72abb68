//! Tells how consumers see a check or an instance, whoever publishes it.

use std::collections::HashMap;

use arcstr::ArcStr;

use rollcall_judge::policy::{damping, guard};
use rollcall_model::{CheckKey, Status};
use rollcall_monitor::checks;
use rollcall_store::{CheckRef, row::Health};

use super::{
    Publisher,
    holds::{Holds, Standing, status},
};
use crate::{
    Delegate, output,
    rows::{self, key},
};

impl Publisher {
    fn all_holds(&self) -> impl Iterator<Item = &Holds> {
        [&self.holds].into_iter().chain(self.delegate.as_deref().map(Delegate::holds))
    }

    fn delegate_of(&self, check: &checks::Check) -> Option<&dyn Delegate> {
        self.delegate.as_deref().filter(|_| check.slot.is_shared())
    }

    /// Sets the limits of the guard and the damping.
    pub fn configure_holds(&self, guard: &guard::Config, damping: &damping::Config) {
        self.all_holds().for_each(|holds| holds.configure(guard.clone(), damping.clone()));
    }

    /// How consumers see a check; `None` if there is no such check.
    pub fn standing(&self, of: &CheckKey) -> Option<Standing> {
        let check = self.local.check_table.check(of)?;
        if let Some(delegate) = self.delegate_of(&check) {
            let published = rows::published(delegate.published(&check)?.status);
            return Some(delegate.holds().standing(of, published));
        }
        let published = {
            let tables = self.local.store.read();
            let row = tables.check_ref(&self.local.node, &check.public_id())?;
            (key(row).as_ref() == Some(of)).then(|| rows::published(row.status))?
        };
        Some(self.holds.standing(of, published))
    }

    /// How consumers see all checks that are held back or flapping.
    pub fn standings(&self) -> HashMap<CheckKey, Standing> {
        let keys = self.all_holds().flat_map(Holds::pending);
        keys.filter_map(|key| Some((key.clone(), self.standing(&key)?))).collect()
    }

    /// The published status of an instance.
    pub fn published(&self, view: &checks::InstanceView) -> Status {
        if view.maintenance.is_some() {
            return Status::Maintenance;
        }
        rollcall_judge::worst(view.checks.iter().map(|check| {
            let delegated = self.delegate_of(check).and_then(|delegate| delegate.published(check));
            if let Some(row) = delegated.filter(|row| row.judged) {
                return status(rows::published(row.status));
            }
            let tables = self.local.store.read();
            let row = tables.check_ref(&self.local.node, &check.public_id());
            row.and_then(rows::verdict).map_or(Status::Unknown, status)
        }))
    }

    /// The observed status of a check and its latest output, which may not have been published yet;
    /// `None` if its row tells all there is.
    pub fn freshest(&self, row: CheckRef<'_>) -> Option<(Health, ArcStr)> {
        let check = self.local.check_table.check(&key(row)?)?;
        let stats = check.slot.read();
        let (reported, published) = (self.output(&check, &stats), row.output());
        let text = reported.as_deref().unwrap_or_else(|| row.remarks().strip(&published));
        let (output, _) = output::worded(text, &stats, None);
        Some((rows::health(stats.verdict)?, output))
    }
}
