//! Follows host names that lead back into our own zone (RFC 1034, section 4.3.2).
//!
//! A resolver that forwards the zone, such as dnsmasq, does not do that for its clients.

use std::collections::HashMap;

use hickory_proto::{
    op::ResponseCode,
    rr::{Name, RData, Record, RecordType},
};

use super::{
    Instance,
    name::{self, Scope, Subject},
    records::Question,
    reply::Reply,
};

/// Maximum number of CNAME records in a row. A longer chain counts as a loop.
const MAX_ALIASES: usize = 8;

/// Maximum number of SRV targets that are looked up for one query, and of addresses of each family
/// that are added for one of them. Clients ask for the others themselves.
const MAX_TARGETS: usize = 32;
const MAX_ADDRESSES: usize = 3;

/// Reorders instances.
type Shuffle<'a> = &'a dyn Fn(&mut [Instance]);

/// The answer for a name in our zone, with the records that its host names stand for.
pub(super) fn answer(question: &Question<'_>, asked: Subject, shuffle: Shuffle<'_>) -> Reply {
    let reply = question.answer(asked, shuffle);
    if matches!(question.kind, RecordType::CNAME | RecordType::ANY) {
        return reply;
    }
    let mut reply = follow(question, reply, shuffle);
    if question.kind == RecordType::SRV {
        add_targets(question, &mut reply, shuffle);
    }
    reply
}

/// Continues a reply that is a CNAME. The code is that of the last name (RFC 6604).
fn follow(question: &Question<'_>, mut reply: Reply, shuffle: Shuffle<'_>) -> Reply {
    let mut aliases = Vec::new();
    while let [only] = reply.found.as_slice()
        && let RData::CNAME(target) = &only.record.data
        && let Some(next) = look_up(&Question { name: &target.0, ..*question }, shuffle)
    {
        if aliases.len() == MAX_ALIASES {
            return Reply::code(ResponseCode::ServFail);
        }
        aliases.push(only.record.clone());
        reply = next;
    }
    Reply { aliases, ..reply }
}

/// The answer for any name; `None` unless it is in our zone.
fn look_up(question: &Question<'_>, shuffle: Shuffle<'_>) -> Option<Reply> {
    let Scope::Zone(domain, asked) = name::place(question.zone, question.name) else { return None };
    Some(Question { domain, ..*question }.answer(asked, shuffle))
}

/// Adds the addresses of SRV targets that are host names in our zone.
fn add_targets(question: &Question<'_>, reply: &mut Reply, shuffle: Shuffle<'_>) {
    let mut known: HashMap<Name, Vec<Record>> = HashMap::new();
    for found in reply.found.iter_mut().filter(|found| found.extras.is_empty()) {
        let RData::SRV(srv) = &found.record.data else { continue };
        if known.len() < MAX_TARGETS && !known.contains_key(&srv.target) {
            known.insert(srv.target.clone(), addresses(question, &srv.target, shuffle));
        }
        found.extras = known.get(&srv.target).cloned().unwrap_or_default();
    }
}

/// The addresses that a name leads to, as records of that name: a target must not be an alias.
fn addresses(question: &Question<'_>, name: &Name, shuffle: Shuffle<'_>) -> Vec<Record> {
    let mut records = Vec::new();
    for kind in [RecordType::A, RecordType::AAAA] {
        let question = Question { name, kind, ..*question };
        let Some(reply) = look_up(&question, shuffle) else { break };
        let found = follow(&question, reply, shuffle).found.into_iter().map(|found| found.record);
        let found = found.filter(|record| record.record_type() == kind).take(MAX_ADDRESSES);
        records.extend(found.map(|it| Record::from_rdata(name.clone(), it.ttl, it.data)));
    }
    records
}
