//! Seeded worlds that run from the objects of a cluster to what its receivers get.
//!
//! `web` names `api`, which names `db`, and `mail` stands alone. Workloads and nodes fail in any order, and are mended.

use std::{collections::BTreeSet, ops::Range};

use rollcall_model::hash;

use super::{
    cluster::{Cluster, NODES},
    receivers::{Notification, Publisher, hear},
    *,
};

const WORKLOADS: [&str; 4] = ["db", "api", "web", "mail"];

/// A workload that is down for so many seconds must have been paged for.
const NOTICED: u32 = 30;

struct World {
    cluster: Cluster,
    dice: u64,
    /// For how many seconds in a row each service has been down, and the most that it ever has.
    down_for: BTreeMap<String, u32>,
    longest: BTreeMap<String, u32>,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut world = Self {
            cluster: Cluster::of(1),
            dice: seed << 32,
            down_for: BTreeMap::new(),
            longest: BTreeMap::new(),
        };
        for name in WORKLOADS {
            let replicas = world.roll(1..4);
            world.cluster.deploy(name, replicas);
        }
        for (user, provider) in [("api", "db"), ("web", "api")] {
            world.cluster.expose(provider, provider);
            world.cluster.set_env(user, &[("URL", &format!("http://{provider}:80"))]);
            if world.roll(0..4) == 0 {
                world.cluster.deployments.get_mut(user).unwrap()["metadata"]["annotations"] =
                    json!({ "rollcall.dev/depends-on": provider });
            }
        }
        world
    }

    fn roll(&mut self, range: Range<usize>) -> usize {
        self.dice += 1;
        range.start + usize::try_from(hash::mix(self.dice) >> 32).unwrap() % range.len()
    }

    fn pods_where(&self, pointer: &str, value: &str) -> Vec<String> {
        let pods = self.cluster.pods.iter();
        let matching = pods.filter(|(_, pod)| pod.pointer(pointer).unwrap() == value);
        matching.map(|(name, _)| name.clone()).collect()
    }

    /// Lets some of these seconds pass.
    async fn wait(&mut self, publisher: &Publisher, seconds: Range<usize>) {
        for _ in 0..self.roll(seconds) {
            publisher.tick(&mut self.cluster).await;
            for (service, own) in &self.cluster.reports {
                let seconds = self.down_for.entry(service.to_string()).or_default();
                *seconds =
                    if own[0].verdict.condition == Condition::Down { *seconds + 1 } else { 0 };
                let longest = self.longest.entry(service.to_string()).or_default();
                *longest = (*longest).max(*seconds);
            }
        }
    }

    fn break_something(&mut self) {
        let kind = self.roll(0..8);
        if kind < 2 {
            let node = NODES[self.roll(0..NODES.len())];
            self.cluster.silent_nodes.entry(node).or_insert(self.cluster.now);
            for pod in self.pods_where("/spec/nodeName", node) {
                self.cluster.set_ready(&pod, false);
            }
            return;
        }
        let workload = WORKLOADS[self.roll(0..WORKLOADS.len())];
        let mut pods = self.cluster.pods_of(workload);
        if kind == 2 {
            pods.truncate(self.roll(1..3));
        }
        for pod in &pods {
            if kind.is_multiple_of(2) {
                self.cluster.set_ready(pod, false);
            } else {
                self.cluster.fail(pod, "deep", &json!({}));
            }
        }
    }

    fn mend(&mut self) {
        self.cluster.silent_nodes.clear();
        self.cluster.entries.values_mut().for_each(Vec::clear);
        for pod in self.pods_where("/status/conditions/0/status", "False") {
            self.cluster.set_ready(&pod, true);
        }
    }

    async fn live(&mut self, publisher: &Publisher) {
        self.wait(publisher, 61..62).await;
        for _ in 0..self.roll(1..6) {
            self.break_something();
            let longest_pause = [2, 12, 90][self.roll(0..3)];
            self.wait(publisher, 0..longest_pause).await;
        }
        self.wait(publisher, 40..100).await;
        self.mend();
        self.wait(publisher, 150..151).await;
    }
}

#[test]
fn a_pager_and_alertmanager_hear_of_every_outage_and_of_its_end() {
    let worlds = std::env::var("WORLD_SEEDS").map(|count| count.parse().unwrap());
    for seed in 0..worlds.unwrap_or_else(|_| rollcall_testing::size(3, 30)) {
        let mut world = World::new(seed);
        let heard = hear(world.cluster.now, async |publisher| world.live(publisher).await);
        let longest = world.longest;
        let record: Vec<_> = heard.iter().map(Notification::line).collect();
        rollcall_testing::record::write(&format!("hub-{seed}"), &record);

        let story = format!("seed {seed}: {longest:?}\n{}", record.join("\n"));
        let (mut named, mut open) = (BTreeSet::new(), BTreeSet::new());
        for Notification { receiver, body, .. } in &heard {
            let labels = &body["labels"];
            let is_end = body["event"] == "ended" || body["event"] == "merged";
            match *receiver {
                "pager" if is_end => _ = open.remove(&body["key"].to_string()),
                "pager" => {
                    open.insert(body["key"].to_string());
                    let services = body["services"].as_array().unwrap();
                    named.extend(services.iter().map(|service| service["name"].as_str().unwrap()));
                }
                "alert" if labels["severity"] == "critical" => {
                    let service = labels["service_name"].as_str().unwrap();
                    assert!(longest[service] > 0, "a false page for {service}; {story}");
                    open.insert(labels.to_string());
                }
                "alert-end" => _ = open.remove(&labels.to_string()),
                _ => {}
            }
        }
        // A service that only joins an incident may be named by the next update, which takes a minute.
        for (service, _) in longest.iter().filter(|(_, seconds)| **seconds > NOTICED + 60) {
            assert!(named.contains(service.as_str()), "no page for {service}; {story}");
        }
        let has_alert = heard.iter().any(|sent| sent.body["labels"]["severity"] == "critical");
        assert!(has_alert || longest.values().all(|seconds| *seconds < NOTICED), "{story}");
        assert!(open.is_empty(), "{open:?} never end; {story}");
    }
}
