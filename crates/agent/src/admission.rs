//! The rules for checks that clients register, as opposed to those of the configuration.

use std::sync::{
    OnceLock,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use rollcall_definition::{CheckTls, Context, Naming, Programs, external};
use rollcall_monitor::checks::CheckSpec;
use rollcall_probe::egress;
use rollcall_store::CheckRef;

use super::{reconcile, refused::Refused, validate};

/// What such checks may do. By default they run no programs, and may connect to anywhere.
#[derive(Debug, Default)]
pub struct Admission {
    programs: AtomicBool,
    /// The files that they use for TLS.
    tls: CheckTls,
    /// Can be set late only for the sake of the public `Agent::limit_egress`.
    pub(crate) egress: OnceLock<egress::Policy>,
}

impl Admission {
    pub fn new(programs: bool, tls: CheckTls, egress: egress::Policy) -> Self {
        Self { programs: programs.into(), tls, egress: egress.into() }
    }

    /// For existing checks this takes effect when their instance changes, or after a restart.
    pub fn allow_programs(&self, allowed: bool) {
        self.programs.store(allowed, Relaxed);
    }

    pub(super) fn programs(&self) -> Programs {
        if self.programs.load(Relaxed) { Programs::Allowed } else { Programs::Refused }
    }

    pub(super) fn context(&self) -> Context<'_> {
        Context { origin: egress::Origin::Api, programs: self.programs(), tls: &self.tls }
    }

    /// The probe that a row of an external node asks for, if any, by the rules for the API.
    pub fn external_check(&self, row: CheckRef<'_>) -> Result<Option<CheckSpec>, Refused> {
        let definition = external::definition(row.definition().as_bytes());
        let definition =
            definition.map_err(|why| Refused::Invalid(format!("Invalid check: {why}")));
        let Some(mut definition) = definition? else { return Ok(None) };
        definition.name = Some(row.name.to_string()).filter(|name| !name.is_empty());
        definition.notes = Some(row.notes.to_string()).filter(|notes| !notes.is_empty());
        let naming = Naming { id: row.id().into_owned(), name: row.name.to_string() };
        validate::check(&definition, &naming.id, Programs::Refused)?;
        let context = Context { programs: Programs::Refused, ..self.context() };
        let check = reconcile::assigned(&definition, &naming, context)?;
        validate::destination(&check, self.egress.get())?;
        Ok(Some(check))
    }
}
