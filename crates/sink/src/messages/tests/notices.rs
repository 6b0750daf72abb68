//! The messages about certificates, checks without a result, and services that are slow or warn.

use std::collections::BTreeSet;

use rollcall_judge::incident::testing::DAY;
use rollcall_monitor::{
    notices::{Notice, Symptom, Topic},
    profiles::{Profile, Profiles},
};

use super::*;

const EXPIRY: i64 = 20_005 * DAY;

#[derive(Default)]
struct Rig {
    notices: Notices,
    profiles: Profiles,
    audience: Audience,
    leaders: Option<BTreeSet<Topic>>,
    is_muted: bool,
    is_shared: bool,
    plan: NoticePlan,
    seconds: i64,
    all: Vec<Arc<Message>>,
}

impl Rig {
    /// Checks of these services have found something.
    fn find(&mut self, topic: Topic, services: &str, is_urgent: bool) {
        let services: BTreeSet<_> = services.split(' ').map(Into::into).collect();
        match topic {
            Topic::Certificate(_) => self.notices.certified.extend(services.clone()),
            Topic::NoResult(_) => self.notices.unheard.extend(services.clone()),
            Topic::Warning(_) => unreachable!("a warning has a symptom"),
        }
        let example = "a.example:443".to_owned();
        self.notices.add(&Notice { is_urgent, ..Notice::new(topic, services, example) });
    }

    fn slow_down(&mut self, service: &str) {
        let symptom = Symptom { is_slow: true, evidence: "2 s".to_owned() };
        self.notices.add(&Notice::of_warning(service.into(), symptom, String::new()));
    }

    fn speed_up(&mut self, service: &str) {
        self.notices.due.remove(&Topic::Warning(service.into()));
    }

    fn expiring(services: &str) -> Self {
        let mut rig = Self::default();
        rig.find(Topic::Certificate(EXPIRY), services, false);
        rig
    }

    fn within(&mut self, seconds: i64) -> Vec<String> {
        let before = self.all.len();
        for _ in 0..seconds / 5 {
            self.seconds += 5;
            self.all.extend(self.plan.next(&Outlook {
                notices: &self.notices,
                profiles: &self.profiles,
                audience: &self.audience,
                leaders: self.leaders.as_ref(),
                is_muted: &|_| self.is_muted,
                withholds_warning: &|_| self.is_muted,
                is_shared: &|_| self.is_shared,
                now: 20_000 * DAY + self.seconds * 1000,
            }));
        }
        self.all[before..].iter().map(|message| message.title.clone()).collect()
    }

    fn is_silent_for(&mut self, seconds: i64) {
        assert_eq!(self.within(seconds), [""; 0]);
    }
}

#[test]
fn a_certificate_is_told_once_and_again_in_its_last_days_and_its_renewal_ends_that() {
    let mut rig = Rig::expiring("api");
    rig.is_silent_for(10);
    rig.find(Topic::Certificate(EXPIRY), "web", false);
    assert_eq!(rig.within(10), ["the certificate of api and web expires in 5 days"]);
    let lines = ["It is valid until 00:00 UTC on 2024-10-09", "It is served at a.example:443"];
    assert_eq!(rig.all[0].lines(), lines);
    rig.plan = NoticePlan::new(&rig.all);
    rig.is_silent_for(2 * 86_400);
    rig.find(Topic::Certificate(EXPIRY), "web", true);
    assert_eq!(rig.within(86_400), ["Update: the certificate of api and web expires in 3 days"]);
    rig.notices.due.clear();
    assert_eq!(rig.within(600), ["Resolved: the certificate of api and web has been renewed"]);
    let severities: Vec<_> = rig.all.iter().map(|it| (it.severity, it.key.as_str())).collect();
    let key = "certificate-1728432000";
    assert_eq!(severities[..2], [(Severity::Warning, key), (Severity::Critical, key)]);
}

#[test]
fn a_certificate_that_is_no_better_than_the_old_one_is_no_renewal() {
    let mut rig = Rig::expiring("web");
    rig.within(60);
    rig.notices.due.clear();
    rig.notices.rejected.insert("web".into());
    assert_eq!(
        rig.within(600),
        [
            "Closed without a renewal: the certificate of web has been replaced by one that is not valid"
        ]
    );

    let mut rig = Rig::expiring("web");
    rig.within(60);
    rig.notices.due.clear();
    rig.find(Topic::Certificate(EXPIRY - DAY), "web", false);
    assert_eq!(
        rig.within(600)[1..],
        ["Resolved: no check sees the old certificate of web any more"]
    );
}

#[test]
fn a_pager_rings_only_in_the_last_days_and_never_for_a_missing_result() {
    let mut rig = Rig::expiring("web");
    rig.audience.min_notice_severity = Severity::Critical;
    rig.find(Topic::NoResult("denied".into()), "db", false);
    rig.is_silent_for(3600);
    rig.find(Topic::Certificate(EXPIRY), "web", true);
    assert_eq!(rig.within(3600), ["the certificate of web expires in 5 days"]);
}

#[test]
fn lack_of_news_is_no_renewal() {
    let doubts: [fn(&mut Rig); 4] = [
        |rig| _ = rig.notices.expiries.insert(EXPIRY),
        |rig| _ = rig.notices.unheard.insert("web".into()),
        |rig| rig.is_muted = true,
        |rig| rig.is_shared = true,
    ];
    for doubt in doubts {
        let mut rig = Rig::expiring("web");
        rig.within(60);
        rig.notices = Notices::default();
        doubt(&mut rig);
        rig.is_silent_for(3600);
        (rig.notices, rig.is_muted, rig.is_shared) = Default::default();
        assert_eq!(
            rig.within(600),
            ["Resolved: no check sees the old certificate of web any more"]
        );
    }
}

#[test]
fn servers_with_the_old_and_the_new_certificate_give_three_messages() {
    let mut rig = Rig::default();
    for _ in 0..50 {
        rig.find(Topic::Certificate(EXPIRY), "web", false);
        rig.within(300);
        rig.notices.due.clear();
        rig.within(300);
    }
    assert_eq!(rig.all.len(), 3);
}

#[test]
fn a_receiver_hears_only_of_its_services_and_not_during_a_window() {
    let mut rig = Rig::expiring("api web");
    (rig.audience.selection, rig.is_muted) = (only("w*"), true);
    rig.is_silent_for(600);
    rig.is_muted = false;
    assert_eq!(rig.within(600), ["the certificate of web expires in 5 days"]);
}

#[test]
fn a_daemon_of_a_cluster_tells_what_the_leader_does_not() {
    let mut rig = Rig::expiring("web");
    rig.leaders = Some([Topic::Certificate(EXPIRY)].into());
    rig.is_silent_for(3600);
    rig.leaders = Some(BTreeSet::new());
    rig.is_silent_for(295);
    assert_eq!(rig.within(5).len(), 1);
}

#[test]
fn checks_without_a_result_share_a_message() {
    let mut rig = Rig::default();
    rig.find(Topic::NoResult("denied".into()), "a b", false);
    assert_eq!(rig.within(60), ["a and b cannot be checked: the configuration forbids the probe"]);
    rig.find(Topic::NoResult("denied".into()), "c d e", false);
    rig.is_silent_for(500);
    let update =
        "Update: a, b, c and 2 more cannot be checked: the configuration forbids the probe";
    assert_eq!(rig.within(3600), [update]);
    assert_eq!(rig.all[1].lines().last().unwrap(), "Also: d and e");
    rig.notices.due.clear();
    rig.is_silent_for(600);
    rig.notices.unheard.clear();
    assert_eq!(
        rig.within(600),
        ["Resolved: no check of a, b, c and 2 more lacks a result any more"]
    );
}

#[test]
fn a_certificate_whose_check_has_moved_is_left_to_its_new_owner() {
    let mut rig = Rig::expiring("web");
    rig.within(60);
    assert_eq!(rig.plan.topics(&rig.notices).len(), 1);
    (rig.notices, rig.is_shared) = (Notices::default(), true);
    assert_eq!(rig.plan.topics(&rig.notices).len(), 0);
    assert_eq!(rig.within(6 * 86_400), ["Followed by another daemon: the certificate of web"]);
    assert!(!Format::Slack.takes(&rig.all[1]) && rig.all[1].is_end());
}

#[test]
fn a_further_service_with_the_same_certificate_is_named() {
    let mut rig = Rig::expiring("web");
    rig.within(60);
    rig.find(Topic::Certificate(EXPIRY), "api", false);
    assert_eq!(rig.within(3600), ["Update: the certificate of api and web expires in 5 days"]);
}

#[test]
fn a_cut_is_one_warning_however_many_services_it_turns_out_to_affect() {
    let (mut rig, topic) = (Rig::default(), Topic::NoResult("cut_off".into()));
    rig.find(topic.clone(), "api web", false);
    assert_eq!(
        rig.within(30),
        ["rollcall was cut off from the network, and could not check api and web"]
    );
    assert_eq!(rig.all[0].severity, Severity::Warning);
    rig.find(topic, "db", false);
    rig.is_silent_for(3600);
}

#[test]
fn a_certificate_goes_to_the_team_of_its_service_and_rings_only_if_that_may_page() {
    for (team, never_pages, expected) in [("shop", false, 1), ("data", false, 0), ("shop", true, 0)]
    {
        let mut rig = Rig::default();
        rig.audience.selection = Selection::among(&json!([{ "labels": { "team": "shop" } }]));
        rig.audience.min_notice_severity = Severity::Critical;
        let labels = [("team".into(), team.into())].into();
        rig.profiles
            .insert("web".into(), Profile { labels, never_pages, ..Profile::default() }.into());
        rig.find(Topic::Certificate(EXPIRY), "web", true);
        assert_eq!(rig.within(60).len(), expected, "{team} {never_pages}");
    }
}

#[test]
fn a_hub_takes_the_labels_of_a_service_that_it_does_not_know_from_the_notice() {
    let mut rig = Rig::expiring("billing");
    rig.audience.selection = Selection::among(&json!([{ "labels": { "team": "shop" } }]));
    assert_eq!(rig.within(60).len(), 0);
    let labels = [("team".into(), "shop".into())].into();
    rig.notices.due.values_mut().next().unwrap().labels.insert("billing".into(), labels);
    assert_eq!(rig.within(60).len(), 1);
}

#[test]
fn a_long_cut_is_told_although_short_ones_have_kept_its_notice_open() {
    let (mut rig, topic) = (Rig::default(), Topic::NoResult("cut_off".into()));
    for _ in 0..5 {
        rig.find(topic.clone(), "web", false);
        rig.within(40);
        rig.notices = Notices::default();
        rig.within(300);
    }
    assert_eq!(rig.all.len(), 3);
    rig.find(topic.clone(), "web", false);
    rig.notices.due.get_mut(&topic).unwrap().is_blind_spot = true;
    let update = "Update: rollcall was cut off from the network, and could not check web";
    assert_eq!(rig.within(200), [update]);
    rig.notices = Notices::default();
    assert_eq!(rig.within(70), ["Resolved: no check of web lacks a result any more"]);
}

#[test]
fn fifty_services_that_turn_slow_together_are_one_message_and_one_end() {
    let mut rig = Rig::default();
    let services: Vec<_> = (10..60).map(|nth| format!("s{nth}")).collect();
    for half in services.chunks(25) {
        for service in half {
            rig.slow_down(service);
        }
        rig.is_silent_for(5);
    }
    assert_eq!(rig.within(3600), ["s10, s11, s12 and 47 more are slow"]);
    assert_eq!(rig.all[0].lines()[1], "s11 is slow: 2 s");
    rig.notices.due.clear();
    let end = "Resolved: no check of s10, s11, s12 and 47 more is slow or warns any more";
    assert_eq!(rig.within(3600), [end]);
}

#[test]
fn a_lasting_warning_delays_neither_the_ticket_nor_the_end_of_another_service() {
    let mut rig = Rig::default();
    rig.slow_down("disk");
    rig.slow_down("web");
    assert_eq!(rig.within(15), ["disk and web are slow"]);
    rig.slow_down("login");
    assert_eq!(rig.within(15), ["login is slow: 2 s"]);
    let stored = serde_json::to_string(&rig.all).unwrap();
    rig.plan = NoticePlan::new(&serde_json::from_str::<Vec<_>>(&stored).unwrap());
    for service in ["web", "login", "disk"] {
        rig.speed_up(service);
        let end = format!("Resolved: no check of {service} is slow or warns any more");
        assert_eq!(rig.within(65), [end]);
    }
    let events: Vec<_> = rig.all.iter().map(|it| (it.event, it.key == rig.all[0].key)).collect();
    assert_eq!(events[2..], [(Event::Improved, true), (Event::Ended, false), (Event::Ended, true)]);
    assert!(rig.plan.is_idle());
}

#[test]
fn a_warning_is_not_told_to_a_pager_nor_under_a_window_nor_after_the_leader() {
    let silences: [fn(&mut Rig); 3] = [
        |rig| rig.audience.min_notice_severity = Severity::Critical,
        |rig| rig.is_muted = true,
        |rig| rig.leaders = Some([Topic::Warning("web".into())].into()),
    ];
    for silence in silences {
        let mut rig = Rig::default();
        silence(&mut rig);
        rig.slow_down("web");
        rig.is_silent_for(3600);
    }
}

#[test]
fn lack_of_news_ends_no_warning() {
    let doubts: [fn(&mut Rig); 4] = [
        |rig| _ = rig.notices.unsettled.insert("web".into()),
        |rig| _ = rig.notices.unheard.insert("web".into()),
        |rig| rig.notices.is_incomplete = true,
        |rig| rig.is_muted = true,
    ];
    for doubt in doubts {
        let mut rig = Rig::default();
        rig.slow_down("web");
        assert_eq!(rig.within(15), ["web is slow: 2 s"]);
        rig.speed_up("web");
        doubt(&mut rig);
        rig.is_silent_for(3600);
    }
}

#[test]
fn a_warning_is_stored_in_terms_that_earlier_releases_know_and_templates_see_its_kind() {
    let mut rig = Rig::default();
    rig.slow_down("web");
    rig.within(15);
    let stored = serde_json::json!(rig.all[0]);
    assert_eq!(stored["kind"], "no_result");
    assert_eq!(stored["memory"]["topic"], serde_json::json!({ "no_result": "warning/web" }));
    let template = Template::new("{{ kind }}".to_owned(), false).unwrap();
    assert_eq!(template.render(&rig.all[0]), "warning");
}
