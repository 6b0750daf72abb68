//! The status page, as settings.

use std::{fs, path::Path};

use serde_json::{Value, json};

use rollcall_model::section::Section as _;

use super::{Import, NO_LOGO, PRIVATE, PUBLIC, StatusPage};
use crate::cli::import::gatus::{convert, parse};

const ONE: &str = "endpoints: [{ name: a, url: 'tcp://a:1' }]";

fn imported_from(source: &Path, text: &str) -> Import {
    let (mut import, page) = convert(&parse(text).unwrap());
    page.finish(&mut import, source);
    import
}

fn imported(text: &str) -> Import {
    imported_from(Path::new("/absent/config.yaml"), text)
}

/// The page, which the daemon takes without a warning.
#[track_caller]
fn valid_page(import: &Import) -> &Value {
    let page = &import.sections["status_page"];
    assert!(serde_json::from_value::<StatusPage>(page.clone()).unwrap().problems().is_empty());
    page
}

#[test]
fn groups_and_their_services_are_sorted_by_name() {
    let import = imported(
        "endpoints:
  - { name: Shop, group: Web, url: 'tcp://a:1' }
  - { name: router, group: ' ', url: 'tcp://a:1' }
  - { name: 'db [*]', group: core, url: 'tcp://a:1' }
  - { name: old, group: gone, url: 'tcp://a:1', enabled: false }
  - { name: odd, group: core, url: 'sctp://a:1' }
---
endpoints: [{ name: Shop, group: core, url: 'tcp://a:1' }, { name: $SITE, url: 'tcp://a:1' }]
suites: [{ name: login, group: Web, endpoints: [{ url: 'http://a/' }] }]
external-endpoints: [{ name: backup, group: core, token: t }]",
    );
    let expected = json!({
        "groups": [
            { "name": "core", "services": ["backup", "db", "core-shop"] },
            { "name": "Web", "services": ["login", "shop"] },
        ],
        "services": ["site", "router"],
        "display_names": { "core-shop": "Shop", "db": "db [*]", "shop": "Shop", "site": "${SITE}" },
    });
    assert_eq!(valid_page(&import), &expected);
    assert_eq!(import.notes, [""; 0]);
}

#[test]
fn a_hundred_groups_have_headings() {
    let endpoint =
        |at: usize| json!({ "name": "a", "group": format!("g{at:03}"), "url": "tcp://a:1" });
    let endpoints: Vec<_> = (0..102).map(endpoint).collect();
    let import = imported(&json!({ "endpoints": endpoints }).to_string());
    let page = valid_page(&import);
    assert_eq!(page["groups"][99], json!({ "name": "g099", "services": ["g099-a"] }));
    assert_eq!(page["services"], json!(["g100-a", "g101-a"]));
    assert_eq!(page["display_names"]["g099-a"], "a");
    assert_eq!(page["display_names"]["g100-a"], "g100 / a");
    let change = "the status page takes 100 groups; the services of 2 more have no heading";
    assert_eq!(import.changes, [change, PUBLIC]);
}

#[test]
fn each_key_of_ui_is_taken_or_named() {
    let sorted = "`ui.default-sort-by`: the page is sorted by group, then by name";
    let several = "`ui.header`: it has several values; the first is taken";
    for (ui, title, notes) in [
        ("{ header: A, title: B }", Some("A"), &["`ui.title`: the title is `ui.header`"][..]),
        ("{ header: '', dashboard-heading: B, title: B }", Some("B"), &[]),
        ("{ title: $NAME, default-sort-by: group }", Some("${NAME}"), &[]),
        ("{ default-sort-by: health }", None, &[sorted]),
        ("{ buttons: [{ name: a }] }", None, &["`ui.buttons`: the page has no such setting"]),
        ("{ logo: 'https://a.example/logo.png' }", None, &[NO_LOGO]),
        ("{ logo: '' }\n---\nui: { header: A }", Some("A"), &[]),
        ("{ header: A }\n---\nui: { header: B }", Some("A"), &[several]),
    ] {
        let import = imported(&format!("{ONE}\nui: {ui}"));
        assert_eq!(valid_page(&import)["title"].as_str(), title, "{ui}");
        assert_eq!(import.notes, notes, "{ui}");
    }
}

#[test]
fn the_logo_is_an_image_beside_the_configuration() {
    let folder = tempfile::tempdir().unwrap();
    let (image, config) = (folder.path().join("logo.svg"), folder.path().join("config.yaml"));
    fs::write(&image, "<svg/>").unwrap();
    fs::write(&config, ONE).unwrap();
    for (source, logo, expected) in [
        (config.as_path(), "logo.svg", image.to_str()),
        (folder.path(), "logo.svg", image.to_str()),
        (folder.path(), "absent.svg", None),
        (folder.path(), "config.yaml", None),
    ] {
        let import = imported_from(source, &format!("{ONE}\nui: {{ logo: {logo} }}"));
        assert_eq!(valid_page(&import)["logo_file"].as_str(), expected, "{logo}");
        assert_eq!(import.notes.is_empty(), expected.is_some(), "{logo}");
    }
}

#[test]
fn a_page_behind_a_login_is_not_published() {
    for login in ["basic: { username: u }", "oidc: { client-id: c }"] {
        let import = imported(&format!("{ONE}\n---\nsecurity: {{ {login} }}"));
        assert_eq!(import.sections.get("status_page"), None);
        assert_eq!(import.commented["status_page"], json!({ "services": ["a"] }));
        assert_eq!(import.notes, ["`security`: see `auth`", PRIVATE]);
    }
}

#[test]
fn without_a_service_there_is_no_page() {
    let import = imported("endpoints: [{ name: a, url: 'tcp://a:1', enabled: false }]");
    assert_eq!(import.sections.get("status_page"), None);
    assert_eq!(import.notes, ["the status page: it would show no service"]);
}

#[test]
fn what_an_endpoint_hides_is_hidden_only_from_the_public() {
    let ui = "{ hide-url: true, hide-port: false, badge: { response-time: {} } }";
    let endpoint = "name: a, url: 'tcp://a:1', conditions: ['[CONNECTED] == true']";
    let import = imported(&format!("endpoints: [{{ {endpoint}, ui: {ui} }}]"));
    assert_eq!(valid_page(&import), &json!({ "services": ["a"] }));
    assert_eq!(import.entries[0].notes, ["`ui.badge`"]);
    assert_eq!(import.entries[0].changes, ["`ui.hide-url` holds only for the status page"]);
}
