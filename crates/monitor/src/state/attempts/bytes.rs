//! The byte encoding of attempts.
//!
//! ```text
//! all      their number · origin of the newest · oldest attempt · link · … · newest attempt
//! origin   start, 6 bytes · answer and kind of address · address, 0, 6 or 26 bytes
//! attempt  flags · phases · unless the flags tell: outcome, and what the phases leave of the duration
//! link     the milliseconds until the next attempt plus one, or zero and an origin
//! ```
//!
//! Most attempts have the same answer and address as the next one, and so need no origin. Numbers are
//! encoded as LEB128: seven bits per byte, lowest first, with the highest bit set if more bytes follow.

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6},
    time::Duration,
};

use rollcall_model::{
    Answer, Observation, Outcome, Phase,
    clock::{ShortTimestamp, Timestamp},
};

use crate::state::{decode_answer, decode_outcome, encode_answer, encode_outcome};

/// The lower bits of the flags say which phases are present. The upper ones are the microseconds by
/// which a success took longer than its phases, which are rounded down, or one of these.
const LONGER: u8 = 6;
const NO_SUCCESS: u8 = 7;

/// The number of kinds of addresses: none, IPv4 and IPv6.
const KINDS: u32 = 3;

/// When an attempt started, whom it asked and what the answer was.
#[derive(Debug, Clone, Copy)]
struct Origin {
    started: Timestamp,
    answer: Answer,
    peer: Option<SocketAddr>,
}

/// Attempts with one more: what stays of their bytes, and what comes before and after that.
#[derive(Debug, Default)]
pub(super) struct Splice<'a> {
    head: Bytes,
    retained: &'a [u8],
    tail: Bytes,
}

impl<'a> Splice<'a> {
    /// Appends an attempt to `held`, and drops the oldest if there are `most` already.
    #[inline]
    pub(super) fn new(existing: &'a [u8], observation: &Observation, most: usize) -> Self {
        let Observation { started, answer, peer, .. } = *observation;
        let (mut splice, origin) = (Self::default(), Origin { started, answer, peer });
        let retained = splice.keep(Reading(existing), &origin, most).unwrap_or(0);
        splice.head.put([retained + 1]);
        splice.head.origin(&origin);
        splice.tail.attempt(observation);
        splice
    }

    /// Links the attempts that stay to the next one. Returns their number, if there are any.
    fn keep(&mut self, mut existing: Reading<'a>, next: &Origin, most: usize) -> Option<u8> {
        let ([mut count], last) = (existing.take()?, existing.origin()?);
        if usize::from(count) >= most {
            existing.skip_attempt()?;
            existing.link()?;
            count -= 1;
        }
        self.retained = existing.0;
        let is_alike = (last.answer, last.peer) == (next.answer, next.peer);
        let link = next.started.millis().saturating_sub(last.started.millis() - 1);
        let link = u32::try_from(link).ok().filter(|_| is_alike).unwrap_or(0);
        self.tail.number(link);
        if link == 0 {
            self.tail.origin(&last);
        }
        Some(count)
    }

    /// The bytes, to be concatenated.
    pub(super) fn parts(&self) -> [&[u8]; 3] {
        [&self.head.all[..self.head.len], self.retained, &self.tail.all[..self.tail.len]]
    }
}

/// Decodes all attempts, oldest first; `None` if there are none.
pub(super) fn read(bytes: &[u8]) -> Option<Vec<Observation>> {
    let mut bytes = Reading(bytes);
    let ([count], mut origin) = (bytes.take()?, bytes.origin()?);
    let linked = (0..count).map(|_| Some((bytes.attempt()?, bytes.link())));
    let mut all = Vec::new();
    for (attempt, link) in linked.collect::<Option<Vec<_>>>()?.into_iter().rev() {
        match link {
            Some(Link::Earlier(by)) => {
                origin.started = Timestamp::from_millis(origin.started.millis() - i64::from(by));
            }
            Some(Link::Own(own)) => origin = own,
            None => {}
        }
        let time = |micros: u32| Duration::from_micros(micros.into());
        let mut one = Observation::new(origin.started, time(attempt.duration), attempt.outcome);
        for (phase, spent) in Phase::ALL.iter().zip(attempt.phases) {
            one.phases.add(*phase, time(spent));
        }
        all.push(Observation { answer: origin.answer, peer: origin.peer, ..one });
    }
    all.reverse();
    Some(all)
}

/// An attempt without its origin. Times are in microseconds.
struct Attempt {
    outcome: Outcome,
    duration: u32,
    phases: [u32; Phase::COUNT],
}

/// Tells the origin of an attempt.
enum Link {
    /// That of the next one, so many milliseconds earlier.
    Earlier(u32),
    Own(Origin),
}

/// Bytes being written, with room for the longest link and attempt.
#[derive(Debug)]
struct Bytes {
    all: [u8; 72],
    len: usize,
}

impl Default for Bytes {
    fn default() -> Self {
        Self { all: [0; 72], len: 0 }
    }
}

impl Bytes {
    #[inline]
    fn origin(&mut self, Origin { started, answer, peer }: &Origin) {
        self.put(ShortTimestamp::from(*started).0);
        let kind = peer.map_or(0, |peer| 1 + u32::from(peer.is_ipv6()));
        self.number(encode_answer(*answer) * KINDS + kind);
        match peer {
            Some(SocketAddr::V4(peer)) => {
                self.put(peer.ip().octets());
                self.put(peer.port().to_le_bytes());
            }
            Some(SocketAddr::V6(peer)) => {
                self.put(peer.ip().octets());
                self.put(peer.port().to_le_bytes());
                self.put(peer.flowinfo().to_le_bytes());
                self.put(peer.scope_id().to_le_bytes());
            }
            None => {}
        }
    }

    fn attempt(&mut self, observation: &Observation) {
        let (first, mut present, mut left) = (self.len, 0, micros(observation.duration));
        self.put([0]);
        for (index, nanos) in observation.phases.nanos().into_iter().enumerate() {
            if nanos >= 1000 {
                let spent = u32::try_from(nanos / 1000).unwrap_or(u32::MAX);
                present |= 1 << index;
                left = left.wrapping_sub(spent);
                self.number(spent);
            }
        }
        let mut upper = u8::try_from(left).map_or(LONGER, |left| left.min(LONGER));
        if observation.outcome != Outcome::Success {
            upper = NO_SUCCESS;
            self.put([encode_outcome(Some(observation.outcome))]);
        }
        if upper >= LONGER {
            self.number(left);
        }
        self.all[first] = upper << Phase::COUNT | present;
    }

    fn put<const N: usize>(&mut self, bytes: [u8; N]) {
        self.all[self.len..self.len + N].copy_from_slice(&bytes);
        self.len += N;
    }

    fn number(&mut self, mut number: u32) {
        while number >= 0x80 {
            self.put([number.to_le_bytes()[0] | 0x80]);
            number >>= 7;
        }
        self.put([number.to_le_bytes()[0]]);
    }
}

/// Bytes being read. Each step returns `None` at their end.
struct Reading<'a>(&'a [u8]);

impl Reading<'_> {
    #[inline]
    fn origin(&mut self) -> Option<Origin> {
        let (started, code) = (ShortTimestamp(self.take()?).get(), self.number()?);
        let peer = match code % KINDS {
            0 => None,
            1 => {
                let ip = Ipv4Addr::from(self.take::<4>()?);
                Some(SocketAddr::from((ip, u16::from_le_bytes(self.take()?))))
            }
            _ => {
                let ip = Ipv6Addr::from(self.take::<16>()?);
                let port = u16::from_le_bytes(self.take()?);
                let flow = u32::from_le_bytes(self.take()?);
                Some(SocketAddrV6::new(ip, port, flow, u32::from_le_bytes(self.take()?)).into())
            }
        };
        Some(Origin { started, answer: decode_answer(code / KINDS), peer })
    }

    fn skip_attempt(&mut self) -> Option<()> {
        let [flags] = self.take()?;
        let (upper, mut phases) = (flags >> Phase::COUNT, flags & ((1 << Phase::COUNT) - 1));
        while phases != 0 {
            self.number()?;
            phases &= phases - 1;
        }
        if upper == NO_SUCCESS {
            self.take::<1>()?;
        }
        if upper >= LONGER {
            self.number()?;
        }
        Some(())
    }

    fn attempt(&mut self) -> Option<Attempt> {
        let ([flags], mut phases) = (self.take()?, [0; Phase::COUNT]);
        for (index, spent) in phases.iter_mut().enumerate() {
            if flags & 1 << index != 0 {
                *spent = self.number()?;
            }
        }
        let (outcome, left) = match flags >> Phase::COUNT {
            NO_SUCCESS => (decode_outcome(self.take::<1>()?[0])?, self.number()?),
            LONGER => (Outcome::Success, self.number()?),
            left => (Outcome::Success, left.into()),
        };
        Some(Attempt {
            outcome,
            duration: phases.into_iter().fold(left, u32::wrapping_add),
            phases,
        })
    }

    fn link(&mut self) -> Option<Link> {
        match self.number()? {
            0 => self.origin().map(Link::Own),
            more => Some(Link::Earlier(more - 1)),
        }
    }

    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*taken)
    }

    #[inline]
    fn number(&mut self) -> Option<u32> {
        let mut number = 0;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.take()?;
            number |= u32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }
}

/// A duration in microseconds, capped at `u32::MAX` (71 minutes).
fn micros(time: Duration) -> u32 {
    u32::try_from(time.as_micros()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use rollcall_model::{Phases, Reason};

    use super::*;
    use crate::state::Attempts;

    fn any_attempt() -> impl Strategy<Value = Observation> {
        let peer = prop_oneof![
            Just(None),
            Just(Some(SocketAddr::from(([10, 0, 0, 1], 80)))),
            any::<([u8; 4], u16)>().prop_map(|(ip, port)| Some(SocketAddr::from((ip, port)))),
            any::<([u8; 16], u16, u32, u32)>().prop_map(|(ip, port, flow, scope)| {
                Some(SocketAddrV6::new(ip.into(), port, flow, scope).into())
            }),
        ];
        let outcome = prop_oneof![
            Just(Outcome::Success),
            (0..Reason::COUNT).prop_map(|at| Outcome::Failure(Reason::ALL[at])),
        ];
        let times = prop_oneof![
            any::<(u32, [u32; Phase::COUNT])>(),
            (0_u32..16, prop::array::uniform(0_u32..3))
        ];
        let start = prop_oneof![0_i64..1 << 47, 0_i64..4];
        let code = prop_oneof![Just(200), any::<u16>()];
        (start, times, outcome, code, peer).prop_map(|(start, times, outcome, code, peer)| {
            let mut phases = Phases::default();
            for (phase, micros) in Phase::ALL.iter().zip(times.1) {
                phases.add(*phase, Duration::from_micros(micros.into()));
            }
            let (start, took) =
                (Timestamp::from_millis(start), Duration::from_micros(times.0.into()));
            let answer = if code == 0 { Answer::None } else { Answer::Http(code) };
            Observation { phases, answer, peer, ..Observation::new(start, took, outcome) }
        })
    }

    proptest! {
        #[test]
        fn the_last_read_back_as_they_were(
            all in prop::collection::vec(any_attempt(), 1..12),
            most in 1_usize..8,
        ) {
            let mut packed = Attempts::default();
            for (index, attempt) in all.iter().enumerate() {
                packed.push(attempt, most);
                prop_assert_eq!(packed.read().len(), most.min(index + 1));
            }
            let last = &all[all.len().saturating_sub(most)..];
            prop_assert_eq!(packed.read(), last);
        }
    }

    #[test]
    fn the_largest_attempt_fits() {
        let mut phases = Phases::default();
        for phase in Phase::ALL {
            phases.add(*phase, Duration::MAX / 8);
        }
        let largest = Observation {
            phases,
            answer: Answer::Http(u16::MAX),
            peer: Some(SocketAddrV6::new([255; 16].into(), u16::MAX, u32::MAX, u32::MAX).into()),
            ..Observation::new(Timestamp::from_millis(1), Duration::MAX, Outcome::Success)
        };
        let mut packed = Attempts::default();
        packed.push(&largest, 2);
        let failed = Outcome::Failure(Reason::Status);
        packed.push(&Observation { outcome: failed, answer: Answer::None, ..largest }, 2);
        let longest = Duration::from_micros(u32::MAX.into());
        assert_eq!(packed.read()[0].duration, longest);
        assert_eq!(packed.read()[0].phases.get(Phase::Tls), longest);
    }
}
