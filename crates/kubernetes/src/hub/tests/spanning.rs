//! Seeded worlds with outages that span workloads, in any order of noticing.
//!
//! The oracle asks for one ring for each outage, at the pager and in Alertmanager, and for its root in the page or in an
//! update within a minute. `WORLD_SEED` runs one world.

use std::{collections::BTreeSet, ops::Range};

use rollcall_model::hash;
use rollcall_monitor::node_report::PEER;

use super::{
    cluster::Cluster,
    receivers::{Notification, hear},
    *,
};

const INGRESSES: [&str; 4] = ["blog", "maps", "pay", "shop"];
const CLIENTS: [&str; 4] = ["cart", "mail", "orders", "search"];
const DATABASE: &str = "main.db.example.org";

/// The address of the controller's Service, and that of a proxy outside the cluster.
const CONTROLLER: &str = "10.96.0.9";
const PROXY: &str = "192.0.2.1:80";

/// The second at which things begin to happen.
const BEGINNING: usize = 62;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outage {
    /// `web` names `api`, which names `db`, whose node dies.
    Node,
    /// The successor of the evicted pod of `db` never starts.
    Eviction,
    Controller,
    Proxy,
    ManagedDatabase,
    /// `loner` fails, and shares only the host for logins with the others.
    Alone,
}

/// What the hub gets to see.
#[derive(Debug, Clone, Copy)]
enum Sign {
    /// The agents find that the pods of a workload fail, or pass again.
    Fails(&'static str),
    Passes(&'static str),
    /// kubelet finds that too.
    Unready(&'static str),
    Crashes(&'static str),
    Evicted,
    Successor,
    PeersMissNode,
    NodeLost,
    /// A node that has none of the pods.
    OtherNodeLost,
    Refused(&'static str, &'static str),
    /// The probes of a Service get no answer.
    TimesOut(&'static str),
}

struct World {
    cluster: Cluster,
    dice: u64,
    /// Each with its second after the [`BEGINNING`].
    signs: Vec<(usize, Sign)>,
}

impl Outage {
    /// One of these must be in the page.
    const fn root(self) -> &'static str {
        match self {
            Self::Node => "node2",
            Self::Eviction => "db.shop is down",
            Self::Controller => "controller.shop is down",
            Self::Proxy => PROXY,
            Self::ManagedDatabase => DATABASE,
            Self::Alone => "loner.shop is down",
        }
    }
}

impl Cluster {
    pub(super) fn pods_of(&self, workload: &str) -> Vec<String> {
        let own = self.pods.iter().filter(|(_, pod)| pod["metadata"]["labels"]["app"] == workload);
        own.map(|(name, _)| name.clone()).collect()
    }

    /// Gives the pods of a workload these variables.
    pub(super) fn set_env(&mut self, workload: &str, env: &[(&str, &str)]) -> &mut Self {
        let env: Vec<_> =
            env.iter().map(|(name, value)| json!({ "name": name, "value": value })).collect();
        for pod in self.pods_of(workload) {
            self.pod(&pod)["spec"]["containers"][0]["env"] = env.clone().into();
        }
        self
    }

    /// Adds a Service that is not probed.
    pub(super) fn serve(&mut self, name: &str, address: &str) -> &mut Self {
        self.expose(name, name).ingresses.remove(name);
        let service = self.services.get_mut(name).unwrap();
        service["metadata"]["annotations"] = json!({});
        service["spec"]["clusterIP"] = address.into();
        self
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let mut world = Self { cluster: Cluster::of(1), dice: seed << 32, signs: Vec::new() };
        let login = ("ISSUER_URL", "https://login.example.org");
        let url = format!("postgres://app:hunter2@{DATABASE}:5432/shop");
        for name in ["api", "controller", "site", "loner"].into_iter().chain(CLIENTS) {
            let replicas = world.roll(1..3);
            world.cluster.deploy(name, replicas).set_env(name, &[login]);
        }
        let cluster = &mut world.cluster;
        cluster.deploy("db", 1).pod("db-0")["spec"]["nodeName"] = "node2".into();
        cluster.serve("db", "10.96.0.1").set_env("api", &[("DB_HOST", "db"), login]);
        cluster.serve("api", "10.96.0.2").set_env("web", &[("URL", "http://api"), login]);
        cluster.serve("controller", CONTROLLER);
        for name in INGRESSES {
            cluster.expose(name, "site").services.get_mut(name).unwrap()["metadata"]["annotations"] =
                json!({});
        }
        for name in CLIENTS {
            cluster.set_env(name, &[login, ("DATABASE_URL", &url)]);
        }
        world
    }

    fn roll(&mut self, range: Range<usize>) -> usize {
        self.dice += 1;
        range.start + usize::try_from(hash::mix(self.dice) >> 32).unwrap() % range.len()
    }

    /// Has the sign come at one of these seconds, which it returns.
    fn show(&mut self, seconds: Range<usize>, sign: Sign) -> usize {
        let at = self.roll(seconds);
        self.signs.push((at, sign));
        at
    }

    /// `api` and `web` fail at about that time, and either may be found first.
    fn fail_dependents(&mut self, at: usize) {
        let sign = [Sign::Fails, Sign::Unready, Sign::Crashes][self.roll(0..3)];
        self.show(at..at + 15, sign("api"));
        self.show(at..at + 25, Sign::Fails("web"));
    }

    fn add(&mut self, outage: Outage) {
        match outage {
            Outage::Node => {
                // Open connections may hide the loss for longer than Kubernetes needs.
                let noticed = [1, 1, 30, 70][self.roll(0..4)];
                self.fail_dependents(noticed);
                if self.roll(0..3) > 0 {
                    self.show(5..13, Sign::PeersMissNode);
                }
                self.show(40..56, Sign::NodeLost);
            }
            Outage::Eviction => {
                self.show(0..1, Sign::Evicted);
                self.fail_dependents(0);
            }
            Outage::Controller | Outage::Proxy => {
                let address = if outage == Outage::Proxy { PROXY } else { "10.96.0.9:80" };
                for name in INGRESSES {
                    self.show(0..12, Sign::Refused(name, address));
                }
                if outage == Outage::Controller {
                    let sign = [Sign::Fails, Sign::Unready, Sign::Crashes][self.roll(0..3)];
                    self.show(0..12, sign("controller"));
                }
            }
            Outage::ManagedDatabase => {
                for name in CLIENTS {
                    self.show(0..30, Sign::Fails(name));
                }
            }
            Outage::Alone => _ = self.show(0..30, Sign::Fails("loner")),
        }
    }

    fn apply(&mut self, sign: Sign) {
        let cluster = &mut self.cluster;
        let mut each_pod = |workload, change: fn(&mut Cluster, &str)| {
            cluster.pods_of(workload).iter().for_each(|pod| change(cluster, pod));
        };
        match sign {
            Sign::Fails(name) => each_pod(name, |all, pod| _ = all.fail(pod, "deep", &json!({}))),
            Sign::Unready(name) => each_pod(name, |all, pod| _ = all.set_ready(pod, false)),
            Sign::Crashes(name) => each_pod(name, |all, pod| _ = all.crash(pod, &json!({}))),
            Sign::Passes(name) => each_pod(name, |all, pod| {
                all.mend(pod).set_ready(pod, true).pod(pod)["status"]["containerStatuses"].take();
            }),
            Sign::Evicted => _ = cluster.renew("db-0", &json!({ "reason": "ContainerCreating" })),
            Sign::Successor => self.apply(Sign::Passes("db")),
            Sign::PeersMissNode => {
                for witness in ["node0", "node1"] {
                    cluster.claim(witness, PEER, "node2", &json!({ "reason": "timeout_connect" }));
                }
            }
            Sign::NodeLost => {
                cluster.silent_nodes.insert("node2", cluster.now);
                cluster.set_ready("db-0", false);
            }
            Sign::OtherNodeLost => cluster.node_lost = Some(cluster.now),
            Sign::TimesOut(name) => {
                let silence = json!({ "reason": "timeout_connect", "code": null });
                for node in cluster::NODES {
                    cluster.claim(node, &format!("{name}.svc"), "http", &silence);
                }
            }
            Sign::Refused(name, address) => {
                let refused =
                    json!({ "reason": "connection_refused", "code": null, "address": address });
                // Its agents change when a node is lost.
                for node in cluster::NODES {
                    cluster.claim(node, &format!("{name}.ing"), "a.test", &refused);
                }
            }
        }
    }

    /// Returns the notifications of so many seconds, and the story.
    fn play(mut self, seconds: usize) -> (Vec<Notification>, String) {
        let heard = hear(self.cluster.now, async |publisher| {
            for second in 0..BEGINNING + seconds {
                for (_, sign) in
                    self.signs.clone().iter().filter(|(at, _)| BEGINNING + at == second)
                {
                    self.apply(*sign);
                }
                publisher.tick(&mut self.cluster).await;
            }
        });
        let line = |Notification { at, receiver, body }: &Notification| {
            let said = if body["title"].is_null() { &body["labels"] } else { &body["title"] };
            format!("{} s: {receiver} {said}", at / 1000 - 63)
        };
        self.signs.sort_by_key(|(at, _)| *at);
        let lines: Vec<_> = heard.iter().map(line).collect();
        let story =
            format!("WORLD_SEED={}: {:?}\n{}", self.dice >> 32, self.signs, lines.join("\n"));
        (heard, story)
    }
}

fn seeds(usual: u64, full: u64) -> Range<u64> {
    let one = std::env::var("WORLD_SEED").ok().map(|seed| seed.parse::<u64>().unwrap());
    one.map_or(0..rollcall_testing::size(usual, full), |seed| seed..seed + 1)
}

/// Asserts that each of the outages rings once, and that its page names its root in time.
fn check(seed: u64, outages: &[Outage]) {
    let mut world = World::new(seed);
    for outage in outages {
        world.add(*outage);
    }
    let (heard, story) = world.play(if outages == [Outage::Eviction] { 380 } else { 160 });
    let of_pager = || heard.iter().filter(|sent| sent.receiver == "pager");
    let rings: Vec<_> = of_pager().filter(|sent| sent.body["event"] == "opened").collect();
    assert_eq!(rings.len(), outages.len(), "rings of the pager for {outages:?}; {story}");
    for outage in outages {
        let names_root = |ring: &&Notification| {
            let own = of_pager().filter(|sent| sent.body["key"] == ring.body["key"]);
            let mut timely = own.filter(|sent| sent.at <= ring.at + 61_000);
            timely.any(|sent| sent.body["title"].as_str().unwrap().contains(outage.root()))
        };
        let count = rings.iter().copied().filter(names_root).count();
        assert_eq!(count, 1, "pages that name the root of {outage:?}; {story}");
    }
    // The shipped routes group by the label `incident`, or else by the service.
    let labels =
        heard.iter().filter(|sent| sent.receiver == "alert").map(|sent| &sent.body["labels"]);
    let pages = labels.filter(|labels| labels["severity"] == "critical");
    let groups: BTreeSet<_> = pages
        .map(|labels| labels["incident"].as_str().or(labels["service_name"].as_str()))
        .collect();
    assert_eq!(groups.len(), outages.len(), "rings of Alertmanager for {outages:?}; {story}");
    assert!(heard.iter().all(|sent| !sent.line().contains("hunter2")), "{story}");
}

#[test]
fn a_node_that_dies_with_a_database_is_one_page() {
    seeds(3, 20).for_each(|seed| check(seed, &[Outage::Node]));
}

/// Asserts how often the pager rings if a Service falls silent, and Kubernetes then finds these nodes lost.
fn check_silent_service(losses: &[(usize, Sign)], rings: usize) {
    let mut world = World { cluster: Cluster::of(1), dice: 0, signs: losses.to_vec() };
    world.cluster.deploy("db", 1).pod("db-0")["spec"]["nodeName"] = "node2".into();
    world.cluster.expose("db", "db").ingresses.remove("db");
    world.signs.push((0, Sign::TimesOut("db")));
    let (heard, story) = world.play(200);
    let of_pager = || heard.iter().filter(|sent| sent.receiver == "pager");
    assert_eq!(of_pager().filter(|sent| sent.body["event"] == "opened").count(), rings, "{story}");
    assert!(of_pager().all(|sent| sent.body["event"] != "merged"), "{story}");
    assert!(of_pager().any(|sent| sent.line().contains("db.shop.svc")), "{story}");
}

#[test]
fn a_service_joins_the_page_of_its_node_however_long_it_has_waited_for_kubernetes() {
    check_silent_service(&[(63, Sign::NodeLost)], 1);
    check_silent_service(&[(55, Sign::OtherNodeLost), (75, Sign::NodeLost)], 1);
}

#[test]
fn a_service_that_has_paged_by_itself_keeps_its_page_when_its_node_is_lost_later() {
    check_silent_service(&[(170, Sign::NodeLost)], 2);
}

#[test]
fn an_ingress_controller_or_a_proxy_that_dies_is_one_page() {
    for seed in seeds(3, 12) {
        check(seed, &[if seed % 3 == 0 { Outage::Proxy } else { Outage::Controller }]);
    }
}

#[test]
fn a_managed_database_that_is_away_is_one_page() {
    seeds(2, 12).for_each(|seed| check(seed, &[Outage::ManagedDatabase]));
}

#[test]
fn two_outages_at_once_stay_apart() {
    use Outage::{Alone, Controller, ManagedDatabase, Node, Proxy};
    let pairs = [
        [ManagedDatabase, Node],
        [Controller, ManagedDatabase],
        [Alone, Node],
        [Controller, Node],
        [ManagedDatabase, Proxy],
        [Alone, Controller],
    ];
    for seed in seeds(3, 24) {
        check(seed, &pairs[usize::try_from(seed).unwrap() % pairs.len()]);
    }
}

#[test]
fn what_excuses_a_database_excuses_its_dependents_for_as_long() {
    for seed in seeds(2, 10) {
        let mut world = World::new(seed);
        world.add(Outage::Eviction);
        let back = world.show(40..120, Sign::Successor);
        let api_back = world.show(back..back + 25, Sign::Passes("api"));
        world.show(api_back..api_back + 25, Sign::Passes("web"));
        let (heard, story) = world.play(back + 140);
        assert!(heard.is_empty(), "{story}");
    }
    seeds(1, 4).for_each(|seed| check(seed, &[Outage::Eviction]));
}
