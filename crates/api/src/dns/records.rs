//! Finds the records that answer a question.

use std::{
    collections::{BTreeMap, HashSet},
    net::IpAddr,
};

use hickory_proto::{
    op::ResponseCode,
    rr::{
        Name, RData, Record, RecordType,
        rdata::{A, AAAA, CNAME, NS, PTR, SOA, SRV, TXT},
    },
};

use rollcall_model::compact::Pairs;
use rollcall_probe::Host;

use super::{
    Directory, Domain, Health, Instance, Node, Zone,
    name::{Subject, hex},
    reply::{Found, Reply},
};

/// Maximum length of a string within a TXT record, in bytes (RFC 1035).
const MAX_STRING: usize = 255;

/// A question and the data to answer it from.
#[derive(Clone, Copy)]
pub(super) struct Question<'a> {
    pub(super) zone: &'a Zone,
    pub(super) directory: &'a dyn Directory,
    /// The queried name, in its original case.
    pub(super) name: &'a Name,
    pub(super) kind: RecordType,
    /// The domain for names in the answer.
    pub(super) domain: &'a Domain,
    /// The serial number of the zone, which is the wall clock in seconds.
    pub(super) serial: u32,
}

impl Question<'_> {
    /// The answer for a name in our zone; `shuffle` reorders the instances.
    pub(super) fn answer(&self, asked: Subject, shuffle: impl FnOnce(&mut [Instance])) -> Reply {
        match asked {
            Subject::Apex => self.apex(),
            Subject::NameServer => match self.directory.node(&self.zone.node.to_lowercase()) {
                Some(node) => self.addresses(self.host_records(self.name, node.address.as_ref())),
                None => self.missing(),
            },
            Subject::Above => self.nothing(),
            Subject::Nothing => self.missing(),
            Subject::Service { name, tag } => self.service(&name, tag.as_deref(), shuffle),
            Subject::Node(name) => match self.directory.node(&name) {
                Some(node) => self.node(&node),
                None => self.missing(),
            },
            Subject::Address(address) => self.address(address),
        }
    }

    /// The names at an address; `zone` is the reverse zone for its address family.
    pub(super) fn reverse(&self, zone: &Name, address: IpAddr) -> Reply {
        let nodes = self.directory.nodes_at(address);
        let mut names: Vec<Name> = nodes.iter().filter_map(|name| self.node_name(name)).collect();
        if names.is_empty() {
            let services = self.directory.services_at(address);
            names.extend(services.iter().filter_map(|name| self.name([name], "service")));
        }
        match (names.is_empty(), self.wants(RecordType::PTR)) {
            (true, _) => Reply::none(ResponseCode::NXDomain, self.soa(zone)),
            (false, false) => Reply::none(ResponseCode::NoError, self.soa(zone)),
            (false, true) => {
                let record = |name| self.own(0, RData::PTR(PTR(name))).into();
                Reply::found(names.into_iter().map(record).collect())
            }
        }
    }

    fn service(
        &self,
        name: &str,
        tag: Option<&str>,
        shuffle: impl FnOnce(&mut [Instance]),
    ) -> Reply {
        let mut instances = self.directory.service(name);
        instances.retain(|instance| self.may_show(instance) && has_tag(instance, tag));
        if instances.is_empty() {
            // `_tcp` alone exists, because there are names such as `_web._tcp` below it.
            return if name.starts_with('_') { self.nothing() } else { self.missing() };
        }
        shuffle(&mut instances);
        let ttl = self.zone.service_ttl(name);
        if self.kind != RecordType::SRV {
            return self.found(self.service_addresses(&instances, ttl));
        }
        let mut reply = self.found(self.srv(&instances, ttl));
        if self.zone.config().node_meta_txt && !reply.found.is_empty() {
            let nodes: BTreeMap<_, _> =
                instances.iter().map(|instance| (&instance.node.name, &*instance.node)).collect();
            reply.additionals = nodes.into_values().flat_map(|node| self.meta(node, ttl)).collect();
        }
        reply
    }

    fn may_show(&self, instance: &Instance) -> bool {
        match instance.health {
            Health::Passing => true,
            Health::Warning => !self.zone.config().only_passing,
            Health::Critical => false,
        }
    }

    /// The addresses of instances, without duplicates. A host name is only returned if there is no
    /// address at all, since a CNAME must stand alone.
    fn service_addresses(&self, instances: &[Instance], ttl: u32) -> Vec<Found> {
        let mut seen = HashSet::new();
        let hosts: Vec<&Host> =
            instances.iter().filter_map(|instance| self.host(instance)).collect();
        let addresses = hosts.iter().filter_map(|host| ip(host));
        let any = hosts.iter().any(|host| ip(host).is_some());
        if !any {
            let alias = hosts.iter().find_map(|host| self.alias(self.name, host, ttl));
            return alias.into_iter().map(Found::from).collect();
        }
        let most = match usize::from(self.zone.config().a_record_limit) {
            0 => usize::MAX,
            limit => limit,
        };
        addresses
            .map(|address| address_record(self.name, ttl, address))
            .filter(|record| self.wants(record.record_type()) && seen.insert(record.data.clone()))
            .take(most)
            .map(Found::from)
            .collect()
    }

    fn srv(&self, instances: &[Instance], ttl: u32) -> Vec<Found> {
        let mut seen = HashSet::new();
        let instances = instances.iter().filter(|instance| {
            seen.insert((&instance.node.name, self.host(instance), instance.port))
        });
        instances.filter_map(|instance| self.srv_of(instance, ttl)).collect()
    }

    fn srv_of(&self, instance: &Instance, ttl: u32) -> Option<Found> {
        let host = self.host(instance)?;
        let own = self.own_host(instance).is_some();
        let node = self.node_name(&instance.node.name).filter(|_| !own);
        let (target, address) = match (host, node) {
            (Host::Name(name), _) => (external(name)?, None),
            (Host::Ip(address), Some(node)) => (node, Some(*address)),
            (Host::Ip(address), None) => (self.name([&hex(*address)], "addr")?, Some(*address)),
        };
        let weight = match instance.health {
            Health::Warning => instance.weight_warning,
            Health::Passing | Health::Critical => instance.weight_passing,
        };
        let extras =
            address.into_iter().map(|address| address_record(&target, ttl, address)).collect();
        let record = self.own(ttl, RData::SRV(SRV::new(1, weight, instance.port, target)));
        Some(Found { record, extras })
    }

    /// A node's address and metadata. If the address is a host name, the answer is a CNAME, which
    /// must stand alone; the metadata is then only returned if nothing else is asked for.
    fn node(&self, node: &Node) -> Reply {
        let mut reply = self.addresses(self.host_records(self.name, node.address.as_ref()));
        let meta = txt(&node.meta).map(|txt| self.own(self.zone.node_ttl(), RData::TXT(txt)));
        let meta: Vec<Record> = meta.collect();
        let alias = reply.found.iter().any(|found| found.record.record_type() == RecordType::CNAME);
        if self.kind == RecordType::TXT {
            return self.found(meta.into_iter().map(Found::from).collect());
        }
        if !alias && self.kind == RecordType::ANY {
            let all = reply.found.into_iter().chain(meta.into_iter().map(Found::from));
            return self.found(all.collect());
        }
        if !alias && self.zone.config().node_meta_txt && !reply.found.is_empty() {
            reply.additionals = meta;
        }
        reply
    }

    fn address(&self, address: IpAddr) -> Reply {
        let record = address_record(self.name, self.zone.node_ttl(), address);
        if self.wants(record.record_type()) {
            return Reply::found(vec![record.into()]);
        }
        Reply { additionals: vec![record], ..self.nothing() }
    }

    fn apex(&self) -> Reply {
        let apex = self.domain.name();
        let mut found = Vec::new();
        if self.wants(RecordType::SOA) {
            found.push(self.soa(apex).into());
        }
        if self.wants(RecordType::NS)
            && let Some(target) = self.node_name(&self.zone.node)
        {
            let node = self.directory.node(&self.zone.node.to_lowercase());
            let address = node.as_ref().and_then(|node| node.address.as_ref());
            let extras = self.host_records(&target, address);
            let record = self.own(self.zone.node_ttl(), RData::NS(NS(target)));
            found.push(Found { record, extras });
        }
        self.found(found)
    }

    /// The records of a host under a name: its address, or a CNAME.
    fn host_records(&self, name: &Name, host: Option<&Host>) -> Vec<Record> {
        let ttl = self.zone.node_ttl();
        let address = host.and_then(ip).map(|address| address_record(name, ttl, address));
        address.or_else(|| self.alias(name, host?, ttl)).into_iter().collect()
    }

    /// An answer with those of these records that are asked for; a CNAME always is.
    fn addresses(&self, records: Vec<Record>) -> Reply {
        let wanted = |record: &Record| {
            let kind = record.record_type();
            kind == RecordType::CNAME || self.wants(kind)
        };
        self.found(records.into_iter().filter(wanted).map(Found::from).collect())
    }

    /// An answer with these records, or one that says there are none.
    fn found(&self, found: Vec<Found>) -> Reply {
        if found.is_empty() { self.nothing() } else { Reply::found(found) }
    }

    /// The name exists, but has no records of the queried type.
    pub(super) fn nothing(&self) -> Reply {
        Reply::none(ResponseCode::NoError, self.soa(self.domain.name()))
    }

    fn missing(&self) -> Reply {
        Reply::none(ResponseCode::NXDomain, self.soa(self.domain.name()))
    }

    fn wants(&self, kind: RecordType) -> bool {
        self.kind == kind || self.kind == RecordType::ANY
    }

    /// The host of an instance: its own address, or its node's.
    fn host<'i>(&self, instance: &'i Instance) -> Option<&'i Host> {
        self.own_host(instance).or(instance.node.address.as_ref())
    }

    /// The instance's own address, unless it is the queried name itself.
    fn own_host<'i>(&self, instance: &'i Instance) -> Option<&'i Host> {
        let circular = |host: &Host| match host {
            Host::Ip(_) => false,
            Host::Name(name) => external(name).is_some_and(|name| name == *self.name),
        };
        instance.address.as_ref().filter(|host| !circular(host))
    }

    fn alias(&self, name: &Name, host: &Host, ttl: u32) -> Option<Record> {
        let Host::Name(target) = host else { return None };
        let target = external(target).filter(|target| target != self.name)?;
        Some(Record::from_rdata(name.clone(), ttl, RData::CNAME(CNAME(target))))
    }

    /// A node's metadata as records under the node's name.
    fn meta(&self, node: &Node, ttl: u32) -> Vec<Record> {
        // A CNAME must stand alone.
        let alias = matches!(node.address, Some(Host::Name(_)));
        let Some(name) = self.node_name(&node.name).filter(|_| !alias) else { return Vec::new() };
        txt(&node.meta).map(|txt| Record::from_rdata(name.clone(), ttl, RData::TXT(txt))).collect()
    }

    /// A record for the queried name.
    fn own(&self, ttl: u32, data: RData) -> Record {
        Record::from_rdata(self.name.clone(), ttl, data)
    }

    pub(super) fn soa(&self, zone: &Name) -> Record {
        let below = |label: &str| self.domain.name().prepend_label(label);
        let (server, mailbox) = match (below("ns"), below("hostmaster")) {
            (Ok(server), Ok(mailbox)) => (server, mailbox),
            (Err(_), _) | (_, Err(_)) => (zone.clone(), zone.clone()),
        };
        let soa = SOA::new(server, mailbox, self.serial, 3600, 600, 86_400, 0);
        Record::from_rdata(zone.clone(), 0, RData::SOA(soa))
    }

    fn node_name(&self, node: &str) -> Option<Name> {
        let labels: Vec<&str> = node.split('.').collect();
        self.name(labels, "node")
    }

    /// `<labels>.<kind>.<dc>.<domain>`; `None` if that is not a valid name.
    fn name<'l>(
        &self,
        labels: impl IntoIterator<Item = impl AsRef<str> + 'l>,
        kind: &str,
    ) -> Option<Name> {
        let mut name = Name::new();
        for label in labels {
            name = name.append_label(label.as_ref().as_bytes()).ok()?;
        }
        let name = name.append_label(kind.as_bytes()).ok()?;
        let name = name.append_label(self.zone.datacenter.as_bytes()).ok()?;
        name.append_name(self.domain.name()).ok()
    }
}

/// Whether an instance has a tag, ignoring case.
fn has_tag(instance: &Instance, wanted: Option<&str>) -> bool {
    wanted.is_none_or(|wanted| instance.tags.iter().any(|tag| tag.to_lowercase() == wanted))
}

const fn ip(host: &Host) -> Option<IpAddr> {
    match host {
        Host::Ip(address) => Some(*address),
        Host::Name(_) => None,
    }
}

fn external(name: &str) -> Option<Name> {
    let mut name = Name::from_ascii(name).ok()?;
    name.set_fqdn(true);
    Some(name)
}

fn address_record(name: &Name, ttl: u32, address: IpAddr) -> Record {
    let data = match address {
        IpAddr::V4(address) => RData::A(A(address)),
        IpAddr::V6(address) => RData::AAAA(AAAA(address)),
    };
    Record::from_rdata(name.clone(), ttl, data)
}

/// Metadata in the form of RFC 1464: `key=value`, with the key escaped. For keys that start with
/// `rfc1035-`, only the value is written.
fn txt(meta: &Pairs) -> impl Iterator<Item = TXT> {
    meta.iter().filter_map(|(key, value)| {
        let text = if key.to_ascii_lowercase().starts_with("rfc1035-") {
            value.to_string()
        } else {
            format!("{}={value}", escaped(key))
        };
        let strings: Vec<&[u8]> = match text.as_bytes() {
            [] => vec![&[]],
            bytes => bytes.chunks(MAX_STRING).collect(),
        };
        TXT::try_new(strings.into_iter()).ok()
    })
}

/// Escapes equals signs, grave accents, and leading and trailing blanks with a grave accent.
fn escaped(key: &str) -> String {
    let begins = key.len() - key.trim_start_matches([' ', '\t']).len();
    let ends = key.trim_end_matches([' ', '\t']).len();
    let mut out = String::with_capacity(key.len());
    for (at, letter) in key.char_indices() {
        let blank = at < begins || at >= ends;
        if blank || matches!(letter, '=' | '`') {
            out.push('`');
        }
        out.push(letter);
    }
    out
}
