//! Access control: who is asking, and what they may do.
//!
//! [`Access`] identifies the `Caller` of a request by its token or client certificate. Every
//! decision is a question to the caller's role, asked at three points:
//!
//! 1. Before the handler runs, the caller must meet the rule of the route (`rule`, `gate`).
//! 2. The handler requires permissions on the names that it is given, and leaves out of lists what
//!    the caller may not read.
//! 3. Whatever a request writes to the store, and by whichever path, the caller must be allowed to
//!    write every row that changes (`rows`).
//!
//! Without `auth` in the configuration, every caller may do everything, or on `web_listen` read
//! everything. Requests from browsers are checked either way (`browser`).

use std::{net::IpAddr, sync::Arc};

use arc_swap::ArcSwap;
use http::{Extensions, HeaderMap};

use rollcall_outbound::datacenters::FORWARDED;

use super::tls::ClientNames;

mod audit;
pub(super) mod browser;
mod caller;
mod config;
mod dns;
pub(super) mod gate;
mod identities;
mod policy;
mod role;
mod rows;
pub(super) mod rule;
#[cfg(test)]
mod tests;
pub mod token;

pub(crate) use self::caller::Caller;
pub(super) use self::{audit::AuditLine, caller::Denied, role::Resource};
pub use self::{
    browser::AllowedHost,
    config::{ClientCertificate, Config, RoleConfig, Token},
    dns::Permitted,
    policy::{Policy, validate_name},
    role::{Grants, Level},
    token::Digest,
};

use self::{audit::Audit, identities::Identities};

/// Who may use the API. Clones share their state, and follow reloads. By default, everybody may.
#[derive(Debug, Clone, Default)]
pub struct Access(Arc<AccessState>);

#[derive(Debug, Default)]
struct AccessState {
    /// `None` if access control is off.
    identities: Option<ArcSwap<Identities>>,
    hosts: ArcSwap<Vec<AllowedHost>>,
    audit: Audit,
}

impl Access {
    /// Enforces a policy, if there is one, and lets browsers use these further host names.
    #[doc(hidden)]
    pub fn new(policy: Option<&Policy>, hosts: &[AllowedHost]) -> Self {
        Self(Arc::new(AccessState {
            identities: policy.map(|policy| ArcSwap::from_pointee(Identities::new(policy, None))),
            hosts: ArcSwap::from_pointee(hosts.to_vec()),
            audit: Audit::default(),
        }))
    }

    /// Applies new settings, and ends the requests of callers that lose a permission. It does not
    /// turn access control on or off.
    #[doc(hidden)]
    pub fn reload(&self, policy: Option<&Policy>, hosts: &[AllowedHost]) {
        self.0.hosts.store(Arc::new(hosts.to_vec()));
        if let (Some(identities), Some(policy)) = (&self.0.identities, policy) {
            let new = Arc::new(Identities::new(policy, Some(&identities.load())));
            identities.swap(Arc::clone(&new)).revoke_for(&new);
        }
    }

    /// The caller of a request; `None` if access control is off.
    pub(super) fn identify(
        &self,
        query: Option<&str>,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Option<Caller> {
        let identities = self.0.identities.as_ref()?.load();
        let caller = match token::presented(query, headers) {
            Some(digest) => identities.by_token(&digest),
            // The certificate is that of the daemon in between.
            None if headers.contains_key(FORWARDED) => identities.by_certificate(None),
            None => identities.by_certificate(extensions.get::<ClientNames>()),
        };
        Some(caller.clone())
    }

    /// Logs a refused request. Returns whether the client has sent too many wrong tokens, in which
    /// case this takes a while.
    pub(super) async fn refuse(
        &self,
        (caller, client): (&Caller, Option<IpAddr>),
        request: &str,
        denied: &Denied,
    ) -> bool {
        self.0.audit.refused(caller, client, request, denied);
        caller.has_wrong_token() && self.0.audit.slow_down(client).await
    }

    /// The caller that DNS answers as.
    fn dns(&self) -> Caller {
        let identities = self.0.identities.as_ref();
        identities.map(|identities| identities.load().dns().clone()).unwrap_or_default()
    }
}
