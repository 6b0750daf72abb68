//! The labels, descriptions and severities of what the hub judges.

use rollcall_monitor::profiles::Profile;
use rollcall_source::{feed::Source as _, kubernetes::SERVICES};

use super::{cluster::Cluster, *};
use crate::tests::labelling;

const WEB: &[&str] = &["web.shop"];
const TEAM: &str = "example.org/team";
const SEVERITY: &str = "rollcall.dev/severity";

fn exposed() -> Cluster {
    let mut cluster = Cluster::of(1);
    cluster.config = labelling();
    cluster.expose("web", "web").wait(1);
    cluster
}

fn metadata(all: &mut BTreeMap<String, Value>) -> &mut Value {
    &mut all.get_mut("web").unwrap()["metadata"]
}

/// What the metadata of a service's instance has of a profile, a second later.
fn profile(cluster: &mut Cluster, service: &str) -> String {
    let subjects = vec![Arc::clone(&cluster.wait(1).report(service).subject)];
    let instance = Instances::new(watch::channel(subjects).1).instances(&()).remove(0);
    let profile = Profile::of(&instance.registration.instance.meta, &cluster.config.label_keys);
    profile.to_meta().map(|(key, it)| format!("{key}={it}")).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_label_comes_from_the_workload_its_template_or_its_namespace() {
    let mut cluster = exposed();
    assert_eq!(profile(cluster.wait(60), "web.shop"), "");
    assert!(cluster.verdicts.is_settled());
    cluster.set_namespace(&json!({ TEAM: "all", "env": "prod", "other": "x" }), &[]);
    assert_eq!(profile(&mut cluster, "web.shop"), "env=prod team=all");
    cluster.deployments.get_mut("web").unwrap()["spec"]["template"]["metadata"]["labels"][TEAM] =
        "pods".into();
    assert_eq!(profile(&mut cluster, "web.shop"), "env=prod team=pods");
    metadata(&mut cluster.deployments)["labels"][TEAM] = "own".into();
    assert_eq!(profile(&mut cluster, "web.shop"), "env=prod team=own");
    assert_eq!(profile(&mut cluster, "node0.node"), "");
}

#[test]
fn a_workload_of_another_kind_has_the_profile_of_its_pods_also_when_they_are_gone() {
    let mut cluster = exposed();
    cluster.deployments.clear();
    let own = &mut cluster.pod("web-0")["metadata"];
    (own["ownerReferences"], own["labels"][TEAM]) = (owned_by("PodSet", "web"), "pods".into());
    own["annotations"][SEVERITY] = "warning".into();
    cluster.fail("web-0", "deep", &json!({})).stays(&[], 5).pods.clear();
    assert_eq!(profile(&mut cluster, "web.shop"), "team=pods rollcall_never_pages=true");
    cluster.stays(&[], 99);
}

#[test]
fn a_service_takes_the_labels_of_its_workload_before_those_of_its_namespace() {
    let mut cluster = exposed();
    cluster.set_namespace(&json!({ TEAM: "all" }), &[("description", "The\nshop")]);
    metadata(&mut cluster.deployments)["labels"] = json!({ TEAM: "web", "env": "prod" });
    metadata(&mut cluster.services)["labels"]["env"] = "own".into();
    let expected = "env=own team=web description=The shop";
    assert_eq!(profile(&mut cluster, "web.shop.svc"), expected);
    assert_eq!(profile(&mut cluster, "web.shop.ing"), "team=all description=The shop");
    // It is no longer probed, and loses its pods.
    metadata(&mut cluster.services)["annotations"] = json!({});
    cluster.services.get_mut("web").unwrap()["spec"]["selector"]["app"] = "typo".into();
    cluster.until(&["web.shop.svc"], 20).unwrap();
    assert_eq!(profile(&mut cluster, "web.shop.svc"), expected);
}

#[test]
fn the_work_of_agents_has_the_profile_and_the_defaults() {
    let mut cluster = exposed();
    let plain = cluster.work();
    assert_eq!(cluster.set_namespace(&json!({ "other": "x" }), &[]).wait(1).work(), plain);
    metadata(&mut cluster.services)["annotations"]["rollcall.dev/timeout"] = "3s".into();
    let defaults = [("interval", "1m"), ("timeout", "5s"), ("severity", "warning")];
    let work = cluster.set_namespace(&json!({ "env": "dev" }), &defaults).wait(1).work();
    let target = work.iter().find(|it| it.id == "web.shop.svc").unwrap();
    let found = target.instance(SERVICES).unwrap().registration;
    let Profile { labels, never_pages, .. } =
        Profile::of(&found.instance.meta, &cluster.config.label_keys);
    assert_eq!((&*labels["env"], never_pages), ("dev", true));
    let schedule = found.checks[0].definition.schedule;
    assert_eq!([schedule.interval, schedule.timeout], [60, 3].map(Duration::from_secs));
}

#[test]
fn a_new_label_or_description_changes_no_verdict() {
    let mut cluster = exposed();
    cluster.fail("web-0", "deep", &json!({})).fail_target("web.svc").stays(WEB, 30);
    let verdicts =
        |it: &Cluster| ["web.shop", "web.shop.svc"].map(|name| it.report(name).verdict.clone());
    let before = verdicts(&cluster);
    cluster.set_namespace(&json!({ "env": "prod" }), &[("description", "Sells")]);
    metadata(&mut cluster.deployments)["labels"][TEAM] = "web".into();
    cluster.pod("web-0")["metadata"]["labels"][TEAM] = "web".into();
    assert_eq!(profile(&mut cluster, "web.shop"), "env=prod team=web description=Sells");
    assert_eq!(verdicts(cluster.stays(WEB, 30)), before);
}

#[test]
fn a_configured_service_has_the_profile_that_agents_report_within_bounds() {
    let mut cluster = exposed();
    let labels = json!({ "team": "x".repeat(99), "other": "x", "rollcall_source": "x" });
    let said = json!({ "labels": labels, "description": "a\nb", "runbook_url": "javascript:1", "never_pages": true });
    let old = json!({ "configured": { "service": "db", "instances": 1, "interval": 10_000 } });
    let new = object(old.clone(), &json!({ "configured": { "profile": said } }));
    for (id, about) in [("db-1", [&old, &new]), ("db-1", [&new, &old])] {
        let [a, b] = cluster.agents_of(id);
        cluster.claim(&a, id, "http", about[0]).claim(&b, id, "http", about[1]);
        cluster.until(&["db"], 99).unwrap();
        let expected = format!("team={}… description=a b", "x".repeat(62));
        assert_eq!(profile(cluster.fail_over(), "db"), expected);
        cluster.mend(id).until(&[], 99).unwrap();
    }
}

#[test]
fn an_outage_with_the_severity_warning_is_one_ticket_with_its_cause() {
    let mut cluster = exposed();
    cluster.set_namespace(&json!({}), &[("severity", "warning")]).fail("web-0", "deep", &json!({}));
    cluster.fail_target("web.svc").fail_target("web.ing").stays(&[], 99).fail_over().stays(&[], 99);
    let conditions = |it: &Cluster| {
        ["web.shop", "web.shop.svc", "web.shop.ing"].map(|name| it.report(name).verdict.condition)
    };
    assert_eq!(conditions(&cluster), [Condition::Degraded, Condition::Fine, Condition::Fine]);
    assert!(cluster.cause("web.shop").ends_with("the check deep fails with status 503"));
    assert!(!cluster.report("web.shop").verdict.shown_health().pages());
    metadata(&mut cluster.deployments)["annotations"][SEVERITY] = "critical".into();
    cluster.stays(WEB, 9).mend("web-0").until(&[], 99).unwrap();
    assert_eq!(
        conditions(cluster.stays(&[], 99)),
        [Condition::Fine, Condition::Degraded, Condition::Fine]
    );
}

#[test]
fn a_service_with_the_severity_warning_may_lose_its_pods() {
    let mut cluster = exposed();
    cluster.set_namespace(&json!({}), &[("severity", "warning")]);
    cluster.services.get_mut("web").unwrap()["spec"]["selector"]["app"] = "typo".into();
    assert!(
        cluster
            .fail_target("web.ing")
            .stays(&[], 99)
            .cause("web.shop.svc")
            .contains("no endpoints")
    );
    metadata(&mut cluster.ingresses)["annotations"][SEVERITY] = "critical".into();
    assert!(cluster.until(&["web.shop.ing"], 60).is_some());
}

#[test]
fn the_first_target_that_pages_does_so_for_a_workload_that_does_not() {
    for (is_service_critical, page) in [(false, "web.shop.ing"), (true, "web.shop.svc")] {
        let mut cluster = exposed();
        cluster.set_namespace(&json!({}), &[("severity", "warning")]);
        metadata(&mut cluster.ingresses)["annotations"][SEVERITY] = "critical".into();
        if is_service_critical {
            metadata(&mut cluster.services)["annotations"][SEVERITY] = "critical".into();
        }
        cluster.fail("web-0", "deep", &json!({})).fail_target("web.svc").fail_target("web.ing");
        assert_eq!(cluster.until(&[page], 99), Some(16));
        assert!(cluster.stays(&[page], 99).cause(page).ends_with("; web.shop behind it is down"));
    }
}
