//! The last attempts of a check, packed, to explain its status.
//!
//! Attempts are stored as bytes, oldest first. One takes about 10 bytes, as most durations fit into
//! two bytes and most phases do not occur. Rare parts (the certificate, the text of a failure, a
//! requested delay before the next probe) are stored separately and shared by consecutive attempts
//! if they are equal.

use std::{collections::VecDeque, mem, sync::Arc, time::Duration};

use schemars::json_schema;
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};

use rollcall_model::{Certificate, Observation, Outcome, inline_schema};

mod bytes;

use bytes::Splice;

/// Bytes of attempts that need no allocation: enough for five successes at an IPv4 address.
const INLINE: usize = 62;

/// Most bytes of a failure's text that are kept per attempt. The state holds the full text of the
/// last one.
const MAX_TEXT: usize = 160;

/// How many of the last attempts of each check are kept: 0 to 32.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Kept(u8);

impl Kept {
    const MOST: u8 = 32;

    /// The number.
    pub const fn get(self) -> usize {
        self.0 as usize
    }
}

/// Enough for a usual threshold and the success before it.
impl Default for Kept {
    fn default() -> Self {
        Self(5)
    }
}

impl<'de> Deserialize<'de> for Kept {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match u64::deserialize(deserializer)?.try_into() {
            Ok(kept) if kept <= Self::MOST => Ok(Self(kept)),
            Ok(_) | Err(_) => Err(D::Error::custom("at most 32 attempts of a check are kept")),
        }
    }
}

inline_schema!(Kept, "Kept", |_| {
    json_schema!({ "type": "integer", "minimum": 0, "maximum": Self::MOST })
});

/// The last attempts; [`Attempts::push`] limits their number.
#[derive(Debug, Clone)]
pub(super) enum Attempts {
    /// So many of these bytes, and no rare parts.
    Inline(u8, [u8; INLINE]),
    /// The bytes, and the rare parts of the newest attempts, from the first that has any.
    Spilled(Vec<u8>, VecDeque<Option<Arc<Rare>>>),
}

impl Default for Attempts {
    fn default() -> Self {
        Self::Inline(0, [0; INLINE])
    }
}

/// The rare parts of an attempt.
#[derive(Debug, PartialEq, Eq, Default)]
pub(super) struct Rare {
    certificate: Option<Arc<Certificate>>,
    ask_again: Option<Duration>,
    text: Option<Box<str>>,
}

impl Attempts {
    /// Adds an attempt, replacing the oldest if there are already `most`, which must be the same
    /// number in every call.
    pub(super) fn push(&mut self, observation: &Observation, most: usize) {
        if most == 0 {
            return;
        }
        let rare = self.rare(observation);
        let mut additionals = match self {
            Self::Inline(..) => VecDeque::new(),
            Self::Spilled(_, additionals) => mem::take(additionals),
        };
        while additionals.len() >= most || additionals.front().is_some_and(Option::is_none) {
            additionals.pop_front();
        }
        if rare.is_some() || !additionals.is_empty() {
            additionals.push_back(rare);
        }
        let splice = Splice::new(self.bytes(), observation, most);
        let parts = splice.parts();
        *self = match u8::try_from(parts.iter().map(|part| part.len()).sum::<usize>()) {
            Ok(len) if usize::from(len) <= INLINE && additionals.is_empty() => {
                let (mut bytes, mut at) = ([0; INLINE], 0);
                for part in parts {
                    bytes[at..][..part.len()].copy_from_slice(part);
                    at += part.len();
                }
                Self::Inline(len, bytes)
            }
            Ok(_) | Err(_) => Self::Spilled(parts.concat(), additionals),
        };
    }

    fn bytes(&self) -> &[u8] {
        match self {
            Self::Inline(len, bytes) => &bytes[..usize::from(*len)],
            Self::Spilled(bytes, _) => bytes,
        }
    }

    /// The rare parts of the attempts, newest first.
    fn additionals(&self) -> impl Iterator<Item = Option<&Arc<Rare>>> {
        let additionals =
            if let Self::Spilled(_, additionals) = self { Some(additionals) } else { None };
        additionals.into_iter().flatten().rev().map(Option::as_ref)
    }

    /// All attempts, oldest first. Times are exact to the microsecond. Texts are truncated, and
    /// those of successes are not kept.
    pub(super) fn read(&self) -> Vec<Observation> {
        let mut all = bytes::read(self.bytes()).unwrap_or_default();
        for (attempt, rare) in all.iter_mut().rev().zip(self.additionals()) {
            if let Some(rare) = rare {
                attempt.certificate.clone_from(&rare.certificate);
                attempt.ask_again = rare.ask_again;
                attempt.detail.clone_from(&rare.text);
            }
        }
        all
    }

    /// The rare parts of an attempt, if any; shared with the previous attempt if they are equal.
    fn rare(&self, observation: &Observation) -> Option<Arc<Rare>> {
        let text = text_of(observation);
        let Observation { certificate, ask_again, .. } = observation;
        if text.is_none() && certificate.is_none() && ask_again.is_none() {
            return None;
        }
        let newest = self.additionals().next().flatten();
        let held = newest.filter(|held| {
            held.certificate == *certificate
                && held.ask_again == *ask_again
                && held.text.as_deref() == text
        });
        Some(held.map_or_else(
            || {
                Arc::new(Rare {
                    certificate: certificate.clone(),
                    ask_again: *ask_again,
                    text: text.map(Into::into),
                })
            },
            Arc::clone,
        ))
    }
}

/// The truncated text of anything but a success.
fn text_of(observation: &Observation) -> Option<&str> {
    match observation.outcome {
        Outcome::Success => None,
        Outcome::Warning(_) | Outcome::Failure(_) | Outcome::Inconclusive(_) => {
            let text = observation.detail.as_deref()?;
            let end = (0..=MAX_TEXT.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
            Some(&text[..end.unwrap_or(0)])
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use rollcall_model::{Answer, Phase, Phases, Reason, clock::Timestamp};

    use super::*;

    fn attempt(second: i64, outcome: Outcome) -> Observation {
        let mut phases = Phases::default();
        phases.add(Phase::Connect, Duration::from_micros(184));
        phases.add(Phase::Transfer, Duration::from_micros(7));
        Observation {
            phases,
            answer: Answer::Http(503),
            peer: Some(SocketAddr::from(([10, 0, 0, 1], 80))),
            certificate: Some(Arc::new(Certificate {
                start: Timestamp::from_seconds(1),
                expiry: Timestamp::from_seconds(900),
                chain_expiry: Timestamp::from_seconds(800),
                is_for_name: true,
                subject: "CN=a".into(),
                issuer: "CN=b".into(),
            })),
            ask_again: Some(Duration::from_millis(2500)),
            detail: outcome.reason().map(|reason| reason.as_str().into()),
            ..Observation::new(
                Timestamp::from_seconds(second),
                Duration::from_micros(1234),
                outcome,
            )
        }
    }

    fn seconds(attempts: &Attempts) -> Vec<f64> {
        attempts.read().iter().map(|attempt| attempt.started.seconds()).collect()
    }

    #[test]
    fn an_attempt_reads_back_as_it_was() {
        let mut attempts = Attempts::default();
        let bare = Observation::new(
            Timestamp::from_seconds(3),
            Duration::ZERO,
            Outcome::Inconclusive(Reason::Internal),
        );
        let made =
            [attempt(1, Outcome::Success), attempt(2, Outcome::Failure(Reason::Status)), bare];
        for made in &made {
            attempts.push(made, 3);
        }
        assert_eq!(attempts.read(), made);
    }

    #[test]
    fn the_oldest_attempt_goes_when_there_are_enough() {
        let mut attempts = Attempts::default();
        for second in 1..=3 {
            attempts.push(&attempt(second, Outcome::Success), 3);
        }
        assert_eq!(seconds(&attempts), [1.0, 2.0, 3.0]);
        for second in 4..=5 {
            attempts.push(&attempt(second, Outcome::Success), 3);
        }
        assert_eq!(seconds(&attempts), [3.0, 4.0, 5.0]);
        for second in 6..=9 {
            attempts.push(&attempt(second, Outcome::Success), 3);
        }
        assert_eq!(seconds(&attempts), [7.0, 8.0, 9.0]);
    }

    #[test]
    fn none_are_kept_where_none_are_wanted() {
        let mut attempts = Attempts::default();
        attempts.push(&attempt(1, Outcome::Success), 0);
        assert_eq!((attempts.read().len(), attempts.bytes().len()), (0, 0));
    }

    #[test]
    fn attempts_in_a_row_that_are_alike_share_what_seldom_changes() {
        let mut attempts = Attempts::default();
        for second in 1..=4 {
            attempts.push(&attempt(second, Outcome::Failure(Reason::Status)), 3);
        }
        attempts.push(&attempt(5, Outcome::Success), 3);
        let rare = |index: usize| attempts.additionals().nth(2 - index).unwrap().unwrap();
        assert!(Arc::ptr_eq(rare(0), rare(1)));
        assert!(!Arc::ptr_eq(rare(1), rare(2)), "a success has no text");
    }

    #[test]
    fn what_is_well_takes_little_and_has_nothing_beside() {
        let well = |second| Observation {
            certificate: None,
            ask_again: None,
            ..attempt(second, Outcome::Success)
        };
        let mut attempts = Attempts::default();
        (1..=20).for_each(|second| attempts.push(&well(second), 5));
        assert_eq!(attempts.read(), (16..=20).map(well).collect::<Vec<_>>());
        assert!(matches!(attempts, Attempts::Inline(..)));
        assert_eq!(size_of::<Attempts>(), 64);
        attempts.push(&attempt(21, Outcome::Failure(Reason::Status)), 5);
        assert_eq!(attempts.read()[4], attempt(21, Outcome::Failure(Reason::Status)));
        assert_eq!(attempts.read()[3], well(20));
        (22..=26).for_each(|second| attempts.push(&well(second), 5));
        assert!(
            matches!(attempts, Attempts::Inline(..)),
            "what went wrong is forgotten with its attempt"
        );
    }

    #[test]
    fn a_long_text_is_cut_between_letters() {
        let mut attempts = Attempts::default();
        let output = Observation {
            detail: Some("x".repeat(MAX_TEXT - 1).as_str().to_owned().into()),
            ..attempt(1, Outcome::Failure(Reason::Body))
        };
        attempts.push(&output, 2);
        let long = format!("{}é and more", "x".repeat(MAX_TEXT - 1));
        attempts.push(&Observation { detail: Some(long.into()), ..output.clone() }, 2);
        let read = attempts.read();
        assert_eq!(read[0].detail, output.detail);
        assert_eq!(read[1].detail, output.detail);
    }

    #[test]
    fn a_probe_of_hours_is_held_as_the_longest_there_is() {
        let mut attempts = Attempts::default();
        let long =
            Observation { duration: Duration::from_secs(7200), ..attempt(1, Outcome::Success) };
        attempts.push(&long, 1);
        assert_eq!(attempts.read()[0].duration, Duration::from_micros(u64::from(u32::MAX)));
    }
}
