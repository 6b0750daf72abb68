//! DNS and the path through a Service, and the workloads that follow their failures.

use rollcall_monitor::node_report::OWN_NODE;

use super::{
    cluster::{Cluster, NODES},
    *,
};

impl Cluster {
    fn block(&mut self, path: &str, nodes: &[&str]) -> &mut Self {
        for node in nodes {
            self.claim(node, OWN_NODE, path, &json!({}));
        }
        self
    }

    /// As the agent of a node does that was cut off for a minute.
    fn report_late(&mut self, node: &str) -> &mut Self {
        let patch = json!({ "since": self.now - 60_000 });
        self.claim(node, OWN_NODE, "dns", &patch)
    }

    /// The group of an outage, and what it follows.
    pub(super) fn link(&self, service: &str) -> Option<(&str, &str)> {
        let link = self.report(service).verdict.evidence.link.as_ref()?;
        Some((&link.group, link.summary.as_deref().unwrap_or_default()))
    }
}

#[test]
fn a_failure_on_one_node_is_that_nodes_page_once_it_has_lasted() {
    let (mut cluster, page) = (Cluster::of(1), ["node1.network"]);
    cluster.block("dns", &["node1"]).stays(&[], 19).mend(OWN_NODE).stays(&[], 30);
    assert_eq!(cluster.block("dns", &["node1"]).until(&page, 99), Some(21));
    assert_eq!(cluster.cause(page[0]), "node1 is Ready, but its pods cannot resolve names");
    cluster.fail_over().stays(&page, 5).block("services", &["node1"]).stays(&page, 1);
    assert!(cluster.cause(page[0]).ends_with("cannot connect through Services or resolve names"));
    assert_eq!(cluster.mend(OWN_NODE).until(&[], 99), Some(11));
    assert!(cluster.verdicts.is_settled() && cluster.flaws.is_empty());
}

#[test]
fn a_failure_on_all_nodes_is_one_page_although_they_notice_it_and_its_end_one_by_one() {
    for (path, page, cause) in [
        ("dns", "dns.cluster", "the cluster's DNS fails; pods on all 3 nodes cannot resolve names"),
        (
            "services",
            "services.cluster",
            "the cluster's Service network fails; pods on all 3 nodes cannot connect through Services",
        ),
    ] {
        let mut cluster = Cluster::of(1);
        for node in NODES {
            cluster.block(path, &[node]).stays(&[], 6);
        }
        cluster.until(&[page], 20).unwrap();
        assert_eq!(cluster.fail_over().stays(&[page], 90).cause(page), cause);
        for node in NODES {
            cluster.entries.remove(node);
            assert!(cluster.wait(12).pages().iter().all(|it| *it == page));
        }
        cluster.stays(&[], 60);
    }
}

#[test]
fn agents_have_a_minute_to_see_that_their_node_or_the_api_server_is_back() {
    let mut cluster = Cluster::of(1);
    cluster.report_late("node0").stays(&[], 59).mend(OWN_NODE).wait(1);
    cluster.outage_ended = Some(cluster.block("dns", &NODES).wait(5).now);
    assert_eq!(cluster.until(&["dns.cluster"], 99), Some(60));
}

#[test]
fn a_new_hub_waits_no_longer_than_another_for_a_new_failure() {
    let mut cluster = Cluster::of(1);
    assert_eq!(cluster.block("dns", &NODES).fail_over().until(&["dns.cluster"], 99), Some(21));
}

#[test]
fn a_failure_that_is_reported_late_explains_no_workload() {
    let mut cluster = Cluster::of(1);
    cluster.report_late("node0").fail("web-0", "deep", &json!({})).wait(20);
    assert_eq!((cluster.pages(), cluster.link("web.shop")), (vec!["web.shop"], None));
}

#[test]
fn a_workload_follows_the_failure_of_its_own_node_or_of_most() {
    for (nodes, whose) in [(&NODES[..1], "node0"), (&NODES[1..], "the cluster"), (&NODES[2..], "")]
    {
        let mut cluster = Cluster::of(1);
        cluster.block("dns", nodes).wait(3).fail("web-0", "deep", &json!({})).wait(1);
        let (said, follows) = (format!("{whose}'s DNS went down"), !whose.is_empty());
        assert_eq!(cluster.link("web.shop"), follows.then_some(("the network", &*said)));
        assert_eq!(cluster.cause("web.shop").ends_with(&format!("; {said} 4 s earlier")), follows);
    }
}

#[test]
fn the_pods_behind_dns_lead_and_a_missing_image_does_not_follow() {
    let mut cluster = Cluster::of(1);
    cluster
        .deploy("kube-dns", 1)
        .deploy("mail", 1)
        .expose("kube-dns", "kube-dns")
        .ingresses
        .clear();
    for all in [&mut cluster.pods, &mut cluster.deployments, &mut cluster.services] {
        for (_, it) in all.iter_mut().filter(|it| it.0.starts_with("kube-dns")) {
            it["metadata"]["namespace"] = "kube-system".into();
        }
    }
    cluster.wait(1).set_ready("kube-dns-0", false).wait(2).block("dns", &NODES);
    cluster
        .fail("web-0", "deep", &json!({}))
        .renew("mail-0", &json!({ "reason": "ErrImagePull" }))
        .wait(70);
    let links =
        ["kube-dns.kube-system", "dns.cluster", "web.shop", "mail.shop"].map(|it| cluster.link(it));
    let of = |summary| Some(("the network", summary));
    assert_eq!(
        links,
        [of(""), of("kube-dns.kube-system went down"), of("the cluster's DNS went down"), None]
    );
}
