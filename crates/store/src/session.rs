//! Sessions: leases that locks depend on.

use std::{sync::Arc, time::Duration};

use arcstr::ArcStr;

use rollcall_model::duration::Period;

use super::{
    row::{Behavior, Health, Key, Pair, Session},
    tx::Tx,
};

/// The longest lock delay, as in Consul. Longer ones are reduced to it.
pub const MAX_DELAY: Duration = Duration::from_secs(60);

/// The range of times to live that Consul allows.
const TTL: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(24 * 3600));

/// A session that cannot be created, with Consul's error messages.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Untenable {
    /// Its node is not registered.
    #[error("Missing node registration")]
    Node,
    /// One of its checks is not registered.
    #[error("Missing check '{0}' registration")]
    Check(ArcStr),
    /// One of its checks is critical.
    #[error("Check '{0}' is in critical state")]
    Critical(ArcStr),
    /// Its time to live cannot be parsed.
    #[error("Session TTL '{0}' invalid: {1}")]
    Ttl(ArcStr, rollcall_model::duration::ParseError),
    /// Its time to live, given here in nanoseconds, is too short or too long.
    #[error("Invalid Session TTL '{0}', must be between [10s=24h0m0s]")]
    TtlOutside(u128),
}

impl Session {
    /// The time to live without renewal; `None` if the session lasts until it is destroyed.
    pub fn lifetime(&self) -> Result<Option<Duration>, Untenable> {
        if self.ttl.is_empty() {
            return Ok(None);
        }
        let ttl = self.ttl.parse::<Period>();
        let ttl = ttl.map_err(|error| Untenable::Ttl(self.ttl.clone(), error))?.get();
        match ttl {
            Duration::ZERO => Ok(None),
            ttl if ttl < TTL.0 || ttl > TTL.1 => Err(Untenable::TtlOutside(ttl.as_nanos())),
            ttl => Ok(Some(ttl)),
        }
    }
}

impl Tx<'_> {
    /// Creates a session. Its node and its checks must exist, and none of the checks may be
    /// critical.
    pub fn create_session(&mut self, mut session: Session) -> Result<(), Untenable> {
        session.lifetime()?;
        let node = self.node(&session.node).ok_or(Untenable::Node)?;
        session.node = node.name.clone();
        for id in session.all_checks() {
            match self.check(&session.node, id) {
                None => return Err(Untenable::Check(id.clone())),
                Some(check) if check.status == Health::Critical => {
                    return Err(Untenable::Critical(id.clone()));
                }
                Some(_) => {}
            }
        }
        self.put(session);
        Ok(())
    }

    /// Ends the session with this id, if there is one.
    pub fn destroy_session(&mut self, id: &str) {
        if let Some(session) = self.session(id).cloned() {
            self.end_session(&session);
        }
    }

    /// Ends a session. Its locks are released or deleted, depending on its behaviour, and cannot be
    /// acquired again before the lock delay has passed.
    pub fn end_session(&mut self, session: &Session) {
        let held: Vec<Arc<Pair>> = self.held_by(&session.id).cloned().collect();
        for pair in held {
            self.forfeit(session, &pair);
        }
        self.delete(Key::Session(session.id.clone()));
    }

    /// Takes a lock from a session that ends.
    pub(super) fn forfeit(&mut self, session: &Session, pair: &Pair) {
        let delay = Duration::from_nanos(session.lock_delay).min(MAX_DELAY);
        if !delay.is_zero() {
            self.delay(&pair.key, delay);
        }
        match session.behavior {
            Behavior::Release => drop(self.put(Pair { session: "".into(), ..pair.clone() })),
            Behavior::Delete => drop(self.delete(Key::Pair(pair.key.clone()))),
        }
    }
}
