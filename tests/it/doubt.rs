//! A daemon that is short of something or cut off takes no target for dead.

use std::{thread::sleep, time::Duration};

use crate::{
    fixture::{all_pass, critical, write_strict},
    support::{daemon::Daemon, responder::web::Web, wait::wait_for},
};

#[test]
fn a_daemon_out_of_descriptors_takes_no_target_for_dead() {
    let folder = tempfile::tempdir().unwrap();
    let web = Web::start();
    // Probes would do with the sockets they have.
    let more = "scheduler: { max_in_flight: 1000, max_in_flight_per_host: 1000, \
                reuse_sockets: never }\n";
    let config = write_strict(folder.path(), web.address, 300, more);
    let daemon = Daemon::start(folder.path(), Some(&config));
    all_pass(&daemon, 300);
    // Not before: with so few it would not start.
    daemon.process.limit_files(96);
    let series = "rollcall_probe_inconclusive_total{check=\"http\",service_name=\"web\",\
                  protocol=\"http\",reason=\"internal\"}";
    let inconclusive = || daemon.metric(series).unwrap_or_default();
    web.takes(Duration::from_millis(400));
    wait_for("descriptors run out", || inconclusive() > 100.0);
    assert_eq!(critical(&daemon), [""; 0]);
    let lacks = || daemon.metric("rollcall_self_symptom{symptom=\"descriptors\"}");
    wait_for("it knows what it lacks", || lacks() == Some(1.0));
    web.takes(Duration::ZERO);
    wait_for("it is well again", || daemon.metric("rollcall_local_health_score") == Some(0.0));
    web.answers(503);
    wait_for("dead ones are found as ever", || critical(&daemon).len() == 300);
}

#[test]
fn a_daemon_without_its_anchors_abstains_and_with_them_it_does_not() {
    let folder = tempfile::tempdir().unwrap();
    let (web, anchor) = (Web::start(), Web::start());
    let more = format!(
        "self_health: {{ anchors: [\"http://{}/\"], interval: 500ms, timeout: 300ms }}\n",
        anchor.address
    );
    let config = write_strict(folder.path(), web.address, 5, &more);
    let daemon = Daemon::start(folder.path(), Some(&config));
    let own = || daemon.json("/v1/rollcall/self");
    all_pass(&daemon, 5);
    wait_for("the anchor confirms it", || {
        let own = own();
        own["confidence"] == "confirmed" && own["score"] == 0 && own["abstaining"] == false
    });

    anchor.hold();
    wait_for("it abstains", || own()["abstaining"] == true);
    web.answers(503);
    sleep(Duration::from_secs(3));
    assert_eq!(critical(&daemon), [""; 0]);
    let seen = own();
    assert_eq!(
        (&seen["confidence"], &seen["anchors"][0]["state"]),
        (&"doubtful".into(), &"fails".into())
    );
    assert!(seen["symptoms"].as_array().unwrap().contains(&"all_anchors".into()), "{seen}");
    assert_eq!(daemon.metric("rollcall_abstaining"), Some(1.0));
    wait_for("it says so", || daemon.process.log().contains("Abstaining"));
    assert_eq!(daemon.get("/-/ready").status, 200);

    anchor.release();
    wait_for("it trusts itself again", || own()["abstaining"] == false);
    wait_for("dead ones are found", || critical(&daemon).len() == 5);
}
