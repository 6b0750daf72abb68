//! The caller of a request, and the questions that can be asked about its permissions.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use arcstr::ArcStr;
use axum::extract::FromRequestParts;
use http::{Extensions, request::Parts};
use tokio_util::sync::CancellationToken;

use super::{Digest, Level, Resource, role::Role};

/// How many characters of a name appear in a refusal.
const MAX_SHOWN: usize = 200;

/// Who sent a request. The default stands for anybody while access control is off, and may do
/// everything.
#[derive(Debug, Clone, Default)]
pub(crate) struct Caller(Option<Arc<Identity>>);

#[derive(Debug, Default)]
struct Identity {
    name: Option<ArcStr>,
    role: Arc<Role>,
    has_wrong_token: bool,
    /// Differs for every identity, and whenever its role changes.
    serial: u64,
    /// Derived from the name alone, and stored with registrations.
    owner: u64,
    revoked: CancellationToken,
}

impl Identity {
    /// Whether it is `old`, with at least the same permissions.
    fn continues(&self, old: &Self) -> bool {
        self.name == old.name && self.role.covers(&old.role)
    }
}

impl Caller {
    /// A caller with a role. `old` had the same token or certificate under the previous policy.
    pub(super) fn new(name: Option<&ArcStr>, role: &Arc<Role>, old: Option<&Self>) -> Self {
        static SERIAL: AtomicU64 = AtomicU64::new(1);
        let owner = |name: &ArcStr| {
            let Digest(hash) = Digest::of(name.as_bytes());
            u64::from_be_bytes(std::array::from_fn(|at| hash[at])).max(1)
        };
        let mut identity = Identity {
            name: name.cloned(),
            role: Arc::clone(role),
            serial: SERIAL.fetch_add(1, Relaxed),
            owner: name.map_or(0, owner),
            ..Identity::default()
        };
        if let Some(old) = old.and_then(|old| old.0.as_ref()).filter(|old| identity.continues(old))
        {
            identity.revoked = old.revoked.clone();
        }
        Self(Some(Arc::new(identity)))
    }

    /// A caller without a name that may read everything, and change nothing.
    pub(crate) fn reader() -> Self {
        Self::new(None, &Arc::new(Role::uniform(Level::Read)), None)
    }

    pub(super) fn with_wrong_token() -> Self {
        Self(Some(Arc::new(Identity { has_wrong_token: true, ..Identity::default() })))
    }

    /// Ends its requests, unless `new` is the same caller with at least the same permissions.
    pub(super) fn revoke_unless_continued(&self, new: Option<&Self>) {
        let new = new.and_then(|new| new.0.as_ref());
        if let Some(old) = self.0.as_ref().filter(|old| !new.is_some_and(|new| new.continues(old)))
        {
            old.revoked.cancel();
        }
    }

    /// The caller of the request with these extensions.
    pub(crate) fn of(extensions: &Extensions) -> Self {
        extensions.get::<Self>().cloned().unwrap_or_default()
    }

    /// The name of its token or certificate; `None` if it is anonymous or access control is off.
    pub(crate) fn name(&self) -> Option<&ArcStr> {
        self.0.as_ref()?.name.as_ref()
    }

    /// Whether access control is on.
    pub(crate) const fn is_checked(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn has_wrong_token(&self) -> bool {
        self.0.as_ref().is_some_and(|identity| identity.has_wrong_token)
    }

    /// What tells its cached responses from those of others; `None` if access control is off.
    pub(crate) fn cache_key(&self) -> Option<u64> {
        self.0.as_ref().map(|identity| identity.serial)
    }

    /// What marks its registrations and requests as its own, even after a restart or with another
    /// token: zero if it is anonymous, `None` if access control is off.
    pub(crate) fn owner(&self) -> Option<u64> {
        self.0.as_ref().map(|identity| identity.owner)
    }

    /// Resolves once a reload has taken a permission from it.
    pub(crate) async fn revoked(&self) {
        match &self.0 {
            Some(identity) => identity.revoked.cancelled().await,
            None => std::future::pending().await,
        }
    }

    pub(crate) fn is_revoked(&self) -> bool {
        self.0.as_ref().is_some_and(|identity| identity.revoked.is_cancelled())
    }

    fn has(&self, test: impl FnOnce(&Role) -> bool) -> bool {
        self.0.as_ref().is_none_or(|identity| test(&identity.role))
    }

    /// Whether it has a permission on this name.
    pub(crate) fn may(&self, level: Level, resource: Resource, name: &str) -> bool {
        self.has(|role| role.level(resource, name) >= level)
    }

    /// Whether it may read this name.
    pub(crate) fn reads(&self, resource: Resource, name: &str) -> bool {
        self.may(Level::Read, resource, name)
    }

    /// Whether it has a permission on at least one name.
    pub(crate) fn may_any(&self, level: Level, resource: Resource) -> bool {
        self.has(|role| role.has_any(level, resource))
    }

    /// Whether it has a permission on all names with this prefix.
    pub(crate) fn may_all(&self, level: Level, resource: Resource, prefix: &str) -> bool {
        self.has(|role| role.has_all(level, resource, prefix))
    }

    /// Requires a permission on a name. The refusal shows the name only to those who may read it,
    /// since it may have been looked up.
    pub(crate) fn require(
        &self,
        level: Level,
        resource: Resource,
        name: &str,
    ) -> Result<(), Denied> {
        // The body of a request may arrive long after its head.
        if level == Level::Write && self.is_revoked() {
            return Err(Denied::revoked());
        }
        if self.may(level, resource, name) {
            return Ok(());
        }
        let what = format!("{}: {:?}", resource.as_str(), cut(name));
        if self.reads(resource, name) {
            return Err(self.lacks(level, &what));
        }
        let message =
            self.lacks(level, &format!("{} for this request", resource.as_str())).to_string();
        Err(Denied(Arc::new(Reason { message, logged: self.lacks(level, &what).to_string() })))
    }

    /// Requires a permission on all names with this prefix.
    pub(crate) fn require_all(
        &self,
        level: Level,
        resource: Resource,
        prefix: &str,
    ) -> Result<(), Denied> {
        if self.may_all(level, resource, prefix) {
            return Ok(());
        }
        Err(self.lacks(level, &format!("all {}: {:?}", resource.as_str(), cut(prefix) + "*")))
    }

    /// The refusal for want of a permission.
    pub(super) fn lacks(&self, level: Level, what: &str) -> Denied {
        if self.has_wrong_token() {
            // Consul's clients recognise these words, as they do "Permission denied".
            return Denied::new("ACL not found".to_owned());
        }
        Denied::because(&match self.name() {
            Some(name) => format!("{name:?} lacks {level} on {what}"),
            None => format!("a request without a token lacks {level} on {what}"),
        })
    }
}

/// The beginning of a name that a client has chosen.
pub(super) fn cut(name: &str) -> String {
    name.chars().take(MAX_SHOWN).collect()
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(&parts.extensions))
    }
}

/// Why a request is refused. It is displayed as the client is told.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{}", .0.message)]
pub(crate) struct Denied(Arc<Reason>);

#[derive(Debug)]
struct Reason {
    message: String,
    logged: String,
}

impl Denied {
    fn new(message: String) -> Self {
        Self(Arc::new(Reason { logged: message.clone(), message }))
    }

    pub(super) fn because(reason: &str) -> Self {
        Self::new(format!("Permission denied: {reason}"))
    }

    pub(crate) fn revoked() -> Self {
        Self::because("a reload has revoked permissions that this request began with")
    }

    /// The reason in full, for the log.
    pub(super) fn logged(&self) -> &str {
        &self.0.logged
    }
}
