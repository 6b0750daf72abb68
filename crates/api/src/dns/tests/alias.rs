//! Host names that lead back into the zone.

use super::*;

fn linked() -> Fixed {
    let services = [
        ("pg", "10.0.0.7"),
        ("pg", "2001:db8::7"),
        ("db", "pg.service.consul"),
        ("store", "DB.service.dc1.consul"),
        ("host", "n.node.consul"),
        ("ext", "www.example.com"),
        ("out", "ext.service.consul"),
        ("lost", "none.service.consul"),
        ("ping", "pong.service.consul"),
        ("pong", "ping.service.consul"),
    ];
    let node = Fixed::default().node("n", "10.0.0.1", &[]);
    services.iter().fold(node, |all, (name, at)| all.has(name, (at, 5432), "", Health::Passing))
}

fn ask(directory: &Fixed, service: &str, kind: &str) -> Message {
    let query = query(&format!("{service}.service.consul."), kind);
    asked(Config::default(), directory, &query, Transport::Udp)
}

fn data(records: &[Record]) -> Vec<String> {
    records.iter().map(|record| record.data.to_string().to_lowercase()).collect()
}

#[test]
fn an_alias_is_followed_as_far_as_the_zone_goes() {
    use ResponseCode::{NXDomain, NoError, ServFail};
    let pg = "pg.service.consul.";
    for (service, kind, code, answers) in [
        ("db", "A", NoError, &[pg, "10.0.0.7"][..]),
        ("db", "AAAA", NoError, &[pg, "2001:db8::7"]),
        ("store", "A", NoError, &["db.service.dc1.consul.", pg, "10.0.0.7"]),
        ("host", "A", NoError, &["n.node.consul.", "10.0.0.1"]),
        ("host", "AAAA", NoError, &["n.node.consul."]),
        ("out", "A", NoError, &["ext.service.consul.", "www.example.com."]),
        ("lost", "A", NXDomain, &["none.service.consul."]),
        ("ping", "A", ServFail, &[]),
        ("db", "CNAME", NoError, &[pg]),
        ("ping", "CNAME", NoError, &["pong.service.consul."]),
    ] {
        let answer = ask(&linked(), service, kind);
        assert_eq!(answer.metadata.response_code, code, "{service} {kind}");
        assert_eq!(data(&answer.answers), answers, "{service} {kind}");
    }
    assert_eq!(ask(&linked(), "db", "A").answers[1].name, named(pg));
}

#[test]
fn a_target_in_the_zone_comes_with_its_addresses() {
    let answer = ask(&linked(), "store", "SRV");
    assert_eq!(data(&answer.answers), ["1 10 5432 db.service.dc1.consul."]);
    assert_eq!(data(&answer.additionals), ["10.0.0.7", "2001:db8::7"]);
    assert!(answer.additionals.iter().all(|it| it.name == named("db.service.dc1.consul.")));
    for service in ["ext", "out", "lost", "ping"] {
        let answer = ask(&linked(), service, "SRV");
        assert_eq!((answer.answers.len(), answer.additionals.len()), (1, 0), "{service}");
    }
}

#[test]
fn aliases_do_not_take_the_place_of_addresses() {
    let many = (10..20).fold(linked(), |all, n| {
        all.has("pg", (&format!("10.0.0.{n}"), 5432), "", Health::Passing)
    });
    let config = Config { udp_answer_limit: 3, ..Config::default() };
    let answer = asked(config, &many, &query("store.service.consul.", "A"), Transport::Udp);
    let kinds: Vec<_> = answer.answers.iter().map(Record::record_type).collect();
    assert_eq!(kinds, [[RecordType::CNAME; 2].as_slice(), &[RecordType::A; 3]].concat());
}

#[test]
fn aliases_that_do_not_fit_are_marked_as_truncated() {
    let tag = |n: usize| vec![n.to_string().repeat(60); 3].join(".");
    let mut long = Fixed::default().node("n", "10.0.0.1", &[]);
    for n in 0..4 {
        let next = format!("{}.s{}.service.consul", tag(n + 1), n + 1);
        long = long.has(&format!("s{n}"), (&next, 1), &tag(n), Health::Passing);
    }
    let long = long.has("s4", ("10.0.0.7", 1), &tag(4), Health::Passing);
    let answer = ask(&long, "s0", "A");
    assert_eq!((answer.answers.len(), answer.metadata.truncation), (0, true));
    let answer = asked(Config::default(), &long, &query("s0.service.consul.", "A"), Transport::Tcp);
    assert_eq!(answer.answers.len(), 5);
}
