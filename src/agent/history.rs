//! Keeps the latest transitions across restarts.
//!
//! They are stored as notes, in a ring of the same size as the event log's. Notes have no index, so
//! writing them wakes nobody.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::{
    model::{
        Answer, Cause, CheckKey, Observation, Outcome, Phase, Phases, Publication, Reason,
        Registered, Serving, Status, Transition, clock::Timestamp,
    },
    monitor::events::{self, Event},
    runtime::tasks::Progress,
    store::{Key, Store, WriteError, row::Note},
};

/// The prefix of the notes' names.
const NAME: &str = "event/";

/// Transitions written in one transaction.
const CHUNK: usize = 512;

/// The wait before retrying a failed write.
const PAUSE: Duration = Duration::from_secs(1);

/// Copies transitions from the event log to the store.
#[derive(Debug)]
pub(crate) struct History {
    store: Arc<Store>,
    events: events::Log,
    /// The sequence number up to which transitions are stored.
    stored: Progress,
}

impl History {
    pub(super) fn new(store: Arc<Store>, events: events::Log) -> Self {
        Self { store, events, stored: Progress::idle() }
    }

    /// Waits until all transitions up to this sequence number are stored.
    pub(super) async fn wait_for(&self, sequence: u64) {
        self.stored.wait_for(sequence).await;
    }

    /// The stored transitions.
    pub(super) fn load(&self) -> Vec<Event> {
        let tables = self.store.read();
        let stored = tables.notes(NAME).map(|note| serde_json::from_str::<Stored>(&note.text));
        stored.filter_map(|stored| stored.ok()?.read()).collect()
    }

    /// Stores all transitions after this sequence number until `stop`, and then those that remain.
    /// After a failed write they are read from the event log again, which keeps as many as are
    /// stored.
    pub(crate) async fn run(
        self: Arc<Self>,
        mut written: u64,
        capacity: usize,
        stop: CancellationToken,
    ) {
        if capacity == 0 {
            return stop.cancelled().await;
        }
        if let Err(error) = self.trim_history(capacity).await {
            warn!(error = &error as &dyn std::error::Error, "Cannot trim event history");
        }
        let (_, mut coming) = self.events.follow(written);
        self.stored.reach(written);
        loop {
            written = self.catch_up(written, capacity, &stop).await;
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                // It does not matter whether this is one event or several were missed: the log has
                // them.
                event = coming.next() => if event.is_none() { break },
            }
        }
        self.catch_up(written, capacity, &stop).await;
        self.stored.end();
    }

    /// Stores all events after a sequence number, retrying as often as necessary, but only once
    /// after `stop`. Returns the sequence number up to which everything is stored.
    async fn catch_up(&self, mut written: u64, capacity: usize, stop: &CancellationToken) -> u64 {
        loop {
            let events = self.events.after(written);
            if events.is_empty() {
                return written;
            }
            for some in events.chunks(CHUNK) {
                if let Err(error) = self.write_down(some, capacity).await {
                    warn!(
                        error = &error as &dyn std::error::Error,
                        "Cannot save event history; will retry"
                    );
                    // Nobody has to wait for it.
                    self.stored.end();
                    if stop.is_cancelled() {
                        return written;
                    }
                    tokio::select! {
                        () = stop.cancelled() => {}
                        () = tokio::time::sleep(PAUSE) => {}
                    }
                    break;
                }
                written = some.last().map_or(written, |event| event.sequence);
                self.stored.reach(written);
            }
        }
    }

    async fn write_down(&self, events: &[Arc<Event>], capacity: usize) -> Result<(), WriteError> {
        self.store
            .write(|tx| {
                for event in events {
                    let slot = event.sequence % u64::try_from(capacity).unwrap_or(u64::MAX);
                    let text = serde_json::to_string(&Stored::of(event)).unwrap_or_default().into();
                    tx.put(Note {
                        name: format!("{NAME}{slot:08}").into(),
                        text,
                        ..Note::default()
                    });
                }
                Ok(())
            })
            .await
    }

    /// Deletes transitions beyond the capacity, which may have been reduced.
    async fn trim_history(&self, capacity: usize) -> Result<(), WriteError> {
        let end = format!("{NAME}{capacity:08}");
        self.store
            .write(|tx| {
                let beyond = tx.notes(NAME).filter(|note| *note.name >= *end);
                let beyond: Vec<_> = beyond.map(|note| note.name.clone()).collect();
                for name in beyond {
                    tx.delete(Key::Note(name));
                }
                Ok(())
            })
            .await
    }
}

/// A transition as stored.
#[derive(Debug, Serialize, Deserialize)]
struct Stored {
    sequence: u64,
    service: String,
    instance: String,
    check: String,
    from: String,
    to: String,
    at: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    operator: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    probe: Option<Probe>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    registered: Option<(String, String)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    published: Option<(String, String)>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Probe {
    consecutive: u32,
    started: i64,
    nanos: u64,
    outcome: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    http: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    grpc: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    peer: Option<SocketAddr>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    detail: Option<Box<str>>,
    #[serde(default)]
    phases: Vec<u64>,
}

impl Stored {
    fn of(event: &Event) -> Self {
        let transition = &event.transition;
        let (mut operator, mut probe, mut registered, mut published) = (None, None, None, None);
        match &transition.cause {
            Cause::Probe { observation, consecutive } => {
                probe = Some(Probe::of(observation, *consecutive));
            }
            Cause::Operator { reason } => operator = Some(reason.to_string()),
            Cause::Registration { what, detail } => {
                registered = Some((what.to_string(), detail.to_string()));
            }
            Cause::Publication { what, detail } => {
                published = Some((what.to_string(), detail.to_string()));
            }
        }
        Self {
            sequence: event.sequence,
            service: transition.service.to_string(),
            instance: transition.key.instance.to_string(),
            check: transition.key.check.to_string(),
            from: transition.from.to_string(),
            to: transition.to.to_string(),
            at: transition.at.millis(),
            operator,
            probe,
            registered,
            published,
        }
    }

    /// Decodes the event; `None` if this version does not understand it.
    fn read(self) -> Option<Event> {
        let status = |word: &str| Status::ALL.iter().copied().find(|s| s.as_str() == word);
        let registered = |word: &str| Registered::ALL.iter().copied().find(|r| r.as_str() == word);
        let published = |word: &str| Publication::ALL.iter().copied().find(|p| p.as_str() == word);
        let cause = match (self.probe, self.registered, self.published) {
            (Some(probe), ..) => probe.read()?,
            (None, Some((what, detail)), _) => {
                Cause::Registration { what: registered(&what)?, detail: detail.into() }
            }
            (None, None, Some((what, detail))) => {
                Cause::Publication { what: published(&what)?, detail: detail.into() }
            }
            (None, None, None) => {
                Cause::Operator { reason: self.operator.unwrap_or_default().into() }
            }
        };
        let transition = Transition {
            service: self.service.parse().ok()?,
            key: CheckKey {
                instance: self.instance.parse().ok()?,
                check: self.check.parse().ok()?,
            },
            from: status(&self.from)?,
            to: status(&self.to)?,
            at: Timestamp::from_millis(self.at),
            cause,
        };
        Some(Event { sequence: self.sequence, transition })
    }
}

impl Probe {
    fn of(observation: &Observation, consecutive: u32) -> Self {
        let (outcome, reason) = match observation.outcome {
            Outcome::Success => ("success", None),
            Outcome::Warning(reason) => ("warning", Some(reason)),
            Outcome::Failure(reason) => ("failure", Some(reason)),
            Outcome::Inconclusive(reason) => ("inconclusive", Some(reason)),
        };
        let (http, grpc) = match observation.answer {
            Answer::None => (None, None),
            Answer::Http(code) => (Some(code), None),
            Answer::Grpc(serving) => (None, Some(serving.to_string())),
        };
        let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        Self {
            consecutive,
            started: observation.started.millis(),
            nanos: nanos(observation.duration),
            outcome: outcome.to_owned(),
            reason: reason.map(|reason| reason.to_string()),
            http,
            grpc,
            peer: observation.peer,
            detail: observation.detail.clone(),
            phases: Phase::ALL.iter().map(|p| nanos(observation.phases.get(*p))).collect(),
        }
    }

    fn read(self) -> Option<Cause> {
        let reason = || {
            let word = self.reason.as_deref()?;
            Reason::ALL.iter().copied().find(|reason| reason.as_str() == word)
        };
        let serving = |word: &str| Serving::ALL.iter().copied().find(|s| s.as_str() == word);
        let mut phases = Phases::default();
        for (phase, nanos) in Phase::ALL.iter().zip(&self.phases) {
            phases.add(*phase, Duration::from_nanos(*nanos));
        }
        let outcome = match &*self.outcome {
            "success" => Outcome::Success,
            "warning" => Outcome::Warning(reason()?),
            "inconclusive" => Outcome::Inconclusive(reason()?),
            _ => Outcome::Failure(reason()?),
        };
        let (started, took) =
            (Timestamp::from_millis(self.started), Duration::from_nanos(self.nanos));
        let observation = Observation {
            phases,
            answer: match (self.http, self.grpc.as_deref()) {
                (Some(code), _) => Answer::Http(code),
                (None, Some(word)) => serving(word).map_or(Answer::None, Answer::Grpc),
                (None, None) => Answer::None,
            },
            peer: self.peer,
            detail: self.detail.clone(),
            ..Observation::new(started, took, outcome)
        };
        Some(Cause::Probe { observation: Box::new(observation), consecutive: self.consecutive })
    }
}
