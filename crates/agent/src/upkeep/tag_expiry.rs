//! Removes tags and metadata whose time to live has passed.
//!
//! Only instances that clients have registered with this daemon lose any: a file or a source would put
//! them back. Each instance that has something to lose has a note with its `Age`. Registering deletes
//! the note and the next round writes a new one, so nothing expires early.

use std::{collections::HashSet, sync::Arc, time::Duration};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use tokio::{
    sync::watch,
    task::yield_now,
    time::{Instant, sleep},
};
use tracing::{info, warn};

use rollcall_model::{
    clock::{self, Ages, Timestamp},
    sync::Mutex,
};
use rollcall_store::{
    Key, Tables, Tx, WriteError,
    row::{Index, Note, Origin, Service},
};

use crate::{Agent, LocalNode, Reconciler};

mod config;

pub use config::{Config, Pattern, Tier};

/// The prefix of the notes; the id of an instance follows.
const AGE: &str = "tags/";

/// How many instances are examined before other tasks get their turn.
const SLICE: usize = 512;

/// Removes what has expired.
#[derive(Debug)]
pub struct TagExpiry {
    local: LocalNode,
    reconciler: Arc<Reconciler>,
    config: watch::Sender<Arc<Config>>,
    ages: Mutex<Ages>,
    /// Tells this process from earlier ones, since the counters of checks start again with each.
    process: u64,
}

/// What an instance has been through since it was registered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Age {
    /// The index of the row that this holds for. Tags may also be replaced through the catalog.
    modify: Index,
    /// In milliseconds since the Unix epoch.
    since: i64,
    counts: Counts,
    /// The process that has counted last, and the counters of the instance's checks at that time.
    process: u64,
    counters: Counts,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
struct Counts {
    results: u64,
    failures: u64,
}

/// An instance with tags or metadata that expire.
#[derive(Debug)]
pub struct Expiring {
    pub row: Service,
    pub failure_rate: f64,
    pub items: Vec<Item>,
    /// The text of its note, if it has one.
    note: Option<ArcStr>,
    age: Age,
    is_note_outdated: bool,
}

/// A tag or a metadata key that expires.
#[derive(Debug)]
pub struct Item {
    pub name: ArcStr,
    pub is_tag: bool,
    pub tier: &'static str,
    pub ttl: Duration,
    /// Zero if it has expired.
    pub left: Duration,
}

fn note_name(id: &str) -> ArcStr {
    format!("{AGE}{id}").into()
}

/// Starts the time to live of an instance's tags and metadata again.
pub(crate) fn renew(tx: &mut Tx<'_>, id: &str) {
    if tx.notes(AGE).next().is_some() {
        tx.delete(Key::Note(note_name(id)));
    }
}

impl Counts {
    #[expect(clippy::cast_precision_loss, reason = "a rate needs few digits")]
    fn failure_rate(self) -> f64 {
        (self.failures as f64 / self.results.max(1) as f64).min(1.0)
    }
}

impl Age {
    /// The age once the counters are as given.
    fn counted(self, process: u64, counters: Counts) -> Self {
        let goes_on = process == self.process && counters.results >= self.counters.results;
        let known = if goes_on { self.counters } else { Counts::default() };
        let counts = Counts {
            results: self.counts.results + (counters.results - known.results),
            failures: self.counts.failures + counters.failures.saturating_sub(known.failures),
        };
        Self { counts, process, counters, ..self }
    }
}

impl Expiring {
    fn expired(&self) -> impl Iterator<Item = &Item> {
        self.items.iter().filter(|item| item.left.is_zero())
    }

    /// The row without what has expired.
    fn cleaned(&self) -> Service {
        let gone: HashSet<_> = self.expired().map(|item| (item.is_tag, &item.name)).collect();
        let mut row = self.row.clone();
        let tags = self.row.tags.iter().filter(|tag| !gone.contains(&(true, *tag)));
        Arc::make_mut(&mut row.shape).tags = tags.cloned().collect();
        let meta = self.row.meta.iter().filter(|(key, _)| !gone.contains(&(false, *key)));
        row.meta = Arc::new(meta.map(|(key, value)| (key.clone(), value.clone())).collect());
        row
    }
}

impl TagExpiry {
    pub fn new(agent: &Agent, config: Config) -> Self {
        Self {
            local: agent.local.clone(),
            reconciler: Arc::clone(&agent.reconciler),
            config: watch::Sender::new(config.into()),
            ages: Mutex::new(Ages::new(Instant::now(), clock::now())),
            process: rand::random(),
        }
    }

    /// Sets which tags and metadata expire.
    pub fn configure(&self, config: Config) {
        self.config.send_replace(config.into());
    }

    pub fn config(&self) -> Arc<Config> {
        Arc::clone(&self.config.borrow())
    }

    pub async fn run(self: Arc<Self>) {
        let mut configs = self.config.subscribe();
        loop {
            let config = Arc::clone(&configs.borrow_and_update());
            if let Err(error) = self.expire_once(&config).await {
                warn!(error = &error as &dyn std::error::Error, "Cannot remove expired tags");
            }
            let is_on = config.tiers().next().is_some();
            tokio::select! {
                () = sleep(config.interval.get()), if is_on => {}
                _ = configs.changed() => {}
            }
        }
    }

    pub(crate) async fn expire_once(&self, config: &Config) -> Result<(), WriteError> {
        let all = self.expiring(config).await;
        self.drop_stray_ages(&all).await?;
        let is_due = |one: &Expiring| !config.dry_run && one.expired().next().is_some();
        let (due, others): (Vec<_>, Vec<_>) = all.into_iter().partition(is_due);
        let outdated: Vec<_> = others.iter().filter(|one| one.is_note_outdated).collect();
        for batch in outdated.chunks(SLICE) {
            let written = self.local.store.write(|tx| {
                for one in batch {
                    self.update(tx, one, one.row.clone());
                }
                Ok::<_, WriteError>(())
            });
            written.await?;
        }
        for batch in due.chunks(config.batch_size.get()) {
            let written = self.local.store.write(|tx| {
                let cleaned = batch.iter().filter(|one| self.update(tx, one, one.cleaned()));
                Ok::<_, WriteError>(cleaned.collect::<Vec<_>>())
            });
            for one in written.await? {
                let removed: Vec<_> = one.expired().map(|item| &*item.name).collect();
                info!(instance = &*one.row.id, ?removed, "Removed expired tags and metadata");
                self.reconciler.schedule(&one.row.id).await;
            }
        }
        Ok(())
    }

    /// Writes an instance's row and note, unless it has been registered again since it was examined.
    fn update(&self, tx: &mut Tx<'_>, one: &Expiring, row: Service) -> bool {
        let (id, name) = (&one.row.id, note_name(&one.row.id));
        let modify =
            |tables: &Tables| tables.instance(&self.local.node, id).map(|row| row.stamp.modify);
        if modify(tx) != Some(one.age.modify)
            || tx.note(&name).map(|note| &note.text) != one.note.as_ref()
        {
            return false;
        }
        tx.put(row);
        let age = Age { modify: modify(tx).unwrap_or_default(), ..one.age };
        let text = serde_json::to_string(&age).expect("numbers are JSON").into();
        tx.put(Note { name, text, ..Note::default() });
        true
    }

    /// Deletes the notes of all but these instances.
    async fn drop_stray_ages(&self, all: &[Expiring]) -> Result<(), WriteError> {
        let ids: HashSet<&str> = all.iter().map(|one| &*one.row.id).collect();
        let names: Vec<_> =
            self.local.store.read().notes(AGE).map(|note| note.name.clone()).collect();
        let stray: Vec<_> = names.iter().filter(|name| !ids.contains(&name[AGE.len()..])).collect();
        for batch in stray.chunks(SLICE) {
            let written = self.local.store.write(|tx| {
                for name in batch {
                    tx.delete(Key::Note(ArcStr::clone(name)));
                }
                Ok::<_, WriteError>(())
            });
            written.await?;
        }
        Ok(())
    }

    /// The instances with tags or metadata that expire, ordered by id. Changes nothing.
    pub async fn expiring(&self, config: &Config) -> Vec<Expiring> {
        if config.tiers().next().is_none() {
            return Vec::new();
        }
        let rows: Vec<_> = {
            let tables = self.local.store.read();
            let rows = tables.each_instance_on(&self.local.node);
            rows.filter(|row| row.origin == Origin::Agent).cloned().collect()
        };
        let mut all = Vec::new();
        for slice in rows.chunks(SLICE) {
            let ages = self.tag_ages();
            all.extend(slice.iter().filter_map(|row| self.examine(row, config, &ages)));
            yield_now().await;
        }
        all.sort_unstable_by(|one, other| one.row.id.cmp(&other.row.id));
        all
    }

    fn tag_ages(&self) -> Ages {
        let mut ages = self.ages.lock();
        ages.look(Instant::now(), clock::now());
        *ages
    }

    fn examine(&self, row: &Service, config: &Config, ages: &Ages) -> Option<Expiring> {
        let tags = row.tags.iter().map(|tag| (tag, None));
        let tiered = tags.chain(row.meta.iter().map(|(key, value)| (key, Some(&**value))));
        let mut tiered = tiered
            .filter_map(|(name, value)| Some((name, value.is_none(), config.tier_of(name, value)?)))
            .peekable();
        tiered.peek()?;
        let note = self.local.store.read().note(&note_name(&row.id)).map(|note| note.text.clone());
        let saved = note.as_ref().and_then(|text| serde_json::from_str::<Age>(text).ok());
        let saved = saved.filter(|age| age.modify == row.stamp.modify);
        let (process, counters) = (self.process, self.result_counters(&row.id));
        let (modify, since) = (row.stamp.modify, ages.now().millis());
        let new = Age { modify, since, counts: Counts::default(), process, counters };
        let age = saved.map_or(new, |age| age.counted(process, counters));
        // A restart loses at most a tenth of the results, and an old instance causes few writes.
        let scales = config.tiers().any(|(_, tier)| tier.failing_ttl.is_some());
        let is_note_outdated = saved.is_none_or(|Age { counts, .. }| {
            scales && age.counts.results > counts.results + counts.results / 10
        });
        let failure_rate = age.counts.failure_rate();
        let passed = ages.of(Timestamp::from_millis(age.since));
        let items = tiered.map(|(name, is_tag, (tier, settings))| {
            let ttl = settings.ttl_at(failure_rate);
            Item { name: name.clone(), is_tag, tier, ttl, left: ttl.saturating_sub(passed) }
        });
        let items = items.collect();
        Some(Expiring { row: row.clone(), failure_rate, items, note, age, is_note_outdated })
    }

    /// The conclusive results of all checks of an instance in this process.
    fn result_counters(&self, id: &str) -> Counts {
        let checks =
            self.local.check_table.instance(id).map(|view| view.checks).unwrap_or_default();
        checks.iter().map(|check| check.slot.sample()).fold(Counts::default(), |sum, one| Counts {
            results: sum.results + one.conclusive,
            failures: sum.failures + one.failures,
        })
    }
}
