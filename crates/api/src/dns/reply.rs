//! A reply, and how it is fitted into what the client can receive.

use std::collections::HashSet;

use hickory_proto::{
    ProtoError,
    op::{Edns, Header, HeaderCounts, Metadata, Query, ResponseCode},
    rr::{Name, Record},
    serialize::binary::{BinEncodable as _, BinEncoder},
};

/// The bit in the header's third byte that marks a truncated message.
const TRUNCATED: u8 = 0x02;

/// A compression pointer to the name that follows the header.
const QUESTION_POINTER: u16 = 0xc00c;

/// Minimum size of a record in bytes, with a pointer as its name. Limits how many answers are
/// tried.
const SMALLEST_RECORD: usize = 12;

/// An answer record, with the additional records that belong to it.
#[derive(Debug, Clone)]
pub(super) struct Found {
    pub(super) record: Record,
    pub(super) extras: Vec<Record>,
}

/// The content of a response.
#[derive(Debug, Clone)]
pub(super) struct Reply {
    pub(super) code: ResponseCode,
    /// Whether we are the authority for this answer.
    pub(super) authoritative: bool,
    /// The CNAME records that lead from the queried name to the name of `found`, in order.
    pub(super) aliases: Vec<Record>,
    pub(super) found: Vec<Found>,
    pub(super) authority: Vec<Record>,
    /// Additional records that are dropped first.
    pub(super) additionals: Vec<Record>,
}

/// What the client can receive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SizeLimit {
    pub(super) bytes: usize,
    pub(super) answers: usize,
    /// Whether a response with only some of the answers is marked as truncated.
    pub(super) marks_truncation: bool,
}

/// The request that a reply belongs to.
#[derive(Debug, Clone)]
pub(super) struct Addressee<'a> {
    /// The part of the header that does not depend on the reply.
    pub(super) metadata: Metadata,
    pub(super) query: &'a Query,
    /// Our EDNS record, for a client that sent one.
    pub(super) edns: Option<Edns>,
}

/// How much of a reply is sent.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "one for each part of a message")]
struct Cut {
    aliases: bool,
    answers: usize,
    authority: bool,
    extras: bool,
    additionals: bool,
}

impl From<Record> for Found {
    fn from(record: Record) -> Self {
        Self { record, extras: Vec::new() }
    }
}

impl Reply {
    /// A reply with only a code.
    pub(super) const fn code(code: ResponseCode) -> Self {
        Self {
            code,
            authoritative: false,
            aliases: Vec::new(),
            found: Vec::new(),
            authority: Vec::new(),
            additionals: Vec::new(),
        }
    }

    /// An authoritative reply with records.
    pub(super) fn found(found: Vec<Found>) -> Self {
        Self { found, authoritative: true, ..Self::code(ResponseCode::NoError) }
    }

    /// An authoritative reply without records, with the SOA record that this requires.
    pub(super) fn none(code: ResponseCode, soa: Record) -> Self {
        Self { authority: vec![soa], authoritative: true, ..Self::code(code) }
    }

    /// Encodes as much of the reply as there is room for. `additionals` are dropped first, then the
    /// authority section, then answers from the end, each with its additional records. Returns
    /// `None` if not even an empty message can be written.
    pub(super) fn fit(&self, to: &Addressee<'_>, room: SizeLimit) -> Option<Vec<u8>> {
        let write = |cut: Cut| {
            self.write(to, cut, room.bytes).ok().filter(|message| message.len() <= room.bytes)
        };
        let most = self.found.len().min(room.answers).min(room.bytes / SMALLEST_RECORD);
        // Without some of the answers, it is unclear which of the additional records still belong
        // to the others.
        let additionals = most == self.found.len();
        let all = Cut { aliases: true, answers: most, authority: true, extras: true, additionals };
        let lean = Cut { authority: false, additionals: false, ..all };
        for cut in [all, Cut { additionals: false, ..all }, lean] {
            if let Some(message) = write(cut) {
                return Some(self.marked(message, most, room));
            }
        }
        let fits = largest(most, |answers| write(Cut { answers, ..lean }).is_some());
        // A single answer may only be too large because of its additional records.
        if fits == 0
            && let Some(message) = write(Cut { answers: 1.min(most), extras: false, ..lean })
        {
            return Some(self.marked(message, 1, room));
        }
        if let Some(message) = write(Cut { answers: fits, ..lean }) {
            return Some(self.marked(message, fits, room));
        }
        let mut message = write(Cut { aliases: false, answers: 0, ..lean })?;
        message[2] |= TRUNCATED;
        Some(message)
    }

    /// Marks a message as truncated if answers are missing and the client is to know. Without any
    /// answer it always is, or it would say that there are none.
    fn marked(&self, mut message: Vec<u8>, answers: usize, room: SizeLimit) -> Vec<u8> {
        if answers < self.found.len() && (room.marks_truncation || answers == 0) {
            message[2] |= TRUNCATED;
        }
        message
    }

    /// Encodes this much of the reply; fails if it does not fit.
    fn write(&self, to: &Addressee<'_>, cut: Cut, bytes: usize) -> Result<Vec<u8>, ProtoError> {
        let aliases: &[Record] = if cut.aliases { &self.aliases } else { &[] };
        let found = &self.found[..cut.answers];
        let authority: &[Record] = if cut.authority { &self.authority } else { &[] };
        let extras = found.iter().flat_map(|found| &found.extras).filter(|_| cut.extras);
        let additionals = self.additionals.iter().filter(|_| cut.additionals);
        let mut seen = HashSet::new();
        let extras: Vec<&Record> = extras
            .chain(additionals)
            .filter(|extra| seen.insert((&extra.name, &extra.data)))
            .collect();
        let mut metadata = to.metadata;
        metadata.authoritative = self.authoritative;
        metadata.response_code = self.code;
        let counts = HeaderCounts {
            queries: 1,
            answers: count(aliases.len() + found.len())?,
            authorities: count(authority.len())?,
            additionals: count(extras.len() + usize::from(to.edns.is_some()))?,
        };
        let mut message = Vec::new();
        let mut encoder = BinEncoder::new(&mut message);
        encoder.set_max_size(u16::try_from(bytes).unwrap_or(u16::MAX));
        Header { metadata, counts }.emit(&mut encoder)?;
        to.query.emit(&mut encoder)?;
        let answers = aliases.iter().chain(found.iter().map(|found| &found.record));
        for record in answers.chain(authority).chain(extras) {
            emit(record, to.query.name(), &mut encoder)?;
        }
        if let Some(mut edns) = to.edns.clone() {
            edns.set_rcode_high(self.code.high());
            Record::from(&edns).emit(&mut encoder)?;
        }
        Ok(message)
    }
}

fn count(records: usize) -> Result<u16, ProtoError> {
    u16::try_from(records).map_err(|_| ProtoError::from("too many for a message"))
}

/// Writes a record. The encoder only remembers a limited number of names for compression. The
/// queried name is at the same place in every message, so we write the pointer to it ourselves.
fn emit(record: &Record, asked: &Name, encoder: &mut BinEncoder<'_>) -> Result<(), ProtoError> {
    if record.name.is_root() || !record.name.eq_case(asked) {
        return record.emit(encoder);
    }
    encoder.emit_u16(QUESTION_POINTER)?;
    encoder.emit_u16(record.record_type().into())?;
    encoder.emit_u16(record.dns_class.into())?;
    encoder.emit_u32(record.ttl)?;
    let place = encoder.place::<u16>()?;
    record.data.emit(encoder)?;
    let size = encoder.len_since_place(&place);
    place.replace(encoder, count(size)?)
}

/// The largest number below `too_many` that fits, provided that smaller ones fit if larger ones do.
fn largest(mut too_many: usize, fits: impl Fn(usize) -> bool) -> usize {
    let mut known = 0;
    while known + 1 < too_many {
        let half = usize::midpoint(known, too_many);
        if fits(half) {
            known = half;
        } else {
            too_many = half;
        }
    }
    known
}
