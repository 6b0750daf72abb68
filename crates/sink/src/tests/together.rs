//! Worlds of 3 to 200 sites, many of which fail at once: for what they share, or each for a reason of its own.

use std::{collections::BTreeSet, sync::LazyLock};

use super::{
    play::Page,
    script::{SECOND, Service, Site},
    *,
};

static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| (0..200).map(|n| format!("s{n}")).collect());

/// When all outages end, and the world.
const RECOVERY: Ms = 220 * SECOND;
const LENGTH: Ms = RECOVERY + 170 * SECOND;

/// What a site has to be like to share something, how it fails with that, and the words that name it.
type Shared = (fn(&mut usize, &mut Site), Fault, &'static str);

const SHARED: [Shared; 7] = [
    (|host, site| (*host, site.port) = (250, 443), Fault::Refuses, "198.51.100.250:443"),
    (|host, site| (*host, site.port) = (250, 443), Fault::BadGateway, "198.51.100.250:443"),
    (|host, _| *host = 250, Fault::IsSilent, "198.51.100.250"),
    (|_, site| site.certificate = 250, Fault::HasExpired, "CN=c250 has expired"),
    (|_, site| site.domain = 250, Fault::HasNoName, "names in d250.test"),
    (|_, site| site.zone = 250, Fault::IsSilent, "z250"),
    (|_, _| (), Fault::IsSilent, EVERYTHING),
];

const EVERYTHING: &str = "no remote target answers";

/// What one person would be woken for.
#[derive(Debug)]
struct Outage {
    sites: Range<usize>,
    began: Ms,
    cause: &'static str,
}

/// Sites that share nothing.
fn fleet(seed: u64, count: usize, peers: usize) -> Script {
    let (mut script, mut dice) =
        (Script { seed, peers, length: LENGTH, ..Script::default() }, Dice::new(!seed));
    let keeps_connections = dice.one_in(2);
    script.interval = dice.pick(&[None, None, Some(30 * SECOND)]);
    for (n, name) in NAMES[..count].iter().enumerate() {
        script.add(Service { name, declares: &[], needs: None, keeps_connections }, 1);
        let port = 1000 + u16::try_from(n).unwrap();
        script.instances[n].site = Some(Site { port, domain: n, certificate: n, zone: n });
    }
    script
}

/// The first sites fail for a common cause, and some of the others by themselves.
fn world(seed: u64, peers: usize) -> (Script, Vec<Outage>) {
    let dice = &mut Dice::new(seed);
    let (share, fault, cause) = SHARED[usize::try_from(seed).unwrap() % SHARED.len()];
    let together = dice.pick(&[3, 4, 6, 20, 20, 60, 180]).min(rollcall_testing::size(20, 180));
    let (alone, well) = match cause {
        EVERYTHING => (0, 0),
        _ if dice.one_in(4) => (0, 0),
        _ => (dice.pick(&[0, 0, 1, 2, 5, 17]), 3),
    };
    let (mut script, began) = (fleet(seed, together + alone + well, peers), dice.seconds(70..100));
    for instance in &mut script.instances[..together] {
        share(&mut instance.host, instance.site.as_mut().unwrap());
    }
    script.fail(&(0..together).collect::<Vec<_>>(), began..RECOVERY, fault);
    let mut outages = vec![Outage { sites: 0..together, began, cause }];
    for site in together..together + alone {
        let (began, fault) = (dice.seconds(70..110), dice.pick(&SHARED).1);
        script.fail(&[site], began..RECOVERY, fault);
        outages.push(Outage { sites: site..site + 1, began, cause: "" });
    }
    (script, outages)
}

impl Outage {
    /// Whether it is the same outage, or both are silent and may be seen to begin within an interval.
    fn is_like(&self, other: &Self, script: &Script) -> bool {
        let is_silent =
            |it: &Self| script.own_fault(it.sites.start, it.began) == Some(Fault::IsSilent);
        let reach = 2 * script.interval.unwrap_or(15 * SECOND) + 10 * SECOND;
        self.sites == other.sites
            || (is_silent(self) && is_silent(other) && (self.began - other.began).abs() <= reach)
    }

    fn is_in(&self, page: &Page) -> bool {
        NAMES[self.sites.clone()].iter().any(|it| page.services.contains_key(it))
    }
}

/// Takes the pages of one receiver.
fn check(script: &Script, outages: &[Outage], pages: &[&Page]) -> Result<(), String> {
    oracle::check_rate(pages)?;
    let failing: BTreeSet<_> = outages.iter().flat_map(|it| &NAMES[it.sites.clone()]).collect();
    let told: usize = pages.iter().map(|it| it.size.max(it.services.len())).sum();
    if pages.iter().any(|it| it.services.keys().any(|name| !failing.contains(name))) {
        return Err("a false page".to_owned());
    } else if told < failing.len() {
        return Err(format!("only {told} of {} services are told", failing.len()));
    } else if outages.len() > 3 {
        return Ok(());
    }
    for outage in outages {
        let due = outage.began + script.interval.unwrap_or(10 * SECOND) + 20 * SECOND;
        let fault = match pages.iter().filter(|it| outage.is_in(it)).collect::<Vec<_>>()[..] {
            [] => "a lost page",
            [page] if outages.iter().any(|it| it.is_in(page) && !it.is_like(outage, script)) => {
                "a page with another"
            }
            // The page has rung for the first of the outages that are alike.
            [page] if outages.iter().filter(|it| it.is_in(page)).count() > 1 => continue,
            [page] if !(outage.began..due).contains(&page.rang) => "a page at the wrong time",
            [page] if page.ended < Some(RECOVERY) => "a page that ends early or never",
            [page] if !page.cause.contains(outage.cause) => "a page without the common cause",
            [_] => continue,
            _ => "a double page",
        };
        return Err(format!("{fault} for {outage:?}"));
    }
    Ok(())
}

fn fault_in((script, outages): &(Script, Vec<Outage>)) -> Option<String> {
    let heard = play(script);
    [Receiver::Pager, Receiver::Alertmanager].into_iter().find_map(|receiver| {
        let pages: Vec<_> = heard.pages.iter().filter(|it| it.receiver == receiver).collect();
        let fault = check(script, outages, &pages).err()?;
        let (story, log) = (script.story.join("\n"), heard.log.join("\n"));
        Some(format!("WORLD_SEED={}: {fault} at {receiver:?}\n{story}\n{log}", script.seed))
    })
}

#[test]
fn a_common_cause_is_one_page_of_one_daemon() {
    let faults = find(seeds(7, 70), |seed| fault_in(&world(seed, 0)));
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}

#[test]
fn a_common_cause_is_one_page_of_three_daemons() {
    let faults = find(seeds(3, 35), |seed| fault_in(&world(seed, 2)));
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}

#[test]
fn sites_that_fail_behind_a_working_proxy_stay_apart() {
    for peers in [0, 2] {
        let (mut script, (share, fault, _)) = (fleet(1, 3, peers), SHARED[1]);
        for instance in &mut script.instances {
            share(&mut instance.host, instance.site.as_mut().unwrap());
        }
        script.fail(&[0, 1], MINUTE..RECOVERY, fault);
        let outages = [0..1, 1..2].map(|sites| Outage { sites, began: MINUTE, cause: "" });
        assert_eq!(fault_in(&(script, outages.into())), None);
    }
}

#[test]
fn a_proxy_is_not_blamed_while_its_other_sites_await_their_first_probe() {
    for act in [Act::RenameChecks, Act::Restart(4 * MINUTE)] {
        let (mut script, (share, fault, _)) = (fleet(1, 3, 0), SHARED[1]);
        for instance in &mut script.instances {
            share(&mut instance.host, instance.site.as_mut().unwrap());
        }
        script.fail(&[0, 1], MINUTE..LENGTH, fault);
        script.acts.push((110 * SECOND, act));
        let log = play(&script).log.join("\n");
        assert!(log.contains("rings") && !log.contains(".250"), "{act:?}\n{log}");
    }
}

#[test]
fn a_lost_uplink_rings_only_for_a_site_that_does_not_come_back() {
    let faults = find(seeds(4, 40), |seed| {
        let dice = &mut Dice::new(seed);
        let count = dice.pick(&[3, 4, 6, 20, 60, 200]).min(rollcall_testing::size(20, 200));
        let mut script = fleet(seed, count, if count >= 6 { dice.pick(&[0, 2]) } else { 0 });
        let (began, dead) = (dice.seconds(70..100), usize::from(seed % 2 == 0));
        script.cut_off = began..began + MINUTE;
        script.fail(&(dead..count).collect::<Vec<_>>(), script.cut_off.clone(), Fault::IsSilent);
        script.fail(&[0][..dead], began..RECOVERY, Fault::IsSilent);
        let outages = (0..dead).map(|_| Outage { sites: 0..1, began: began + MINUTE, cause: "" });
        fault_in(&(script, outages.collect()))
    });
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}

#[test]
fn a_lone_outage_waits_at_most_one_timeout_for_the_other_sites() {
    for (peers, (_, fault, _)) in
        [0, 2].into_iter().flat_map(|it| SHARED.map(|shared| (it, shared)))
    {
        let delay = |count| {
            let mut script = Script { length: 2 * MINUTE, ..fleet(1, count, peers) };
            script.fail(&[0], 70 * SECOND..LENGTH, fault);
            let heard = play(&script);
            first_ring(&heard, Receiver::Alertmanager, heard.last_verdict).unwrap()
        };
        let (alone, among_others) = (delay(1), delay(6));
        assert!(among_others <= alone + 2 * SECOND, "{peers} {fault:?}: {alone} {among_others}");
    }
}
