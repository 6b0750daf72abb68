//! Whose fault a failed lookup is.

use std::{cell::Cell, future::ready, net::Ipv4Addr};

use super::*;
use crate::probe::dial;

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
    // The names with an x fail.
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
    assert_eq!(witnesses.0.lock()[&None].len(), 5);
    for n in 0..100 {
        blame(&witnesses, &format!("{n}.test"), |_| false).await;
    }
    assert_eq!(witnesses.0.lock()[&None].len(), 32);
}
