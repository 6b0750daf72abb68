//! What blind spots do to the notices of a survey. Their times are tested in the worlds of `sink::tests`.

use tokio::time::sleep;

use super::*;

/// The reasons of the notices, each with its services, when checks lack a result for three reasons.
fn notices_with(blind_spots: &BlindSpots) -> Vec<String> {
    let without_result = |(reason, service): (&str, &str)| {
        Notice::new(Topic::NoResult(reason.into()), [service.into()].into(), String::new())
    };
    let found = [("dns", "wiki"), ("status", "web"), ("throttled", "api")].map(without_result);
    let mut notices: Notices = found.iter().collect();
    blind_spots.add_to(&mut notices);
    let shown = |it: &Notice| match &it.topic {
        Topic::NoResult(reason) => format!("{reason} {:?}", it.services).replace('"', ""),
        Topic::Certificate(_) | Topic::Warning(_) => unreachable!("none was found"),
    };
    notices.due.values().map(shown).collect()
}

#[tokio::test(start_paused = true)]
async fn a_blind_spot_takes_the_place_of_the_notices_that_it_explains() {
    let state = || Some(State::hiding(Instant::now(), String::new()));
    let (abstaining, resolver) = (BlindSpots::default(), BlindSpots::default());
    abstaining.set(Cause::Abstaining, state());
    resolver.set(Cause::Resolver, state());
    assert_eq!(notices_with(&abstaining), ["throttled {api}"]);
    assert_eq!(notices_with(&resolver), ["dns {wiki}", "status {web}", "throttled {api}"]);
    sleep(TICKET_AFTER).await;
    assert_eq!(notices_with(&abstaining), ["abstaining {web, wiki}", "throttled {api}"]);
    assert_eq!(notices_with(&resolver), ["resolver {wiki}", "status {web}", "throttled {api}"]);
}

#[test]
fn no_cause_is_taken_for_the_reason_of_a_probe() {
    assert!(Cause::ALL.iter().all(|it| Reason::named(it.as_str()).is_none()));
}

#[test]
fn a_hub_names_the_agents_that_have_it() {
    let of_agent = |node: &str| Notice {
        is_blind_spot: true,
        agents: [node.into()].into(),
        ..Notice::new(Cause::Reload.topic(), BTreeSet::new(), String::new())
    };
    let all: Notices = [of_agent("n2"), of_agent("n1")].iter().collect();
    let statement = Statement::of(&all.due[&Cause::Reload.topic()], "").unwrap();
    assert_eq!(statement.headline, "rollcall on n1 and n2 has refused its new configuration");
}
