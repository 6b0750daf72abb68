//! The wire types of the state file, so that domain types can change without changing its format.
//!
//! The file has a JSON document per line: what all checks have in common, then each check. So it is
//! not in memory as a whole: for many checks it has tens of megabytes, which the allocator would not
//! return for some time.

use std::{
    borrow::Cow,
    io::{self, BufRead, Write},
    mem,
};

use rollcall_model::{
    self as model, Reason, Serving,
    clock::{self, Timestamp},
    hash,
};

use super::{
    Arc, BTreeMap, Checkpoint, Deserialize, Duration, Maintained, Saved, Serialize, Stats, Streak,
    VERSION, Verdict, boot,
};
use crate::checks;

/// The first line.
#[derive(Serialize, Deserialize)]
struct Head<'a> {
    version: u32,
    #[serde(default)]
    saved: i64,
    /// When the system was started ([`boot`]).
    #[serde(borrow, default)]
    boot: Option<Cow<'a, str>>,
    #[serde(borrow)]
    node_maintenance: Option<Cow<'a, str>>,
    #[serde(borrow)]
    maintenance: BTreeMap<Cow<'a, str>, Cow<'a, str>>,
    /// Version 1 had all checks here, in a single line.
    #[serde(borrow, default, skip_serializing)]
    checks: Vec<Check<'a>>,
}

/// Why a file cannot be read.
pub(super) enum Unread {
    Io(io::Error),
    Damaged(serde_json::Error),
}

impl From<io::Error> for Unread {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<serde_json::Error> for Unread {
    fn from(error: serde_json::Error) -> Self {
        Self::Damaged(error)
    }
}

/// Reads a file.
pub(super) fn read(mut file: impl BufRead) -> Result<Checkpoint, Unread> {
    let mut line = Vec::new();
    file.read_until(b'\n', &mut line)?;
    let mut checkpoint = serde_json::from_slice::<Head<'_>>(&line)?.into_snapshot()?;
    loop {
        line.clear();
        if file.read_until(b'\n', &mut line)? == 0 {
            return Ok(checkpoint);
        }
        serde_json::from_slice::<Check<'_>>(&line)?.keep(&mut checkpoint.checks);
    }
}

/// Takes in a later line about a check. Returns the check's hash, unless the line is damaged.
pub(super) fn take_in(line: &[u8], checks: &mut Saved) -> Option<u64> {
    serde_json::from_slice::<Check<'_>>(line).ok()?.keep(checks)
}

/// Writes a file.
pub(super) fn write(
    file: &mut impl Write,
    checks: impl Iterator<Item = Arc<checks::Check>>,
    maintenance: &Maintained,
) -> io::Result<()> {
    write_line(file, &Head::of(maintenance))?;
    write_checks(file, checks)
}

/// Writes the lines of these checks.
pub(super) fn write_checks(
    file: &mut impl Write,
    checks: impl Iterator<Item = Arc<checks::Check>>,
) -> io::Result<()> {
    for check in checks {
        let key = check.key();
        write_line(
            file,
            &Check::of(key.instance.as_str(), key.check.as_str(), &check.slot.read()),
        )?;
    }
    Ok(())
}

fn write_line(file: &mut impl Write, document: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut *file, document)?;
    file.write_all(b"\n")
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde wants it so")]
const fn is_zero(n: &u8) -> bool {
    *n == 0
}

#[derive(Serialize, Deserialize)]
struct Check<'a> {
    #[serde(borrow)]
    instance: Cow<'a, str>,
    #[serde(borrow, rename = "check")]
    id: Cow<'a, str>,
    #[serde(borrow)]
    verdict: Cow<'a, str>,
    successes: u32,
    failures_in_a_row: u32,
    /// Where there is a gap in the streak ([`Streak::gap`]).
    #[serde(default, skip_serializing_if = "is_zero")]
    gap: u8,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    changed: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_started: Option<i64>,
    /// Set only if it differs from `last_started`; zero if there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_conclusive: Option<i64>,
    last_duration_nanos: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    certificate_expiry: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    chain_expiry: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    outcome: Option<Outcome>,
    answer: Answer,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    detail: Option<Cow<'a, str>>,
}

type Word = Cow<'static, str>;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    Success,
    Warning(Word),
    Failure(Word),
    Inconclusive(Word),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Answer {
    None,
    Http(u16),
    Grpc(Word),
}

impl<'a> Head<'a> {
    fn of(maintenance: &'a Maintained) -> Self {
        let out = maintenance.instances.iter();
        Self {
            version: VERSION,
            saved: clock::now().millis(),
            boot: boot().map(Into::into),
            node_maintenance: maintenance.node.as_deref().map(Into::into),
            maintenance: out.map(|(id, reason)| (id.as_str().into(), (**reason).into())).collect(),
            checks: Vec::new(),
        }
    }

    fn into_snapshot(self) -> serde_json::Result<Checkpoint> {
        if !(1..=VERSION).contains(&self.version) {
            let found = self.version;
            let text =
                format!("it has version {found}, but this release supports version {VERSION}");
            return Err(serde::de::Error::custom(text));
        }
        let is_complete = self.boot.is_some() && self.boot.as_deref() == boot().as_deref();
        let mut maintenance =
            Maintained { node: self.node_maintenance.map(Into::into), ..Maintained::default() };
        for (id, reason) in self.maintenance {
            if let Ok(id) = id.parse() {
                maintenance.set(&id, Some(reason.into()));
            }
        }
        let mut checks = Saved::default();
        for check in self.checks {
            check.keep(&mut checks);
        }
        Ok(Checkpoint { checks, is_complete, maintenance, ..Checkpoint::default() })
    }
}

impl<'a> Check<'a> {
    fn of(instance: &'a str, id: &'a str, stats: &'a Stats) -> Self {
        Self {
            instance: instance.into(),
            id: id.into(),
            verdict: stats.verdict.as_str().into(),
            successes: stats.streak.successes(),
            failures_in_a_row: stats.streak.failures(),
            gap: stats.streak.gap(),
            changed: stats.changed.map(Timestamp::millis),
            last_started: stats.last_started.map(Timestamp::millis),
            last_conclusive: (stats.last_conclusive != stats.last_started)
                .then(|| stats.last_conclusive.map_or(0, Timestamp::millis)),
            last_duration_nanos: u64::try_from(stats.last_duration.as_nanos()).unwrap_or(u64::MAX),
            certificate_expiry: stats.certificate_expiry.map(Timestamp::millis),
            chain_expiry: stats.chain_expiry.map(Timestamp::millis),
            outcome: stats.last_outcome.map(Outcome::of),
            answer: Answer::of(stats.answer),
            detail: stats.detail.as_deref().map(Into::into),
        }
    }

    /// Keeps the state, unless a newer one is there. Returns the check's hash.
    fn keep(mut self, checks: &mut Saved) -> Option<u64> {
        let (instance, id) = (mem::take(&mut self.instance), mem::take(&mut self.id));
        let (stats, hash) = (self.into_stats()?, hash::check(&instance, &id));
        let existing = checks.entry(hash);
        if stats.last_started >= existing.last_started {
            *existing = stats;
        }
        Some(hash)
    }

    fn into_stats(self) -> Option<Stats> {
        let verdict = Verdict::named(&self.verdict)?;
        let count = |n: u32| i32::try_from(n).unwrap_or(i32::MAX);
        let streak = Streak::new(match self.failures_in_a_row {
            0 => count(self.successes),
            n => -count(n),
        });
        Some(Stats {
            changed: self.changed.map(Timestamp::from_millis),
            last_started: self.last_started.map(Timestamp::from_millis),
            last_conclusive: match self.last_conclusive {
                Some(0) => None,
                other => other.or(self.last_started).map(Timestamp::from_millis),
            },
            last_duration: Duration::from_nanos(self.last_duration_nanos),
            certificate_expiry: self.certificate_expiry.map(Timestamp::from_millis),
            chain_expiry: self.chain_expiry.map(Timestamp::from_millis),
            last_outcome: self.outcome.and_then(Outcome::into_model),
            answer: self.answer.into_model(),
            detail: self.detail.map(|detail| detail.into_owned().into_boxed_str()),
            streak: streak.with_gap(self.gap),
            verdict,
            ..Stats::default()
        })
    }
}

impl Outcome {
    fn of(outcome: model::Outcome) -> Self {
        match outcome {
            model::Outcome::Success => Self::Success,
            model::Outcome::Warning(reason) => Self::Warning(reason.as_str().into()),
            model::Outcome::Failure(reason) => Self::Failure(reason.as_str().into()),
            model::Outcome::Inconclusive(reason) => Self::Inconclusive(reason.as_str().into()),
        }
    }

    fn into_model(self) -> Option<model::Outcome> {
        match self {
            Self::Success => Some(model::Outcome::Success),
            Self::Warning(reason) => Reason::named(&reason).map(model::Outcome::Warning),
            Self::Failure(reason) => Reason::named(&reason).map(model::Outcome::Failure),
            Self::Inconclusive(reason) => Reason::named(&reason).map(model::Outcome::Inconclusive),
        }
    }
}

impl Answer {
    fn of(answer: model::Answer) -> Self {
        match answer {
            model::Answer::None => Self::None,
            model::Answer::Http(code) => Self::Http(code),
            model::Answer::Grpc(serving) => Self::Grpc(serving.as_str().into()),
        }
    }

    fn into_model(self) -> model::Answer {
        match self {
            Self::None => model::Answer::None,
            Self::Http(code) => model::Answer::Http(code),
            Self::Grpc(word) => {
                Serving::named(&word).map_or(model::Answer::None, model::Answer::Grpc)
            }
        }
    }
}
