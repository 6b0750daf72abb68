//! What a release gate is asked: the parameters of a query, or the metadata of Flagger's webhook.

use std::time::Duration;

use glob::Pattern;
use serde::de::{Visitor as _, value};

use rollcall_judge::canary_analysis::{Group, Tolerance};
use rollcall_model::{ServiceName, duration::Period, limits::MAX_SELECTORS, share};
use rollcall_monitor::recording::Subject;

/// How long a gate may watch.
const LONGEST: Duration = Duration::from_secs(86_400);

const PARAMETERS: &str = "service, canary, baseline, check, for, last, error_tolerance, \
                          latency_tolerance, latency_floor and expect";

/// A valid question.
#[derive(Debug)]
pub(super) struct Question {
    pub(super) service: ServiceName,
    canary: Selector,
    baseline: Selector,
    check: Option<String>,
    pub(super) window: Window,
    pub(super) tolerance: Tolerance,
    pub(super) expect: Option<super::Verdict>,
    /// What Flagger is releasing.
    pub(super) revision: Option<crate::revisions::Revision>,
}

/// Which results count.
#[derive(Debug, Clone, Copy)]
pub(super) enum Window {
    /// Those that are to come.
    For(Duration),
    /// Those that are recorded.
    Last(Duration),
}

/// Terms that an instance must all match, each with a tag or with `key=value` of its metadata.
#[derive(Debug)]
struct Selector(Vec<Pattern>);

impl Selector {
    fn parse(name: &str, text: Option<&str>) -> Result<Self, String> {
        let text =
            text.ok_or_else(|| format!("`{name}` is missing; use for example `version=2`"))?;
        let term = |term: &str| match term.trim() {
            "" => Err(format!("`{name}` has an empty term")),
            term => Pattern::new(term).map_err(|error| format!("invalid `{name}`: {}", error.msg)),
        };
        let terms: Vec<_> = text.split(',').map(term).collect::<Result<_, _>>()?;
        if terms.len() > MAX_SELECTORS {
            return Err(format!("`{name}` has more than {MAX_SELECTORS} terms"));
        }
        Ok(Self(terms))
    }

    fn matches(&self, Subject { tags, meta, .. }: &Subject) -> bool {
        self.0.iter().all(|term| {
            tags.iter().any(|tag| term.matches(tag))
                || meta.iter().any(|(key, value)| term.matches(&format!("{key}={value}")))
        })
    }
}

impl Question {
    /// Of parameters with the same name, the last counts.
    pub(super) fn parse<'a>(all: impl Iterator<Item = (&'a str, &'a str)>) -> Result<Self, String> {
        let (mut service, mut canary, mut baseline, mut check) = (None, None, None, None);
        let (mut ahead, mut back, mut expect) = (None, None, None);
        let mut tolerance = Tolerance::default();
        for (name, text) in all {
            match name {
                "service" => service = Some(text),
                "canary" => canary = Some(text),
                "baseline" => baseline = Some(text),
                "check" => check = Some(text.to_owned()),
                "for" => ahead = Some(duration(name, text)?),
                "last" => back = Some(duration(name, text)?),
                "error_tolerance" => tolerance.errors = positive_share(name, text, 1.0)?,
                "latency_tolerance" => tolerance.latency = positive_share(name, text, 10.0)?,
                "latency_floor" => tolerance.latency_floor = duration(name, text)?,
                "expect" if text == "go" => expect = Some(super::Verdict::Go),
                "expect" if text == "rollback" => expect = Some(super::Verdict::Rollback),
                "expect" => return Err("`expect` must be `go` or `rollback`".into()),
                "token" => {}
                _ => return Err(format!("unknown parameter {name:?}; there are {PARAMETERS}")),
            }
        }
        let service = service.ok_or("`service` is missing")?;
        let service = service.parse().map_err(|error| format!("invalid `service`: {error}"))?;
        let window = match (ahead, back) {
            (Some(time), None) if !time.is_zero() && time <= LONGEST => Window::For(time),
            (None, Some(time)) if !time.is_zero() => Window::Last(time),
            _ => return Err("give either `for`, of at most 1d, or `last`; not zero".into()),
        };
        let canary = Selector::parse("canary", canary)?;
        let baseline = Selector::parse("baseline", baseline)?;
        if canary.0 == baseline.0 {
            return Err("`canary` and `baseline` are the same".into());
        }
        Ok(Self { service, canary, baseline, check, window, tolerance, expect, revision: None })
    }

    /// The group of a check that is compared. What matches both is the canary.
    pub(super) fn group_of(&self, subject: &Subject) -> Option<Group> {
        let is_asked = self.check.as_ref().is_none_or(|id| id == subject.key.check.as_str());
        if !is_asked || !subject.protocol.is_probed() {
            None
        } else if self.canary.matches(subject) {
            Some(Group::Canary)
        } else {
            self.baseline.matches(subject).then_some(Group::Baseline)
        }
    }
}

fn duration(name: &str, text: &str) -> Result<Duration, String> {
    text.parse().map(Period::get).map_err(|error| format!("invalid `{name}`: {error}"))
}

fn positive_share(name: &str, text: &str, most: f64) -> Result<f64, String> {
    let share = share::Spelling.visit_str::<value::Error>(text).ok();
    share.filter(|share| *share > 0.0 && *share < most).ok_or_else(|| {
        format!("`{name}` must be above 0% and below {}%, such as 2% or 0.02", most * 100.0)
    })
}
