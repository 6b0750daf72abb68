//! Seeded worlds in which the uplink, the resolver, sites and receivers fail, on paused time.

use std::net::{IpAddr, SocketAddr};

use rollcall_judge::service::State;
use rollcall_model::Status;
use rollcall_probe::Host;
use rollcall_testing::size;

use super::{world::plan::Dice, *};
use crate::canary::Lookout;

const TIMEOUT: Duration = Duration::from_secs(2);
const MINUTE: Duration = Duration::from_secs(60);
const PAGER: &str = "203.0.113.1:443";
/// The network of the daemon, which is no private one.
const ON_LINK: &str = "198.18.0.1/24";
const SILENT: Outcome = Outcome::Failure(Reason::TimeoutConnect);
const REFUSED: Outcome = Outcome::Failure(Reason::ConnectionRefused);
const NONE: [u16; 0] = [];

/// How a lost uplink looks: dropped packets, a router without a route, or no route here.
const LOSSES: [Outcome; 3] =
    [SILENT, Outcome::Failure(Reason::Unreachable), Outcome::Inconclusive(Reason::Unreachable)];

#[derive(Default)]
struct Conditions {
    /// What all public addresses give, and what all names do.
    uplink: Option<Outcome>,
    resolver: Option<Outcome>,
    by_port: BTreeMap<u16, Outcome>,
    probes: BTreeMap<u16, usize>,
}

/// A network in which a name with the port N has the address 198.51.100.N.
#[derive(Clone, Default)]
struct Net(Arc<Mutex<Conditions>>);

impl Prober for Net {
    async fn hold(&self, _: &Target, _: Duration, life: Duration) -> Held {
        sleep(life).await;
        Held::Expired
    }

    async fn probe(&self, target: &Target, timeout: Duration) -> Observation {
        let (Endpoint { host, port }, started) = (target.endpoint(), rollcall_model::clock::now());
        let ip = match host {
            Host::Ip(ip) => *ip,
            Host::Name(_) => IpAddr::from([198, 51, 100, u8::try_from(*port).unwrap()]),
        };
        let is_public = matches!(ip, IpAddr::V4(ip) if ip.is_documentation());
        let (unresolved, fault) = {
            let mut now = self.0.lock().unwrap();
            *now.probes.entry(*port).or_default() += 1;
            let fault = now.uplink.filter(|_| is_public).or(now.by_port.get(port).copied());
            (now.resolver.filter(|_| matches!(host, Host::Name(_))), fault)
        };
        let outcome = unresolved.or(fault).unwrap_or(Outcome::Success);
        let took = if outcome == SILENT { timeout } else { Duration::from_millis(30) };
        sleep(took).await;
        let peer = unresolved.is_none().then_some(SocketAddr::new(ip, *port));
        Observation { peer, ..Observation::new(started, took, outcome) }
    }
}

struct World {
    net: Net,
    dice: Dice,
    /// One for each service, from 1 on.
    ports: Vec<u16>,
    check_table: Arc<CheckTable>,
    events: Log,
    self_health: SelfHealth,
    _running: (Tasks, played::Played),
}

fn seeds() -> impl Iterator<Item = u64> {
    (0..size(8, 120)).inspect(|seed| println!("seed {seed}"))
}

impl World {
    /// From 3 to 200 sites, each on its own host.
    async fn of(seed: u64, receivers: &[&str]) -> Self {
        let count = [3, 4, 20, 3, 7, 60, 3, 200][usize::try_from(seed % 8).unwrap()];
        let hosts: Vec<_> = (0..count).map(|n| format!("site{n}.test")).collect();
        Self::with(seed, &hosts.join(" "), receivers).await
    }

    /// Returns when all checks pass, at any point of their intervals.
    async fn with(seed: u64, hosts: &str, receivers: &[&str]) -> Self {
        let clock = played::begin(Timestamp::from_seconds(WALL));
        let (net, mut dice, events) = (Net::default(), Dice::new(seed), Log::new(10_000));
        let (sender, commands) = mpsc::channel(16);
        let check_table =
            Arc::new(CheckTable::new(Checkpoint::default(), CommandSenders::probed(sender)));
        let monitor = Monitor::new(Arc::clone(&check_table), events.clone(), Daemon::new());
        let mut tasks = testing::run(net.clone(), monitor, commands);
        let receivers: Vec<Vec<SocketAddr>> =
            receivers.iter().map(|it| vec![it.parse().unwrap()]).collect();
        let self_health = SelfHealth::default();
        let lookout = Lookout {
            own: net.clone(),
            prober: net.clone(),
            receivers: move || receivers.clone(),
            networks: || vec![ON_LINK.parse().unwrap()],
            anchors: Vec::new(),
            check_table: Arc::clone(&check_table),
            self_health: self_health.clone(),
        };
        tasks.spawn("lookout", lookout.run());
        let (mut all, mut ports) = (Vec::new(), Vec::new());
        for (host, port) in hosts.split(' ').zip(1..) {
            let (interval, failures) =
                (dice.pick(&[TEN, TEN, TEN * 3, TEN * 5]), dice.pick(&[1, 3, 3]));
            let schedule =
                Schedule { timeout: TIMEOUT, pace: Pace::default(), ..schedule(interval) };
            let mut one =
                with_thresholds(registration(port, schedule), [1, failures, failures], false);
            one.instance.id = format!("web-{seed}-{port}").parse().unwrap();
            one.instance.service = port.to_string().parse().unwrap();
            one.instance.endpoint.host = host.parse().unwrap();
            all.push(one);
            ports.push(port);
        }
        check_table.replace(all).await;
        sleep(Duration::from_millis(dice.between(15_000, 65_000))).await;
        let world =
            Self { net, dice, ports, check_table, events, self_health, _running: (tasks, clock) };
        assert_eq!(world.that_are(State::Passing), world.ports);
        world
    }

    fn set(&self) -> std::sync::MutexGuard<'_, Conditions> {
        self.net.0.lock().unwrap()
    }

    fn that_are(&self, state: State) -> Vec<u16> {
        let checks =
            self.check_table.walk().flatten().filter(|it| it.slot.contribution(true) == state);
        let mut ports: Vec<_> = checks.map(|it| it.target.endpoint().port).collect();
        ports.sort_unstable();
        ports
    }

    /// How often a check has turned critical.
    fn outages(&self) -> usize {
        self.events.after(0).iter().filter(|it| it.transition.to == Status::Critical).count()
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_uplink_is_unknown_time_and_no_outage() {
    for seed in seeds() {
        let mut world = World::of(seed, &[PAGER]).await;
        for loss in LOSSES {
            let resolver = [
                None,
                Some(Outcome::Failure(Reason::Dns)),
                Some(Outcome::Inconclusive(Reason::Dns)),
            ];
            let resolver = world.dice.pick(&resolver);
            *world.set() = Conditions { uplink: Some(loss), resolver, ..Conditions::default() };
            let mut changes = world.check_table.changes();
            sleep(Duration::from_millis(world.dice.between(65_000, 120_000))).await;
            assert_eq!(world.that_are(State::Stale), world.ports, "{loss:?}, {resolver:?}");
            assert!(changes.are_there(), "the status page follows at once");
            changes.look();
            *world.set() = Conditions::default();
            sleep(TEN * 3).await;
            assert!(changes.are_there());
            assert_eq!(world.that_are(State::Passing), world.ports);
            assert_eq!(world.check_table.uplink().unchecked().len(), world.ports.len());
            sleep(TEN * 2).await;
            assert_eq!((world.outages(), world.check_table.uplink().unchecked().len()), (0, 0));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_site_that_does_not_return_with_the_uplink_is_down() {
    for seed in seeds() {
        let world = World::of(seed, &[PAGER]).await;
        world.set().uplink = Some(SILENT);
        sleep(MINUTE).await;
        *world.set() = Conditions { by_port: [(2, SILENT)].into(), ..Conditions::default() };
        sleep(TEN * 4).await;
        assert_eq!((world.that_are(State::Critical), world.outages()), (vec![2], 1));
    }
}

#[tokio::test(start_paused = true)]
async fn all_sites_are_down_if_a_receiver_answers_or_refuses() {
    for seed in seeds() {
        let mut world = World::of(seed, &[PAGER, "203.0.113.2:444"]).await;
        let answer = world.dice.pick(&[Outcome::Success, REFUSED]);
        world.set().by_port = (1..=443).map(|port| (port, SILENT)).chain([(444, answer)]).collect();
        // The second run of a check may come one and a half intervals after its first.
        sleep(TEN * 9).await;
        assert_eq!(world.that_are(State::Critical), world.ports);
        let asked = world.set().probes[&444];
        sleep(MINUTE).await;
        assert_eq!(world.set().probes[&444], asked, "a known outage raises no question");
    }
}

#[tokio::test(start_paused = true)]
async fn a_broken_zone_is_an_outage_and_a_broken_resolver_is_no_cut() {
    for seed in seeds() {
        let world = World::of(seed, &[PAGER]).await;
        world.set().resolver = Some(Outcome::Inconclusive(Reason::Dns));
        sleep(MINUTE).await;
        assert_eq!((world.outages(), world.check_table.uplink().is_cut()), (0, false));
        world.set().resolver = Some(Outcome::Failure(Reason::Dns));
        sleep(MINUTE).await;
        assert_eq!(world.that_are(State::Critical), world.ports);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lone_outage_is_at_most_a_timeout_later_even_if_the_pager_is_down_too() {
    for seed in seeds() {
        let mut times = Vec::new();
        for (receivers, pager) in
            [(&[][..], SILENT), (&[PAGER], Outcome::Success), (&[PAGER], SILENT)]
        {
            let world = World::of(seed, receivers).await;
            world.set().by_port = [(1, SILENT), (443, pager)].into();
            let (began, before) = (Instant::now(), world.events.last());
            while world.events.last() == before && began.elapsed() < MINUTE * 2 {
                sleep(TEN / 200).await;
            }
            assert_eq!(world.that_are(State::Critical), [1]);
            times.push(began.elapsed());
        }
        assert!(times.iter().all(|it| *it <= times[0] + TIMEOUT), "{times:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn nobody_is_asked_while_all_is_well_or_a_site_refuses() {
    for seed in seeds() {
        let mut counts = Vec::new();
        for receivers in [&[][..], &[PAGER]] {
            let world = World::of(seed, receivers).await;
            world.set().by_port.insert(1, REFUSED);
            sleep(MINUTE).await;
            counts.push(world.set().probes.clone());
        }
        assert_eq!(counts[0], counts[1]);
    }
}

#[tokio::test(start_paused = true)]
async fn silence_counts_without_a_remote_receiver_or_with_fewer_than_three_hosts() {
    for (hosts, receivers) in [
        ("a.test b.test c.test", &[][..]),
        (
            "a.test b.test c.test",
            &["127.0.0.1:443", "10.0.0.1:443", "[fd00::1]:443", "100.64.0.1:443"],
        ),
        ("a.test", &[PAGER, "203.0.113.1:444"]),
        ("a.test a.test a.test", &[PAGER]),
        ("192.0.2.1 192.0.2.1 192.0.2.1", &[PAGER]),
        ("a.test b.test", &["198.51.100.1:443"]),
    ] {
        let world = World::with(0, hosts, receivers).await;
        world.set().by_port = (1..=444).map(|port| (port, SILENT)).collect();
        sleep(MINUTE + TEN).await;
        assert_eq!(world.that_are(State::Critical), world.ports, "{hosts}, {receivers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn near_targets_neither_disprove_a_cut_nor_are_excused_by_it() {
    let world =
        World::with(0, "127.0.0.1 127.0.0.2 10.0.0.1 10.0.0.2 a.test b.test", &[PAGER]).await;
    world.set().uplink = Some(SILENT);
    sleep(MINUTE).await;
    world.set().by_port = [(1, REFUSED), (2, SILENT), (3, SILENT)].into();
    sleep(MINUTE * 10).await;
    assert_eq!(world.that_are(State::Critical), [1, 2, 3]);
    assert_eq!(world.that_are(State::Stale), [5, 6]);
}

#[tokio::test(start_paused = true)]
async fn a_near_receiver_hears_of_the_failures_after_five_minutes() {
    let world = World::of(0, &[PAGER, "192.168.0.1:444"]).await;
    world.set().uplink = Some(SILENT);
    sleep(MINUTE * 5).await;
    assert_eq!(world.that_are(State::Critical), NONE);
    sleep(MINUTE * 2).await;
    assert_eq!(world.that_are(State::Critical), world.ports);
}

#[tokio::test(start_paused = true)]
async fn only_a_long_cut_is_reported_as_abstention() {
    let world = World::of(0, &[PAGER]).await;
    for (uplink, minutes, abstains) in
        [(Some(SILENT), 5, false), (Some(SILENT), 1, true), (None, 1, false)]
    {
        world.set().uplink = uplink;
        sleep(MINUTE * minutes).await;
        assert_eq!(world.self_health.report(Instant::now()).abstaining.is_some(), abstains);
    }
}

#[tokio::test(start_paused = true)]
async fn a_public_address_on_the_daemons_own_link_does_not_disprove_a_cut() {
    let world = World::with(0, "198.18.0.1 198.18.0.2 a.test b.test", &[PAGER]).await;
    world.set().uplink = Some(SILENT);
    sleep(MINUTE * 2).await;
    assert_eq!((world.outages(), world.that_are(State::Stale)), (0, vec![3, 4]));
    assert!(
        rollcall_monitor::uplink::attached_networks().contains(&"127.0.0.1/8".parse().unwrap())
    );
}
