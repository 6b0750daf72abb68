//! The settings `auth` and `allowed_hosts`.

use super::{Folder, load, report};

#[test]
fn access_control_is_on_as_soon_as_the_section_is_there() {
    for (text, is_on) in [("", false), ("auth:", true), ("auth: {}", true)] {
        assert_eq!(load(text).unwrap().config.auth.is_some(), is_on, "{text}");
    }
}

#[test]
fn a_token_file_and_its_hash_are_the_same_token() {
    let folder = Folder::new(&[("token", "\u{feff} 0123456789abcdef\r\n")]);
    let policy = |source: &str| {
        let text = format!("auth: {{ tokens: [{{ name: a, role: admin, {source} }}] }}");
        load(&text).unwrap().config.auth.unwrap()
    };
    let from_file = policy(&format!("token_file: {}", folder.path("token").display()));
    assert_eq!(
        from_file,
        policy("sha256: 9f9f5111f7b27a781f1f1ddde5ebc2dd2b796bfc7365c9c28b548e564176929f")
    );
    assert!(!format!("{from_file:?}").contains("0123456789abcdef"));
}

#[test]
fn what_is_wrong_is_told_with_its_line() {
    let folder = Folder::new(&[("short", "hunter2\n")]);
    let (one, two) = ("1a".repeat(32), "2b".repeat(32));
    let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    let tokens = |more: &str| {
        format!(
            "auth:\n  tokens:\n  - {{ name: a, role: admin, sha256: {one} }}\n  - {{ {more} }}\n"
        )
    };
    let file =
        |name: &str| format!("name: b, role: admin, token_file: {}", folder.path(name).display());
    for (text, line, expected) in [
        (tokens(&format!("name: b, role: amdin, sha256: {two}")), 4, "there is no role `amdin`"),
        (tokens(&format!("name: b, role: admin, sha256: {one}")), 4, "`a` has the same token"),
        (tokens(&format!("name: a, role: reader, sha256: {two}")), 4, "`a` has two roles"),
        (tokens(&format!("name: '', role: admin, sha256: {two}")), 4, "a name must have"),
        (tokens(&format!("name: b, role: admin, sha256: {empty}")), 4, "an empty token"),
        (tokens("name: b, role: admin, sha256: abc"), 4, "64 hexadecimal digits"),
        (tokens("name: b, role: admin"), 4, "exactly one of `token_file` and `sha256`"),
        (tokens(&file("missing")), 4, "cannot read"),
        (tokens(&file("short")), 4, "16 to 4096 printable"),
        ("auth:\n  dns_role: dns\n".into(), 2, "there are `admin`, `none`, `reader`"),
        ("auth:\n  roles:\n    admin: { keys: read }\n".into(), 3, "is built in"),
        (
            "auth:\n  roles:\n    a: { keys: { 'a/*/b': read } }\n".into(),
            3,
            "only stand at the end",
        ),
        ("auth:\n  roles:\n    a: { keys: { '': read } }\n".into(), 3, "must not be empty"),
        ("auth:\n  roles:\n    a: { keys: list }\n".into(), 3, "`list`"),
        ("auth:\n  roles:\n    a: { keys: [a] }\n".into(), 3, "a mapping from names"),
        ("allowed_hosts:\n- 'http://a.example:80'\n".into(), 2, "without scheme or port"),
    ] {
        assert!(load(&text).is_err(), "{text}");
        let told = report(&[("rollcall.yaml", &text)]);
        assert!(told.contains(expected) && told.contains(&format!("yaml:{line}:")), "{told}");
        assert!(!told.contains("hunter2"), "{told}");
    }
}

#[test]
fn the_metrics_listener_takes_no_token_in_clear_from_other_hosts() {
    for (more, loads) in [("", true), ("auth: {}", false), ("auth: {}\ninsecure: true", true)] {
        let text = format!("listen: {{ metrics: '0.0.0.0:9500' }}\n{more}");
        assert_eq!(load(&text).is_ok(), loads, "{more}");
    }
}
