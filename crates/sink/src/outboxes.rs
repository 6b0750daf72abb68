//! Keeps the outbox of each webhook with it when the configuration changes.
//!
//! An outbox is named after its receiver's address. An index says what kind of receiver each file belongs to, so that
//! a new address takes over from one that has just gone, and so that an outbox without a receiver is not kept for ever.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use tracing::{error, info, warn};

#[cfg(test)]
mod tests;

use rollcall_judge::incident::Millis;
use rollcall_model::hash;
use rollcall_runtime::{files::StateFile, metrics::outbound::Outbound as Metrics};

use super::{
    Hook,
    config::FormatName,
    delivery::{self, Backlog},
    messages::{Format, Message},
    webhook::Change,
};

/// For how long an outbox waits for its receiver to come back, or for a successor.
pub const KEPT: Duration = Duration::from_secs(3600);

/// How the names of the files begin.
const MESSAGES: &str = "messages";
const TRANSITIONS: &str = "webhook";

/// The outbox of a webhook of the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    file: String,
    /// Its name in release 0.2.0, which for `PagerDuty` followed from the path of the key's file.
    former: String,
    owner: Owner,
}

/// What is known of the receiver of a file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Owner {
    /// Its format, and a hash of what it is told of. `None` for a file that an earlier release has left.
    audience: Option<(FormatName, String)>,
    /// Its name in logs and metrics.
    receiver: String,
    /// Since when the configuration lacks it.
    removed: Option<Millis>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Index {
    /// With the name of its file, in the order of the configuration.
    owners: Vec<(String, Owner)>,
}

impl Address {
    /// That of a webhook which follows these others in the configuration.
    pub fn of(hook: &Hook, earlier: &[Hook]) -> Self {
        // All of PagerDuty's services have one URL.
        let present = |it: &Hook| match &it.format {
            Some(Format::PagerDuty { routing_key }) => format!("{} {routing_key}", it.url),
            _ => it.url.clone(),
        };
        let former = |it: &Hook| match &it.config.routing_key_file {
            Some(file) => format!("{} {}", it.url, file.display()),
            None => it.url.clone(),
        };
        let file = |name: &dyn Fn(&Hook) -> String| {
            let is_alike = |it: &&Hook| kind(it) == kind(hook) && name(it) == name(hook);
            delivery::file_name(kind(hook), &name(hook), earlier.iter().filter(is_alike).count())
        };
        let config = &hook.config;
        let filter = config.identity(serde_json::json!([config.services, config.min_severity]));
        let owner = Owner {
            audience: Some((config.format, format!("{:016x}", hash::check(&filter, "")))),
            receiver: hook.destination.url().origin().ascii_serialization(),
            removed: None,
        };
        Self { file: file(&present), former: file(&former), owner }
    }

    pub fn path(&self, folder: &Path) -> PathBuf {
        folder.join(&self.file)
    }
}

const fn kind(hook: &Hook) -> &'static str {
    if hook.format.is_some() { MESSAGES } else { TRANSITIONS }
}

/// Gives these webhooks their outboxes, and drops those that have long had no receiver. Returns whether any is still
/// kept without one. Call it while only receivers run that were wanted before. Blocks.
pub fn assign(folder: &Path, wanted: &[Address], metrics: &Metrics, now: Millis) -> bool {
    let file = StateFile::new(folder.join("receivers.json"), 1);
    let before: Index = file.load(Ok).unwrap_or_default();
    let is_wanted = |name: &str| wanted.iter().any(|it| it.file == name);
    for address in wanted.iter().filter(|it| !is_wanted(&it.former) && !it.path(folder).exists()) {
        report(&address.former, fs::rename(folder.join(&address.former), address.path(folder)));
    }
    let known: BTreeMap<_, _> = before.owners.iter().map(|(name, it)| (name, it)).collect();
    let unlisted = files(folder).into_iter().filter(|it| !known.contains_key(it));
    let mut owners = before.owners.clone();
    owners.extend(unlisted.map(|it| (it, Owner::default())));
    owners.retain(|(name, owner)| {
        let is_expired = owner.removed.is_some_and(|at| now.abs_diff(at) / 1000 >= KEPT.as_secs());
        if is_expired {
            discard(&folder.join(name), owner, metrics);
        }
        !is_expired
    });
    let new = wanted.iter().filter(|it| owners.iter().all(|(name, _)| *name != it.file));
    let new: Vec<_> = new.collect();
    owners.retain(|(name, _)| !is_wanted(name));
    // What was meant for other services or in another format must not reach it.
    for address in new {
        let is_former = |(_, owner): &(String, Owner)| owner.audience == address.owner.audience;
        if let Some(at) = owners.iter().position(is_former) {
            hand_over(&folder.join(owners.remove(at).0), address, folder);
        }
    }
    owners.retain(|(name, _)| folder.join(name).exists());
    for (name, owner) in owners.iter_mut().filter(|(_, owner)| owner.removed.is_none()) {
        owner.removed = Some(now);
        announce_loss(&folder.join(name), owner, metrics);
    }
    let has_orphans = !owners.is_empty();
    let present = wanted.iter().map(|it| (it.file.clone(), it.owner.clone()));
    let index = Index { owners: present.chain(owners).collect() };
    if index != before {
        report("receivers.json", file.save(index));
    }
    has_orphans
}

/// The names of all outboxes of webhooks, sorted.
fn files(folder: &Path) -> Vec<String> {
    let is_outbox = |name: &String| {
        let parts = name.strip_suffix(".json").and_then(|it| it.split_once('-'));
        parts.is_some_and(|(kind, hash)| {
            [MESSAGES, TRANSITIONS].contains(&kind) && u64::from_str_radix(hash, 16).is_ok()
        })
    };
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let names = entries.filter_map(|it| it.file_name().into_string().ok());
    let mut names: Vec<_> = names.filter(is_outbox).collect();
    names.sort_unstable();
    names
}

fn hand_over(from: &Path, to: &Address, folder: &Path) {
    let result = if to.file.starts_with(MESSAGES) {
        delivery::hand_over::<Message>(from, to.path(folder))
    } else {
        delivery::hand_over::<Change>(from, to.path(folder))
    };
    if let Ok(waiting @ 1..) = result {
        info!(
            receiver = to.owner.receiver,
            waiting, "Notifications follow a webhook to its new address"
        );
    }
    report(&to.file, result.map(drop));
}

fn announce_loss(path: &Path, owner: &Owner, metrics: &Metrics) {
    let Backlog { waiting, open } = Backlog::of(path);
    if waiting + open > 0 {
        // A counter has to exist before it rises, or no rule sees that.
        metrics.count_dropped(owner.name(), 0);
        warn!(
            receiver = owner.name(),
            waiting,
            open,
            "A webhook was removed with notifications that wait or have no end; they are dropped unless it is back within an hour"
        );
    }
}

fn discard(path: &Path, owner: &Owner, metrics: &Metrics) {
    let Backlog { waiting, .. } = Backlog::of(path);
    if waiting > 0 {
        metrics.count_dropped(owner.name(), waiting);
        error!(
            receiver = owner.name(),
            waiting, "Notifications dropped, because their webhook was removed"
        );
    }
    report(&path.to_string_lossy(), fs::remove_file(path));
}

fn report(file: &str, result: io::Result<()>) {
    if let Some(error) = result.err().filter(|it| it.kind() != io::ErrorKind::NotFound) {
        warn!(file, %error, "Cannot arrange the outboxes");
    }
}

impl Owner {
    fn name(&self) -> &str {
        if self.receiver.is_empty() { "unknown" } else { &self.receiver }
    }
}
