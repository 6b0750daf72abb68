//! How the hub divides the agents' work.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
};

use arcstr::ArcStr;

use rollcall_judge::workload::node::Node;
use rollcall_source::sharding::SLOTS;

use super::{cluster::Cluster, *};
use crate::{
    agents::Agent,
    hub::node_leases::NodeLease,
    service::Shared,
    work::{self, MAX_SIZE, Work},
};

/// Nodes called `0`, `1` and so on, each with a ready agent.
struct Fleet {
    objects: Objects,
    planner: Planner,
    now: Millis,
}

fn machine(name: usize, status: Status, mark: Mark) -> Arc<Machine> {
    let name = ArcStr::from(name.to_string());
    Arc::new(Machine { uid: name.clone(), name, node: Node { status, since: 0, mark } })
}

fn agent(node: usize, generation: u32, is_ready: bool) -> Arc<Agent> {
    let address = Ipv4Addr::from_bits((generation << 24) + u32::try_from(node).unwrap());
    Arc::new(Agent {
        node: node.to_string().into(),
        uid: format!("{node}-{generation}").into(),
        address: Some(address.into()),
        is_ready,
        has_host_network: false,
        takes_work: true,
    })
}

fn service(number: usize, annotations: &Value) -> Shared {
    let metadata =
        json!({ "name": format!("s{number}"), "namespace": "shop", "uid": number.to_string() });
    let spec = json!({ "clusterIP": "10.96.0.7", "ports": [{ "port": 80 }] });
    let base =
        json!({ "metadata": { "annotations": { "rollcall.dev/probe": "true" } }, "spec": spec });
    let named: Value = object(base, &json!({ "metadata": metadata }));
    let service = object(named, &json!({ "metadata": { "annotations": annotations } }));
    Shared::of_service(&service, &[], &Config::default()).unwrap()
}

impl Fleet {
    fn new(nodes: usize, services: usize) -> Self {
        let objects = Objects {
            nodes: (0..nodes).map(|it| machine(it, Status::Ready, Mark::None)).collect(),
            agents: (0..nodes).map(|it| agent(it, 1, true)).collect(),
            shared: (0..services).map(|it| Arc::new(service(it, &json!({})))).collect(),
            ..Objects::default()
        };
        Self { objects, planner: Planner::new(&Config::default()), now: NOW }
    }

    fn plan(&mut self, seconds_later: i64) -> Plan {
        self.now += seconds_later * 1000;
        self.planner.plan(&mut self.objects, context(self.now))
    }

    fn works(&mut self, seconds_later: i64) -> BTreeMap<ArcStr, Work> {
        let plan = self.plan(seconds_later).into_iter();
        plan.map(|(node, it)| (node, Work::unpack(&it.text).unwrap())).collect()
    }

    /// All works without their peers.
    fn shares(&mut self, seconds_later: i64) -> BTreeMap<ArcStr, Work> {
        let works = self.works(seconds_later).into_iter();
        works.map(|(node, work)| (node, Work { peers: Vec::new(), ..work })).collect()
    }

    fn observers(&mut self, node: &str) -> usize {
        self.works(0).values().filter(|it| it.peers.iter().any(|peer| peer.node == node)).count()
    }
}

#[test]
fn every_target_has_two_agents_every_slot_one_and_every_agent_three_observers() {
    let mut fleet = Fleet::new(20, 100);
    let works = fleet.works(0);
    for target in &fleet.objects.targets {
        let has = |work: &Work| work.targets.iter().any(|it| it.id == target.shared.id.as_str());
        let given: BTreeSet<_> = works.iter().filter(|it| has(it.1)).map(|it| it.0).collect();
        assert_eq!((given.len(), given), (2, target.probers.iter().collect()));
    }
    let mut slots: Vec<_> = works.values().flat_map(|it| it.slots.clone()).collect();
    slots.sort_unstable();
    assert_eq!(slots, (0..SLOTS).collect::<Vec<_>>());
    assert!(works.values().all(|it| (25..80).contains(&it.slots.len())));
    assert!(works.keys().all(|node| fleet.observers(node) == 3));
}

#[test]
fn a_new_agent_changes_only_the_work_of_its_observers() {
    for size in [30, 300] {
        let mut fleet = Fleet::new(size, size);
        let before = fleet.plan(0);
        let changed = |plan: Plan| plan.iter().filter(|(node, it)| before[*node] != **it).count();
        fleet.objects.agents.remove(0);
        assert_eq!((changed(fleet.plan(20)), fleet.observers("0")), (3, 0));
        fleet.objects.agents.push(agent(0, 2, false));
        let starting = fleet.plan(20);
        *fleet.objects.agents.last_mut().unwrap() = agent(0, 2, true);
        assert_eq!(fleet.plan(20), starting);
        assert_eq!((changed(starting), fleet.observers("0")), (3, 3));
    }
}

#[test]
fn a_share_outlasts_its_agent_for_a_minute_also_at_a_new_hub() {
    let mut fleet = Fleet::new(5, 20);
    let (plan, before) = (fleet.plan(0), fleet.shares(0));
    fleet.objects.agents.remove(0);
    assert_eq!(fleet.shares(60), before);
    let after = fleet.shares(1);
    assert_eq!(after["0"], Work::default());
    for (node, work) in before.iter().skip(1) {
        assert!(work.targets.iter().all(|it| after[node].targets.contains(it)));
    }

    let annotations = json!({ work::ANNOTATION: plan["0"].text });
    let lease =
        object(json!({ "metadata": { "name": "0", "annotations": annotations } }), &json!({}));
    fleet.objects.leases = vec![NodeLease::of(&lease, "").unwrap().into()];
    fleet.planner = Planner::new(&Config::default());
    assert_eq!([fleet.shares(0), fleet.shares(61)], [before, after]);
}

#[test]
fn a_lost_node_stays_a_peer_and_one_that_is_meant_to_go_does_not() {
    for (status, mark, observers) in [
        (Status::Silent, Mark::None, 3),
        (Status::Ready, Mark::Cordon, 0),
        (Status::Ready, Mark::RemovalTaint, 0),
    ] {
        let mut fleet = Fleet::new(6, 20);
        fleet.plan(0);
        fleet.objects.nodes[0] = machine(0, status, mark);
        assert_eq!(fleet.shares(1)["0"], Work::default());
        assert_eq!(fleet.observers("0"), observers);
    }
}

#[test]
fn without_a_better_one_a_node_that_is_cordoned_or_not_ready_takes_the_work() {
    let mut fleet = Fleet::new(1, 3);
    fleet.objects.nodes[0] = machine(0, Status::Ready, Mark::Cordon);
    fleet.objects.agents[0] = agent(0, 1, false);
    assert_eq!(fleet.works(0)["0"].targets.len(), 3);
}

#[test]
fn cordoned_nodes_keep_their_shares_while_too_few_others_would_get_them() {
    for (nodes, cordoned, working) in [(2, 1, 2), (3, 1, 2), (20, 18, 20), (20, 10, 10)] {
        let mut fleet = Fleet::new(nodes, 0);
        for node in 0..cordoned {
            fleet.objects.nodes[node] = machine(node, Status::Ready, Mark::Cordon);
        }
        assert_eq!(fleet.plan(0).values().filter(|it| it.share != 0).count(), working);
    }
}

#[test]
fn an_agent_of_an_earlier_release_is_a_peer_but_gets_no_share() {
    let mut fleet = Fleet::new(6, 20);
    Arc::get_mut(&mut fleet.objects.agents[0]).unwrap().takes_work = false;
    assert_eq!((fleet.plan(0)["0"].share, fleet.observers("0")), (0, 3));
}

#[test]
fn the_silence_of_an_agent_that_has_not_got_a_target_yet_is_no_recovery() {
    let mut cluster = Cluster::of(1);
    cluster
        .expose("web", "web")
        .wait(2)
        .fail_target("web.svc")
        .until(&["web.shop.svc"], 99)
        .unwrap();
    let gone = cluster.probers("web.svc").remove(0);
    cluster.agents.remove(&*gone);
    cluster.is_writer_stuck = true;
    cluster.stays(&["web.shop.svc"], 600).is_writer_stuck = false;
    assert_eq!(cluster.mend("web.svc").until(&[], 99), Some(71));
}

#[test]
fn a_target_that_only_some_nodes_reach_goes_to_their_ready_agents() {
    let mut fleet = Fleet::new(6, 0);
    fleet.objects.agents[4] = agent(4, 1, false);
    let nodes = ["2", "4", "unknown"].map(ArcStr::from).into();
    fleet.objects.shared.push(Arc::new(Shared { nodes, ..service(0, &json!({})) }));
    let works = fleet.works(0);
    let given = works.iter().filter(|it| !it.1.targets.is_empty());
    assert_eq!(given.map(|it| it.0).collect::<Vec<_>>(), ["2"]);
}

#[test]
fn one_agent_tells_of_an_invalid_annotation() {
    let mut fleet = Fleet::new(3, 0);
    fleet.objects.shared.push(service(0, &json!({ "rollcall.dev/interval": "soon" })).into());
    let problems: Vec<_> = fleet.works(0).into_values().flat_map(|it| it.problems).collect();
    assert_eq!(problems, [fleet.objects.shared[0].problems.clone().unwrap()]);
}

#[test]
fn one_agent_tells_of_what_a_workload_has_that_is_invalid_or_belongs_on_its_template() {
    let lines = |own: &[(&str, &str)], of_template: &[(&str, &str)]| {
        let mut fleet = Fleet::new(3, 0);
        fleet.plan(0);
        let mut patch = crate::tests::annotated(own);
        patch["spec"] = json!({ "template": crate::tests::annotated(of_template) });
        let owner = Owner::of_deployment(&controller("web", &patch), &Config::default());
        fleet.objects.owners.push(owner.unwrap().into());
        let problems = fleet.works(0).into_values().flat_map(|work| work.problems);
        problems.flat_map(|problems| problems.lines).collect::<Vec<_>>()
    };
    let often = [("interval", "5s")];
    assert_eq!(
        lines(&[("severity", "low")], &[]),
        ["rollcall.dev/severity: expected warning or critical"]
    );
    assert_eq!(
        lines(&often, &[]),
        ["rollcall.dev/interval: has no effect here; put it on the pod template"]
    );
    assert_eq!([lines(&often, &often), lines(&[("severity", "warning")], &[])].concat(), [""; 0]);
}

#[test]
fn a_target_for_which_no_lease_has_room_is_degraded() {
    let mut fleet = Fleet::new(1, 0);
    for number in 0..300 {
        let noise = (0..60).map(|it| format!("{:x}", rollcall_model::hash::mix(number * 60 + it)));
        let annotations =
            json!({ "rollcall.dev/probe.http": format!(":80/{}", noise.collect::<String>()) });
        fleet.objects.shared.push(service(number.try_into().unwrap(), &annotations).into());
    }
    fleet.plan(0);
    assert!(fleet.objects.targets.iter().all(|it| !it.is_left_out));
    let text = fleet.plan(300).remove("0").unwrap().text;
    assert!((MAX_SIZE * 8 / 10..=MAX_SIZE).contains(&text.len()));
    let reports = Verdicts::default().judge(&fleet.objects, context(NOW));
    let verdicts = reports.values().flatten().map(|it| &it.verdict);
    let degraded: Vec<_> = verdicts.filter(|it| it.condition == Condition::Degraded).collect();
    assert_eq!(degraded.len(), 300 - Work::unpack(&text).unwrap().targets.len());
    assert!(degraded[0].evidence.cause.starts_with("no agent probes it"));
}

#[test]
fn an_agent_that_is_away_does_not_leave_a_target_to_the_word_of_the_other() {
    let mut cluster = Cluster::of(1);
    let probers = cluster.expose("web", "web").wait(1).probers("web.svc");
    cluster.agents.remove(&*probers[0]);
    cluster.claim(&probers[1], "web.svc", "http", &json!({})).stays(&[], 99);
    assert_eq!(cluster.fail_target("web.svc").until(&["web.shop.svc"], 99), Some(16));
}
