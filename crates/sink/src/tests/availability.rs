//! Worlds in which the script says what each outage has cost, and each view of the daemon has to agree.

use rollcall_model::clock;
use rollcall_monitor::{
    availability::{ServiceInfos, Window},
    services::Services,
};

use super::{
    find, play,
    script::{Act, Dice, Fault, MINUTE, Ms, SECOND, Script},
    seeds,
};

/// The default interval with its jitter, and a second for the rounding of each end.
const INTERVAL: Ms = 13 * SECOND;

/// The downtime of a service in seconds, as each view has it.
#[derive(Debug, Default)]
pub(super) struct Views {
    /// For the web page, the status page and badges.
    window: u64,
    /// For the metrics, summed over the daemon's starts.
    counter: u64,
    report: u64,
    /// The sum of the outages in the report.
    outages: u64,
}

impl Views {
    /// Reads them before a daemon stops.
    pub(super) fn read(&mut self, services: &Services, name: &str) {
        let (availability, now) = (&services.availability, clock::now());
        let buckets = availability.buckets(&name.parse().unwrap(), Window::Week, now);
        self.window = buckets.iter().map(|bucket| u64::from(bucket.down)).sum();
        let counters = availability.counters();
        let counter = counters.iter().find(|(service, _)| service.as_str() == name);
        self.counter += counter.map_or(0, |(_, times)| u64::from(times.down));
        let today = now.millis() - now.millis() % (24 * 60 * MINUTE);
        let days = today - 24 * 60 * MINUTE..today + 24 * 60 * MINUTE;
        if let Some(report) = availability.report(&days, &ServiceInfos::new()).services.get(name) {
            self.report = report.down;
            self.outages = report.outages.values().map(|outage| u64::from(outage.down)).sum();
        }
    }
}

/// The time in which most instances of a service fail, by the share of its requests that do.
fn true_downtime(script: &Script, service: &str) -> Ms {
    let instances = script.instances_of(service);
    let cost = |at| {
        let of_1000 = |instance: &usize| match script.fault(*instance, at) {
            None => 0,
            Some(Fault::Errs(of_1000)) => of_1000,
            Some(_) => 1000,
        };
        let shares: Vec<_> = instances.iter().map(of_1000).collect();
        let pages = shares.iter().filter(|share| **share > 0).count() * 2 > shares.len();
        if pages { shares.iter().sum::<Ms>() / Ms::try_from(shares.len()).unwrap() } else { 0 }
    };
    (0..script.length / SECOND).map(|second| cost(second * SECOND)).sum()
}

/// What is wrong with the views of a world in which each service has one outage at most.
fn disagreement(script: &Script, margin: impl Fn(Ms) -> Ms) -> Option<String> {
    let heard = play(script);
    let faults = heard.downtimes.iter().filter_map(|(service, views)| {
        let truth = true_downtime(script, service);
        let &Views { window, counter, report, outages } = views;
        let error = (Ms::try_from(window).unwrap() * SECOND - truth).abs();
        // What has only been a ticket costs nothing at all.
        let is_right = error <= if truth == 0 { 0 } else { margin(truth) };
        (!is_right || [counter, report, outages] != [window; 3])
            .then(|| format!("{service} has lost {truth} ms, and not {views:?}"))
    });
    let faults: Vec<_> = faults.collect();
    assert_eq!(heard.downtimes.len(), script.services.len());
    (!faults.is_empty())
        .then(|| format!("WORLD_SEED={}: {faults:?}\n{}", script.seed, script.story.join("\n")))
}

/// The fleet, in which a database, some instances of `assets` and `mail` each die for a time out of `lengths`.
fn world_of_deaths(seed: u64, lengths: &std::ops::Range<Ms>) -> Script {
    let dice = &mut Dice::new(seed);
    let mut script =
        Script { keeps_availability: true, max_backoff: None, ..Script::quiet(dice, seed) };
    script.length = (lengths.end + 240) * SECOND;
    script.notify_after = dice.pick(&[0, 0, 20 * SECOND]);
    script.acts.push((40 * SECOND, dice.pick(&[Act::Reload, Act::Restart(3000)])));
    script.acts.push((script.length - 20 * SECOND, Act::Restart(2000)));
    for service in ["db", "assets", "mail"] {
        let at = dice.seconds(100..140);
        let mut instances = script.instances_of(service);
        instances.truncate(dice.pick(&[1, 2, 3]));
        let fault = dice.pick(&[Fault::Refuses, Fault::IsSilent]);
        script.fail(&instances, at..at + dice.seconds(lengths.clone()), fault);
    }
    script
}

#[test]
fn every_view_has_the_downtime_of_an_outage_to_within_one_interval() {
    let faults = find(seeds(4, 200), |seed| {
        let lengths = if seed % 4 == 3 { 95..500 } else { 50..95 };
        disagreement(&world_of_deaths(seed, &lengths), |_| INTERVAL)
    });
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}

/// A target that stays critical is then probed only in every fourth interval, so its recovery is seen that much later.
#[test]
fn with_backoff_the_downtime_is_right_to_within_the_gap_between_the_probes() {
    let faults = find(seeds(1, 40), |seed| {
        let script = Script { max_backoff: Some(4), ..world_of_deaths(seed, &(80..500)) };
        disagreement(&script, |_| 4 * INTERVAL)
    });
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}

/// Probes are only a sample of the requests, so the margin is a part of the outage.
#[test]
fn errors_that_page_cost_their_share_and_those_of_one_instance_nothing() {
    let faults = find(seeds(4, 100), |seed| {
        let dice = &mut Dice::new(seed);
        let mut script =
            Script { keeps_availability: true, ..Script::only("assets", seed, 25 * MINUTE) };
        let instances = if seed % 4 == 3 { &[0][..] } else { &[0, 1, 2] };
        script.fail(instances, MINUTE..21 * MINUTE, Fault::Errs(dice.within(300..900)));
        disagreement(&script, |_| 20 * MINUTE / 10)
    });
    assert!(faults.is_empty(), "{} worlds fail:\n\n{}", faults.len(), faults.join("\n\n"));
}
