//! How keys become labels, and what is kept of metadata.

use super::*;

fn keys(all: &[&str]) -> Result<LabelKeys, String> {
    all.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>().try_into()
}

fn pairs(all: &[(&str, &str)]) -> Pairs {
    all.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect()
}

#[test]
fn only_the_chosen_keys_become_labels_under_names_that_prometheus_takes() {
    let keys =
        keys(&["example.org/team", "old.example.org/team", "app.kubernetes.io/part-of", "env"]);
    let labels = |meta| Profile::of(&pairs(meta), keys.as_ref().unwrap()).labels;
    assert_eq!(
        labels(&[
            ("example.org/team", "a"),
            ("old.example.org/team", "b"),
            ("team", "c"),
            ("x", "y")
        ]),
        pairs(&[("team", "a")])
    );
    assert_eq!(
        labels(&[("part_of", "shop"), ("env", " "), ("old.example.org/team", "b")]),
        pairs(&[("part_of", "shop"), ("team", "b")])
    );
}

#[test]
fn keys_are_bounded_and_replace_no_label_of_an_alert() {
    assert_eq!(keys(&["a"; 9]).unwrap_err(), "too many labels: 9; the limit is 8");
    let long = "a".repeat(64);
    for key in ["", "team/", "9", "a b", "__name__", &long] {
        assert!(keys(&[key]).unwrap_err().contains("letters, digits"), "{key}");
    }
    for key in ["severity", "app.kubernetes.io/instance", "target-node", "rollcall_source"] {
        assert!(keys(&[key]).unwrap_err().contains("already has a meaning"), "{key}");
    }
}

#[test]
fn values_are_bounded_and_stay_on_one_line() {
    let long = "ü".repeat(1000);
    let meta = pairs(&[("a", "x\n\u{1b}[0m\u{202e} y"), ("b", &long), (DESCRIPTION, &long)]);
    let profile = Profile::of(&meta, &keys(&["a", "b"]).unwrap());
    assert_eq!(profile.labels, pairs(&[("a", "x [0m y"), ("b", &("ü".repeat(62) + "…"))]));
    assert_eq!(profile.description.unwrap().chars().count(), MAX_DESCRIPTION);
}

#[test]
fn a_runbook_is_a_web_link_without_markup() {
    assert_eq!(
        runbook_url("https://wiki.test/a b_(c)/@all?d=|<!here>").unwrap(),
        "https://wiki.test/a%20b_%28c%29/%40all?d=%7C%3C!here%3E"
    );
    for text in [
        "javascript:alert(1)",
        "wiki/web",
        "https://u:p@a.test/",
        &format!("https://a.test/{}", "a".repeat(500)),
    ] {
        assert!(runbook_url(text).is_err(), "{text}");
    }
}

#[test]
fn instances_that_differ_give_the_same_profile_in_any_order() {
    let keys = keys(&["team", "env"]).unwrap();
    let one = Profile::of(&pairs(&[("team", "b"), (DESCRIPTION, "The shop")]), &keys);
    let other = Profile::of(&pairs(&[("team", "a"), ("env", "prod")]), &keys);
    let both = one.merged(&other);
    assert_eq!(both, other.merged(&one));
    assert_eq!(both.labels, pairs(&[("team", "a"), ("env", "prod")]));
    assert_eq!(Profile::of(&both.to_meta().collect(), &keys), both);
}

#[test]
fn only_a_source_can_keep_a_service_from_paging() {
    assert!(!never_pages(&pairs(&[(NEVER_PAGES, "true")])));
    assert!(never_pages(&pairs(&[(NEVER_PAGES, "true"), (discovered::SOURCE, "kubernetes-pods")])));
}
