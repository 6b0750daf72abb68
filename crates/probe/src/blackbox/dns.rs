//! Modules with `prober: dns`. The target is the server; the module says what it is asked.

mod record;

use hickory_proto::{
    op::{Message, Query},
    rr::{DNSClass, RData, Record, RecordType},
};

use rollcall_model::{Phase, Reason};

use super::{
    ModuleTarget, Unusable,
    address::{self, Choice},
    client,
    file::{self, Records, given},
    invalid, refused,
    regexp::{self, Regexp},
    series::{Series, gauge},
};
use crate::{
    Endpoint,
    dns::{self, QueryName, Question, Transport},
    fault::Fault,
    tls,
    trace::Trace,
};

/// The names of response codes, by their numbers.
const RCODES: [&str; 24] = [
    "NOERROR",
    "FORMERR",
    "SERVFAIL",
    "NXDOMAIN",
    "NOTIMP",
    "REFUSED",
    "YXDOMAIN",
    "YXRRSET",
    "NXRRSET",
    "NOTAUTH",
    "NOTZONE",
    "DSOTYPENI",
    "12",
    "13",
    "14",
    "15",
    "BADSIG",
    "BADKEY",
    "BADTIME",
    "BADMODE",
    "BADNAME",
    "BADALG",
    "BADTRUNC",
    "BADCOOKIE",
];

pub(super) struct Module {
    written: file::Dns,
    choice: Choice,
    query: Query,
    transport: Transport,
    tls: Option<tls::Client>,
    pub(super) has_tls12: bool,
}

/// What a response has said.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Findings {
    answers: usize,
    authorities: usize,
    additionals: usize,
    /// `None` unless the query was for SOA.
    serial: Option<u32>,
}

pub(super) fn endpoint(target: &str, has_tls: bool) -> Result<Endpoint, Fault> {
    address::endpoint(target, Some(if has_tls { 853 } else { 53 }))
}

impl Module {
    pub(super) fn prepare(written: file::Dns) -> Result<Self, Unusable> {
        let name = given(written.query_name.as_ref());
        let name = name.ok_or_else(|| refused("query_name", "it must be set for a DNS module"))?;
        let name = QueryName::try_from(name.to_owned()).map_err(|it| invalid("query_name", it))?;
        let kind = given(written.query_type.as_ref()).unwrap_or("ANY");
        let kind = record::type_named(kind)
            .ok_or_else(|| refused("query_type", format!("{kind:?} is no type of record")))?;
        let class = given(written.query_class.as_ref()).unwrap_or("IN").to_ascii_uppercase();
        let class = if class == "CS" { Ok(DNSClass::from(2)) } else { class.parse::<DNSClass>() };
        let class = class.map_err(|error| refused("query_class", error))?;
        let mut query = Query::query(name.0, kind);
        query.set_query_class(class);
        let transport = match given(written.transport_protocol.as_ref()) {
            None | Some("udp") if written.dns_over_tls => {
                return Err(invalid("dns_over_tls", "it needs `transport_protocol: tcp`"));
            }
            None | Some("udp") => Transport::Udp,
            Some("tcp") => Transport::Tcp,
            Some(_) => return Err(invalid("transport_protocol", "expected udp or tcp")),
        };
        let sections = [
            &written.validate_answer_rrs,
            &written.validate_authority_rrs,
            &written.validate_additional_rrs,
        ];
        // The exporter compiles these only when it probes.
        regexp::validate(sections.into_iter().flat_map(patterns))
            .map_err(|problem| Unusable::Settings(problem.to_string()))?;
        let choice = Choice::new(
            written.preferred_ip_protocol.as_ref(),
            written.ip_protocol_fallback,
            written.source_ip_address.as_ref(),
        )?;
        let tls = written.dns_over_tls.then(|| client::prepare(&written.tls_config)).transpose()?;
        let has_tls12 = client::has_tls12(&written.tls_config);
        Ok(Self { written, choice, query, transport, tls, has_tls12 })
    }

    pub(super) async fn probe(
        &self,
        params: ModuleTarget<'_>,
        found: &mut super::Findings,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        let server = endpoint(params.target, self.tls.is_some())?;
        self.choice.pin(&server, found, trace).await?;
        let question = Question::of(self.query.clone(), self.written.recursion_desired.0);
        let response = match &self.tls {
            Some(tls) => Box::pin(dns::ask_over_tls(&question, tls, &server, trace)).await?,
            None => dns::ask(&question, self.transport, &server, trace).await?,
        };
        let serial = response.answers.iter().rev().find_map(|record| {
            if let RData::SOA(soa) = &record.data { Some(soa.serial) } else { None }
        });
        found.dns = Some(Findings {
            answers: response.answers.len(),
            authorities: response.authorities.len(),
            // The OPT record is in this section, but the library keeps it apart.
            additionals: response.additionals.len() + usize::from(response.edns.is_some()),
            serial: (self.query.query_type() == RecordType::SOA).then(|| serial.unwrap_or(0)),
        });
        self.judge(&response)
    }

    fn judge(&self, response: &Message) -> Result<(), Fault> {
        let written = &self.written;
        let number = u16::from(response.metadata.response_code);
        let code = RCODES.get(usize::from(number)).copied().unwrap_or("an unknown code");
        let is_default = written.valid_rcodes.is_empty() && number == 0;
        if !is_default && !written.valid_rcodes.iter().any(|valid| valid == code) {
            return Err(Fault::new(Reason::Status, format!("{code} is not among `valid_rcodes`")));
        }
        for (section, rules, records) in [
            ("validate_answer_rrs", &written.validate_answer_rrs, &response.answers),
            ("validate_authority_rrs", &written.validate_authority_rrs, &response.authorities),
            ("validate_additional_rrs", &written.validate_additional_rrs, &response.additionals),
        ] {
            if let Some(rule) = broken(rules, records) {
                return Err(Fault::new(
                    Reason::Body,
                    format!("the records fail `{section}.{rule}`"),
                ));
            }
        }
        Ok(())
    }
}

fn patterns(rules: &Records) -> impl Iterator<Item = &Regexp> {
    [
        &rules.fail_if_matches_regexp,
        &rules.fail_if_all_match_regexp,
        &rules.fail_if_not_matches_regexp,
        &rules.fail_if_none_matches_regexp,
    ]
    .into_iter()
    .flatten()
}

/// The first rule that the records break.
fn broken(rules: &Records, records: &[Record]) -> Option<&'static str> {
    if *rules == Records::default() {
        return None;
    }
    let lines: Vec<_> = records.iter().map(record::line).collect();
    // For each pair of an expression and a record, whether they match.
    let matches = |patterns: &[Regexp]| -> Vec<bool> {
        patterns.iter().flat_map(|it| lines.iter().map(move |line| it.is_match(line))).collect()
    };
    let (all, one) = (&rules.fail_if_not_matches_regexp, &rules.fail_if_none_matches_regexp);
    let verdicts = [
        ("fail_if_matches_regexp", matches(&rules.fail_if_matches_regexp).contains(&true)),
        // Despite its name, as in the exporter.
        ("fail_if_all_match_regexp", matches(&rules.fail_if_all_match_regexp).contains(&false)),
        (
            "fail_if_not_matches_regexp",
            !all.is_empty() && (lines.is_empty() || matches(all).contains(&false)),
        ),
        ("fail_if_none_matches_regexp", !one.is_empty() && !matches(one).contains(&true)),
    ];
    verdicts.into_iter().find_map(|(rule, is_broken)| is_broken.then_some(rule))
}

pub(super) fn write(found: &super::Findings, series: &mut Series) {
    let Findings { answers, authorities, additionals, serial } = found.dns.unwrap_or_default();
    series.one(
        gauge!(
            "probe_dns_additional_rrs",
            "Returns number of entries in the additional resource record list"
        ),
        additionals,
    );
    series.one(
        gauge!(
            "probe_dns_answer_rrs",
            "Returns number of entries in the answer resource record list"
        ),
        answers,
    );
    series.one(
        gauge!(
            "probe_dns_authority_rrs",
            "Returns number of entries in the authority resource record list"
        ),
        authorities,
    );
    let phases = series.phases;
    series.each(
        gauge!("probe_dns_duration_seconds", "Duration of DNS request by phase"),
        "phase",
        [
            ("connect", phases.get(Phase::Connect) + phases.get(Phase::Tls)),
            ("request", phases.get(Phase::Exchange)),
            ("resolve", phases.get(Phase::Resolve)),
        ],
    );
    series.one(
        gauge!(
            "probe_dns_query_succeeded",
            "Displays whether or not the query was executed successfully"
        ),
        found.dns.is_some(),
    );
    if let Some(serial) = serial {
        series.one(gauge!("probe_dns_serial", "Returns the serial number of the zone"), serial);
    }
}
