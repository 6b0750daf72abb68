//! Whose fault a failed lookup is.

use std::{cell::Cell, future::ready, net::Ipv4Addr};

use super::*;
use crate::dial;

fn question(name: &str) -> Question {
    Question::of(&name.into(), &dial::Spec::default())
}

/// Resolves a name with a resolver that fails for the names that `fails` picks.
async fn blame(witnesses: &Witnesses, name: &str, fails: impl Fn(&str) -> bool) -> &'static str {
    let ask = |question: Question| {
        let found = Found { ips: vec![Ipv4Addr::LOCALHOST.into()], is_whole: true };
        ready(if fails(&question.name) { Err(Miss::Unknown("SERVFAIL".into())) } else { Ok(found) })
    };
    match witnesses.resolve(&question(name), &ask).await {
        Ok(_) => "nobody",
        Err(Miss::Absent(_)) => "the name",
        Err(Miss::Unknown(_) | Miss::Ours(_)) => "the resolver",
    }
}

async fn knowing(names: &str) -> Witnesses {
    let witnesses = Witnesses::default();
    for name in names.split(' ') {
        assert_eq!(blame(&witnesses, name, |_| false).await, "nobody");
    }
    witnesses
}

#[tokio::test]
async fn a_name_is_blamed_if_enough_others_resolve() {
    // The names with an x fail, and so does the control.
    for (known, expected) in [
        ("a.test b.test c.test", "the name"),
        ("a.test", "the name"),
        ("a.test x.test", "the name"),
        ("a.test x1.shop.test x2.shop.test x3.shop.test x4.shop.test x5.shop.test", "the name"),
        ("a.shop.test x.test", "the name"),
        ("x.shop.test", "the resolver"),
        ("x1.test x2.test x3.test", "the resolver"),
        ("x1.test x2.test a.cluster.local b.cluster.local c.cluster.local", "the resolver"),
        ("localhost app.localhost", "the resolver"),
    ] {
        let witnesses = knowing(known).await;
        let blamed = blame(&witnesses, "x.shop.test", |name| name.contains('x')).await;
        assert_eq!(blamed, expected, "{known}");
    }
}

#[tokio::test]
async fn a_name_in_the_hosts_file_is_no_witness() {
    let hosts = fs::read_to_string(LOCAL_FILES[0]).unwrap();
    let entries = hosts.lines().filter(|line| !line.contains('#'));
    let names: Vec<_> = entries.flat_map(|line| line.split_whitespace().skip(1)).collect();
    let witnesses = knowing(&names.join(" ")).await;
    assert_eq!(blame(&witnesses, "shop.test", |name| name == "shop.test").await, "the resolver");
}

#[tokio::test]
async fn a_resolver_that_has_just_come_back_blames_nobody() {
    let (witnesses, is_down) = (knowing("a.test").await, Cell::new(true));
    assert_eq!(blame(&witnesses, "shop.test", |_| is_down.replace(false)).await, "nobody");
}

#[tokio::test]
async fn the_names_of_another_resolver_are_no_witnesses() {
    let witnesses = knowing("a.test").await;
    let dial = dial::Spec { resolver: Some(([127, 0, 0, 1], 53).into()), ..Default::default() };
    let (strangers, siblings) = witnesses.panels(&Question::of(&"shop.test".into(), &dial));
    assert_eq!((strangers.len(), siblings.len()), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_failing_resolver_is_not_asked_for_its_witnesses_again_and_again() {
    let (witnesses, asked) = (knowing("a.test b.test c.test d.test").await, Cell::new(0));
    let fails = |_: &str| {
        asked.set(asked.get() + 1);
        true
    };
    for _ in 0..100 {
        assert_eq!(blame(&witnesses, "shop.test", fails).await, "the resolver");
    }
    assert_eq!(asked.get(), 103);
    tokio::time::advance(FAILED_FOR).await;
    assert_eq!(blame(&witnesses, "shop.test", |name| name == "shop.test").await, "the name");
}

#[tokio::test]
async fn few_names_are_remembered_and_no_domain_crowds_out_the_others() {
    let witnesses = knowing("a.test").await;
    for n in 0..100 {
        blame(&witnesses, &format!("{n}.shop.test"), |_| false).await;
    }
    assert_eq!(witnesses.known.lock()[&None].names.len(), 5);
    for n in 0..100 {
        blame(&witnesses, &format!("{n}.test"), |_| false).await;
    }
    assert_eq!(witnesses.known.lock()[&None].names.len(), 32);
}

#[tokio::test]
async fn zones_that_hold_all_known_names_are_blamed_if_the_control_is_answered() {
    for known in ["www.shop.test", "www.shop.test pay.shop.test", "pay.shop.test www.shop2.test"] {
        let witnesses = knowing(known).await;
        assert_eq!(blame(&witnesses, "www.shop.test", |it| it.contains("shop")).await, "the name");
        assert_eq!(blame(&witnesses, "www.shop.test", |_| true).await, "the resolver");
    }
}

#[tokio::test(start_paused = true)]
async fn lookups_share_a_control_whose_name_is_new_and_need_not_exist() {
    let (witnesses, shop) = (knowing("shop.test").await, question("shop.test"));
    let controls = &Mutex::new(HashSet::new());
    let ask = |question: Question| async move {
        tokio::time::sleep(Duration::from_millis(20)).await;
        if question.name == "shop.test" {
            return Err(Miss::Unknown("SERVFAIL".into()));
        }
        controls.lock().insert(question.name);
        Err(Miss::Absent("NXDOMAIN".into()))
    };
    for round in 1..=2 {
        let all = (0..20).map(|_| witnesses.resolve(&shop, &ask));
        for answer in futures_util::future::join_all(all).await {
            assert_eq!(answer, Err(Miss::Absent("SERVFAIL; other names resolve".into())));
        }
        assert_eq!(controls.lock().len(), round);
    }
}

#[tokio::test(start_paused = true)]
async fn a_resolver_that_was_down_gets_few_controls_and_time_to_forget_its_failures() {
    let (witnesses, asked) = (knowing("shop.test").await, Cell::new(0));
    let fails = |_: &str| {
        asked.set(asked.get() + 1);
        true
    };
    for _ in 0..100 {
        assert_eq!(blame(&witnesses, "shop.test", fails).await, "the resolver");
    }
    assert_eq!(asked.get(), 101);
    for expected in ["the resolver", "the name"] {
        tokio::time::advance(RECOVERY / 2).await;
        assert_eq!(blame(&witnesses, "shop.test", |name| name == "shop.test").await, expected);
    }
}

#[tokio::test]
async fn the_control_is_in_the_configured_zone_or_is_not_made() {
    let zone = |text: &str| TestZone::try_from(text.to_owned());
    let is_unreachable = |name: &str| !name.ends_with(".infra.test.");
    for (text, blamed) in
        [("infra.test.", "the name"), ("example.com", "the resolver"), ("off", "the resolver")]
    {
        let witnesses = Witnesses { zone: zone(text).unwrap(), ..knowing("www.shop.test").await };
        assert_eq!(blame(&witnesses, "www.shop.test", is_unreachable).await, blamed, "{text}");
    }
    let silent = Witnesses { zone: zone("off").unwrap(), ..knowing("www.shop.test").await };
    assert_eq!(blame(&silent, "www.shop.test", |it| it.contains("shop")).await, "the resolver");
    for text in ["", "10.0.0.1", "a b", "https://example.com", "x.localhost", "invalid"] {
        assert!(zone(text).is_err(), "{text}");
    }
}
