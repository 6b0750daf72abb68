//! What the first line says, and what the others add.

use rollcall_model::Reason;

use super::*;

/// The title and the lines of the first message.
fn said(rig: &mut Rig) -> Vec<String> {
    rig.within(30);
    [rig.all[0].title.clone()].into_iter().chain(rig.all[0].lines()).collect()
}

fn with(reason: Option<Reason>, detail: &str) -> Failure {
    Failure { reason, detail: detail.to_owned(), ..Failure::default() }
}

#[test]
fn the_title_says_why_and_no_line_repeats_it() {
    let mut rig = Rig::new(World::of(&["api-1", "site-1 needs=api"]));
    let detail = "GET http://api/: 503 Service Unavailable; reports: db: DOWN (too many clients)";
    let components = vec![("db".to_owned(), "db: DOWN (too many clients)".to_owned()).into()];
    rig.world.fail_as("api", &Failure { components, ..with(Some(Reason::Status), detail) });
    rig.world.fail_as("site", &with(Some(Reason::Status), "GET http://site/: 502 Bad Gateway"));
    let expected = [
        "api is down: db: too many clients (affects site)",
        &format!("api (api-1): {detail}"),
        "site (site-1), which needs api: GET http://site/: 502 Bad Gateway",
    ];
    assert_eq!(said(&mut rig), expected);
    let pager = Format::PagerDuty { routing_key: String::new() };
    assert_eq!(body(&pager, rig.last(), &Urgency::default())["payload"]["summary"], expected[0]);
    rig.world.heal("api site");
    rig.within(20);
    assert_eq!(rig.last().lines(), ["Cause: db: too many clients"]);
}

#[test]
fn the_title_has_no_tally_and_a_pager_hears_of_a_bad_version() {
    let lines = ["web-1 version=2", "web-2 version=2", "web-3 version=1"];
    let mut rig = Rig::new(World::of(&lines));
    let detail =
        "GET http://web/: 502 Bad Gateway; expected 200; no body (2 of 3 daemons see it fail)";
    rig.world.fail_as("web-1 web-2", &with(Some(Reason::Status), detail));
    let said = said(&mut rig);
    assert_eq!(said[0], "2 of 3 instances of web fail: 502 Bad Gateway");
    assert!(said[1].contains("have version=2"), "{said:?}");
    let pager = Format::PagerDuty { routing_key: String::new() };
    let body = body(&pager, rig.last(), &Urgency::default());
    assert_eq!(body["payload"]["summary"], said[..2].join("; "));
}

#[test]
fn a_job_and_a_valid_certificate_are_not_called_down() {
    let expiring =
        "certificate a:443: the certificate expires at 2027-01-04T10:00:00.000Z, in 5 days";
    let silent = Failure { last_report: Some(7_200_000), ..with(None, "TTL expired") };
    for (failure, expected) in [
        (with(None, "the job has failed with exit status 3"), &["x failed with exit code 3"][..]),
        (
            with(None, "the job has failed: no space"),
            &["x reported a failure", "x (x-1): no space"],
        ),
        (silent, &["x has not reported since 02:00 UTC on 1970-01-01"]),
        (
            with(Some(Reason::TlsExpired), expiring),
            &["x has a certificate that expires on 2027-01-04", &format!("x (x-1): {expiring}")],
        ),
    ] {
        let mut rig = Rig::new(World::of(&["x-1"]));
        rig.world.fail_as("x", &failure);
        assert_eq!(said(&mut rig), expected);
        assert_eq!(
            rig.world.failure("x").outline.brief,
            expected[0],
            "alerts and metrics say it too"
        );
    }
}

#[test]
fn services_that_fail_together_say_what_they_share() {
    let mut rig = Rig::new(World::of(&["a-1 host=h", "b-1 host=h", "c-1 host=h", "d-1 host=i"]));
    rig.world.fail("a b c");
    assert_eq!(said(&mut rig), ["a, b and c fail: nothing answers at host h"]);

    let mut rig = Rig::new(World::of(&(0..6).map(|n| format!("s{n}-1")).collect::<Vec<_>>()));
    rig.world.crash("s").report("s0", "db");
    assert_eq!(said(&mut rig)[0], "6 services fail: s0 failed first (db: refused)");
}

#[test]
fn what_does_not_fit_into_slacks_header_goes_on_below() {
    let [mut message, _] = Message::samples("n1", None);
    (message.title, message.lines) = ("a".repeat(142) + "bcdefgh", Some(Vec::new()));
    let blocks = &body(&Format::Slack, &message, &Urgency::default())["blocks"];
    assert!(blocks[0]["text"]["text"].as_str().unwrap().ends_with("aa…"));
    assert_eq!(blocks[1]["text"]["text"], "…bcdefgh");
}

#[test]
fn only_what_is_critical_mentions_anybody() {
    let mut rig = Rig::new(World::of(&["web-1", "web-2", "web-3"]));
    for step in [
        |it: &mut World| _ = it.fail("web-1"),
        |it: &mut World| _ = it.fail("web-2"),
        |it: &mut World| _ = it.heal("web"),
    ] {
        step(&mut rig.world);
        assert_eq!(rig.within(30).len(), 1);
    }
    let entity = "/attachments/0/content/msteams/entities/1/mentioned/id";
    for (format, key, value, pointer, expected) in [
        ("slack", "mention", json!("@here <@U1>"), "/blocks/2/text/text", json!("<!here> <@U1>")),
        ("discord", "mention", json!("<@&42>"), "/content", json!("<@&42>")),
        ("discord", "mention", json!("@here"), "/allowed_mentions/parse/2", json!("everyone")),
        ("teams", "mention", json!("a@x.example b@x.example"), entity, json!("b@x.example")),
        ("ntfy", "priority", json!(5), "/priority", json!(5)),
    ] {
        let hook = hook(json!({ "url": "http://x/topic", "format": format, key: value })).unwrap();
        let render = |it: &Arc<Message>| body(hook.format.as_ref().unwrap(), it, &hook.urgency);
        let found: Vec<_> =
            rig.all.iter().map(|it| render(it).pointer(pointer) == Some(&expected)).collect();
        assert_eq!(found, [false, true, false], "{format} {key}");
    }
}

#[test]
fn a_mention_that_notifies_nobody_is_pointed_out() {
    for (format, mention, is_idle) in [
        ("discord", "look <@&42> @here", false),
        ("discord", "@oncall", true),
        ("discord", "<@42> @oncall", true),
        ("discord", "@&42", true),
        ("discord", "42", true),
        ("discord", "<@ada>", true),
        ("slack", "@channel <@U1> <!subteam^S1>", false),
        ("slack", "U024BE7LH", true),
        ("teams", "a@x.example", false),
    ] {
        let hook =
            hook(json!({ "url": "http://x", "format": format, "mention": mention })).unwrap();
        assert_eq!(hook.config.idle_mention().is_some(), is_idle, "{format} {mention}");
    }
}

#[test]
fn discord_shows_a_title_as_it_is_written() {
    let [mut message, _] = Message::samples("n1", None);
    (message.title, message.lines) = (r"||a|| **b** _c_ ~~d~~ \`".to_owned(), Some(Vec::new()));
    let embed = |message: &Message| {
        body(&Format::Discord, message, &Urgency::default())["embeds"][0].take()
    };
    assert_eq!(embed(&message)["title"], r"\|\|a\|\| \*\*b\*\* \_c\_ \~\~d\~\~ \\'");
    message.title = format!("{}*the rest*", r"\*".repeat(62));
    assert_eq!(embed(&message)["description"], "```\n…**the rest*\n```");
}

#[test]
fn no_name_in_a_template_mentions_anybody() {
    let [mut message, _] = Message::samples("@node", None);
    let service = &mut message.services[0];
    (service.name, service.follows) = ("@here".into(), Some("@all".into()));
    service.instances = vec!["<!channel>".into()];
    let template = Template::new("[{{ services }}, {{ node }}]".to_owned(), true).unwrap();
    let body = Format::Template(template).render(&message, &Urgency::default());
    assert_eq!(body.matches("@\u{200b}").count() + body.matches("<\u{200b}").count(), 4, "{body}");
}

#[test]
fn discord_gets_no_link_that_it_would_refuse() {
    for (link, pointer) in [
        ("http://rollcall:8500/ui/", "/embeds/0/fields/0/value"),
        ("http://rollcall.example/ui/", "/embeds/0/url"),
    ] {
        let [message, _] = Message::samples("n1", Some(link.to_owned()));
        let body = body(&Format::Discord, &message, &Urgency::default());
        assert_eq!(body.pointer(pointer).unwrap(), link);
        assert_eq!(body.to_string().matches(link).count(), 1);
    }
}

#[test]
fn services_that_fail_alike_are_told_with_the_likely_cause() {
    let mut rig = Rig::new(World::shop());
    rig.world.say("api web", "too many clients");
    assert_eq!(
        rig.within(5),
        ["api and web fail with redis: 503 Service Unavailable: too many clients"]
    );
}

#[test]
fn a_service_that_exceeds_its_critical_latency_is_slow_until_it_times_out() {
    let mut rig = Rig::new(World::of(&["search-1", "search-2"]));
    let detail = "GET http://a/: took 1.5s, longer than `critical_latency` (1s)".to_owned();
    rig.world.fail_as("search", &Failure { detail, ..Failure::default() });
    assert_eq!(rig.within(100), ["search is slow: 1.5 s, where 1 s is allowed"]);
    rig.world.each("search", |_, it| it.failure.as_mut().unwrap().detail = "no answer".into());
    assert_eq!(rig.within(100), ["Update: search is down: no answer"]);
}
