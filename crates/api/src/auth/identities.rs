//! The callers that a policy knows, and what becomes of them when it is replaced.
//!
//! A certificate is known by the first of its alternative names that is listed, or else by its
//! common name.

use std::{collections::HashMap, sync::Arc};

use arcstr::ArcStr;
use foldhash::fast::RandomState;

use super::{Caller, Digest, Policy, policy::Holder, role::Role};
use crate::tls::ClientNames;

/// The callers of one policy.
#[derive(Debug)]
pub(super) struct Identities {
    tokens: HashMap<Digest, Caller, RandomState>,
    certificates: HashMap<ArcStr, Caller, RandomState>,
    anonymous: Caller,
    /// Whoever sends a token that is not known.
    stranger: Caller,
    dns: Caller,
}

impl Identities {
    /// Those who lose no permission that they had under the `old` policy go on undisturbed.
    pub(super) fn new(policy: &Policy, old: Option<&Self>) -> Self {
        let named = |holder: &Holder, old| Caller::new(Some(&holder.name), &holder.role, old);
        let nameless = |role: &Arc<Role>, old| Caller::new(None, role, old);
        let tokens = policy.tokens.iter().map(|(digest, holder)| {
            (*digest, named(holder, old.and_then(|old| old.tokens.get(digest))))
        });
        let certificates = policy.certificates.iter().map(|(name, holder)| {
            (name.clone(), named(holder, old.and_then(|old| old.certificates.get(name))))
        });
        Self {
            tokens: tokens.collect(),
            certificates: certificates.collect(),
            anonymous: nameless(&policy.anonymous, old.map(|old| &old.anonymous)),
            stranger: Caller::with_wrong_token(),
            dns: nameless(&policy.dns, None),
        }
    }

    /// Revokes the callers that have lost a permission under the `new` policy.
    pub(super) fn revoke_for(&self, new: &Self) {
        for (digest, caller) in &self.tokens {
            caller.revoke_unless_continued(new.tokens.get(digest));
        }
        for (name, caller) in &self.certificates {
            caller.revoke_unless_continued(new.certificates.get(name));
        }
        self.anonymous.revoke_unless_continued(Some(&new.anonymous));
    }

    pub(super) fn by_token(&self, digest: &Digest) -> &Caller {
        self.tokens.get(digest).unwrap_or(&self.stranger)
    }

    /// The first of the certificate's names that is known decides.
    pub(super) fn by_certificate(&self, names: Option<&ClientNames>) -> &Caller {
        let mut names = names.into_iter().flat_map(|names| names.0.iter());
        names.find_map(|name| self.certificates.get(name.as_str())).unwrap_or(&self.anonymous)
    }

    pub(super) const fn dns(&self) -> &Caller {
        &self.dns
    }
}
