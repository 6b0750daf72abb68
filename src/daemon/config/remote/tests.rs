//! Signatures, and what a remote document may and may not do.

use std::fs;

use ring::signature::Ed25519KeyPair;

use super::*;
use crate::daemon::config::Settings;

const LOCAL: &str = "
remote_config: { url: 'http://127.0.0.1:1/' }
status_page: { title: Local }
guard: { enabled: false }
services: [{ name: local, checks: [{ tcp: '127.0.0.1:1' }] }]
";

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

fn signed(text: &str, serial: u64) -> String {
    Document::open(text.as_bytes(), &[]).unwrap().signed(&key(1), serial)
}

fn open(text: &str) -> Result<Document, String> {
    Document::open(text.as_bytes(), &[PublicKey::of(&key(2)), PublicKey::of(&key(1))])
}

fn load(local: &str, remote: &str, is_signed: bool) -> Result<Settings, String> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("rollcall.yml");
    fs::write(&path, local).unwrap();
    let document = Document { text: remote.to_owned(), serial: is_signed.then_some(1) };
    let remote = Some(Arc::new(document));
    let inputs = Inputs { path: Some(path), remote, expand_env: true, ..Inputs::default() };
    inputs.load().map(|loaded| loaded.config).map_err(|rejected| rejected.to_string())
}

fn services(config: &Settings) -> Vec<&str> {
    config.registrations.iter().map(|one| one.instance.service.as_str()).collect()
}

#[test]
fn a_signature_covers_the_text_and_the_serial_number() {
    let good = signed("services: []\n", 17);
    assert_eq!(open(&good).unwrap().serial, Some(17));
    assert_eq!(open(good.trim_end()), open(&good));
    assert_eq!(signed(&good, 17), good, "signing again replaces the line");
    let foreign = open(&good).unwrap().signed(&key(3), 17);
    for (bad, said) in [
        (good.replace("[]", "[a]"), "invalid"),
        (format!("{good}guard: {{}}"), "invalid"),
        (good.replace("v1 17", "v1 18"), "invalid"),
        (foreign, "invalid"),
        (good.replace("v1 17", "v2 17"), "malformed"),
        ("services: []".to_owned(), "not signed"),
    ] {
        assert!(open(&bad).unwrap_err().contains(said), "{bad}");
    }
    let unverified = Document::open(good.as_bytes(), &[]).unwrap();
    assert_eq!(unverified.serial, None, "a signature that nobody checks gives no rights");
}

#[test]
fn only_a_higher_serial_number_replaces_a_document() {
    let accepted = open(&signed("a", 2)).unwrap();
    for (text, serial, follows) in
        [("b", 3, true), ("a", 2, true), ("b", 2, false), ("a", 1, false)]
    {
        let next = open(&signed(text, serial)).unwrap();
        assert_eq!(next.check_follows(&accepted).is_ok(), follows, "{text} {serial}");
    }
}

#[test]
fn each_key_of_the_document_replaces_that_of_the_file() {
    let config = load(LOCAL, "status_page: { title: Remote }", false).unwrap();
    assert_eq!((&*config.status_page.title, config.guard.enabled), ("Remote", false));
    assert_eq!(services(&config), ["local"]);
    let remote = "guard: {}\nservices: [{ name: web, checks: [{ tcp: '127.0.0.1:1' }] }]";
    let config = load(LOCAL, remote, false).unwrap();
    assert_eq!((&*config.status_page.title, config.guard.enabled), ("Local", true));
    assert_eq!(services(&config), ["web"]);
}

#[test]
fn not_even_a_signed_document_changes_what_the_daemon_trusts_or_may_do() {
    for key in ["remote_config", "auth", "checks", "egress", "listen", "data_dir", "service_files"]
    {
        let problems = load(LOCAL, &format!("services: []\n{key}: {{}}"), true).unwrap_err();
        assert!(problems.contains(&format!("cannot set `{key}`")), "{problems}");
    }
    let local = format!("{LOCAL}egress: {{ deny: [10.0.0.0/8] }}");
    for (remote, said) in [
        ("services: [{ name: a, checks: [{ tcp: '10.0.0.1:1' }] }]", "would be denied"),
        (PROGRAM, "`checks.exec` does not allow"),
        ("guard: { hold_at_most: 2d }", "remote configuration:1:"),
        ("# nothing", "sets nothing"),
    ] {
        let problems = load(&local, remote, true).unwrap_err();
        assert!(problems.contains(said), "{problems}");
    }
}

const PROGRAM: &str = "services: [{ name: a, instances: [{ address: a }], checks: [{ exec: { args: [/bin/true] } }] }]";

#[test]
fn programs_files_and_variables_need_a_signature() {
    let local = format!("{LOCAL}checks: {{ exec: files }}");
    let secret = tempfile::NamedTempFile::new().unwrap();
    fs::write(&secret, "token").unwrap();
    let sends_file = format!(
        "x-http: &http {{ url: 'http://127.0.0.1:1/', auth: {{ bearer_file: '{}' }} }}\n\
         services: [{{ name: a, checks: [{{ http: {{ <<: *http }} }}] }}]",
        secret.path().display()
    );
    for remote in [PROGRAM, sends_file.as_str()] {
        load(&local, remote, true).unwrap();
        assert!(load(&local, remote, false).unwrap_err().contains("only a signed"));
    }
    let title = |is_signed| {
        load(&local, "status_page: { title: '${PATH}' }", is_signed).unwrap().status_page.title
    };
    assert_eq!([title(false), title(true)], ["${PATH}".to_owned(), std::env::var("PATH").unwrap()]);
}

#[test]
fn the_origin_must_be_clear() {
    for (settings, said) in [
        ("{}", "exactly one"),
        ("{ url: 'http://a', consul: 'http://b', key: k }", "exactly one"),
        ("{ url: 'http://a', key: k }", "takes no `key`"),
        ("{ etcd: { endpoints: ['a:1'] } }", "need a `key`"),
        ("{ etcd: { endpoints: ['a:1'] }, key: k, tls: { resume: false } }", "within `etcd`"),
        ("{ url: 'http://a', refresh: 1h }", "between 1s and 10m"),
        ("{ url: 'http://a', public_keys: [abcd] }", "32 bytes"),
    ] {
        let problems = load(&format!("remote_config: {settings}"), "services: []", false);
        assert!(problems.unwrap_err().contains(said), "{settings}");
    }
}
