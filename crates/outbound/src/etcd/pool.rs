//! Chooses the member that a call goes to, and the next if that one fails.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use super::{
    Error,
    config::Login,
    error::Failure,
    member::{Connection, Member, within},
};
use crate::http::Destination;

/// One connection to each member.
#[derive(Debug)]
pub(super) struct Pool {
    members: Vec<Member>,
    login: Option<Login>,
    /// The member to ask first. Separate pools share it: a watch finds a frozen member before a
    /// write does.
    preferred: Arc<AtomicUsize>,
}

/// How a call is made.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kind {
    /// Of one attempt.
    pub(super) timeout: Duration,
    /// Whether it does no harm if two members act on it.
    pub(super) may_repeat: bool,
}

impl Pool {
    /// `destinations` is not empty.
    pub(super) fn new(destinations: Vec<Destination>, login: Option<Login>) -> Self {
        let members = destinations.into_iter().map(|to| Member::new(to, login.clone())).collect();
        Self { members, login, preferred: Arc::default() }
    }

    /// A pool of other connections to the same members.
    pub(super) fn separate(&self) -> Self {
        Self { preferred: Arc::clone(&self.preferred), ..self.independent() }
    }

    /// The same, with a preference of its own.
    pub(super) fn independent(&self) -> Self {
        let destinations = self.members.iter().map(|member| member.destination.clone()).collect();
        Self::new(destinations, self.login.clone())
    }

    /// The numbers of all members, the preferred one first.
    pub(super) fn order(&self) -> Vec<usize> {
        let first = self.preferred.load(Ordering::Relaxed);
        (first..self.members.len()).chain(0..first).collect()
    }

    /// Asks one member after the other.
    pub(super) async fn call<T, F>(
        &self,
        kind: Kind,
        call: impl Fn(Connection) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        self.call_any(kind, call).await.map(|(_, answer)| answer)
    }

    /// Like [`Pool::call`], and tells which member has answered.
    pub(super) async fn call_any<T, F>(
        &self,
        kind: Kind,
        call: impl Fn(Connection) -> F,
    ) -> Result<(usize, T), Error>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let mut problems = Vec::new();
        for member in self.order() {
            match self.attempt(member, kind.timeout, &call).await {
                Ok(answer) => return Ok((member, answer)),
                Err(Failure::Unconfirmed(text)) if !kind.may_repeat => {
                    return Err(Error::Unknown(text));
                }
                Err(Failure::Unserved(text) | Failure::Unconfirmed(text)) => problems.push(text),
                Err(failure) => return Err(failure.of_read()),
            }
        }
        // So that the text is the same whichever member was asked first.
        problems.sort();
        Err(Error::Unavailable(problems.join("; ")))
    }

    /// Asks one member, once more after a new login if it wants one.
    pub(super) async fn attempt<T, F>(
        &self,
        number: usize,
        timeout: Duration,
        call: &impl Fn(Connection) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let member = &self.members[number];
        let mut may_log_in = self.login.is_some();
        loop {
            let connection = member.connection().await.map_err(|why| self.avoid(number, why))?;
            match within(timeout, Box::pin(call(connection.clone()))).await {
                Ok(answer) => return Ok(answer),
                Err(failure) if may_log_in && connection.lacks_login(&failure) => {
                    member.log_out(&connection);
                    may_log_in = false;
                }
                Err(failure) => {
                    if matches!(failure, Failure::Unconfirmed(_)) {
                        member.discard(&connection);
                    }
                    return Err(self.avoid(number, failure));
                }
            }
        }
    }

    /// If the failure is the member's own, prefers the next member and names this one in the text.
    pub(super) fn avoid(&self, number: usize, mut failure: Failure) -> Failure {
        if let Failure::Unserved(text) | Failure::Unconfirmed(text) = &mut failure {
            *text = format!("{}: {text}", self.members[number].destination.address());
            let next = (number + 1) % self.members.len();
            // Another call may have moved on already.
            self.preferred
                .compare_exchange(number, next, Ordering::Relaxed, Ordering::Relaxed)
                .ok();
        }
        failure
    }

    pub(super) fn prefer(&self, number: usize) {
        self.preferred.store(number, Ordering::Relaxed);
    }
}
