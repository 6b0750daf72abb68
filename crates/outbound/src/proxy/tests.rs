//! Which proxy is chosen, and which settings are refused. Nothing is connected to.

use serde_json::{Value, json};

use super::*;

const URL: &str = "http://proxy.test:3128";

fn resolve(proxy: &Value, variables: &[(&str, &str)]) -> Result<Proxies, String> {
    let config: Config = serde_json::from_value(json!({ "proxy": proxy })).unwrap();
    config.resolve(&|name| Some(variables.iter().find(|it| it.0 == name)?.1.to_owned()))
}

fn chosen(proxies: &Proxies, url: &str) -> Option<String> {
    proxies.choose(&url.parse().unwrap()).map(|proxy| proxy.name())
}

#[test]
fn exceptions_and_loopback_are_called_directly() {
    let no_proxy = ["corp.test", "*.lab.test", "10.0.0.0/8", "fd00::1"];
    let proxies = resolve(&json!({ "url": URL, "no_proxy": no_proxy }), &[]).unwrap();
    for host in ["a.test", "xcorp.test", "11.0.0.1", "[fd00::2]"] {
        let proxy = chosen(&proxies, &format!("https://{host}/"));
        assert_eq!(proxy.as_deref(), Some("the proxy proxy.test:3128"), "{host}");
    }
    let with_loopback = resolve(&json!({ "url": URL, "loopback": true }), &[]).unwrap();
    let listed = ["corp.test", "a.corp.test:81", "a.lab.test", "10.1.2.3", "[fd00::1]"];
    for host in listed.into_iter().chain(["localhost", "127.0.0.2", "[::1]", "[::ffff:7f00:1]"]) {
        let url = format!("http://{host}/");
        assert_eq!(chosen(&proxies, &url), None, "{host}");
        assert!(chosen(&with_loopback, &url).is_some(), "{host}");
    }
    let never = resolve(&json!({ "url": URL, "no_proxy": ["*"] }), &[]).unwrap();
    assert_eq!([chosen(&never, "http://a.test"), chosen(&never, "http://10.0.0.1")], [None, None]);
}

#[test]
fn the_file_and_the_environment_take_the_entries_that_go_takes() {
    for (entry, direct, proxied) in [
        ("a.test:81", "http://a.test:81 https://x.a.test:81", "http://a.test http://b.test:81"),
        ("a.test:443", "https://a.test http://a.test:443", "http://a.test https://a.test:80"),
        ("a.test:80", "http://a.test", "https://a.test"),
        ("a.test:", "http://a.test:1", "http://b.test"),
        (" A.Test ", "http://a.test:1 http://X.A.TEST", "http://xa.test"),
        (".a.test:81", "http://x.a.test:81 http://a.test:81", "http://x.a.test"),
        ("*.a.test:81", "http://x.a.test:81 http://a.test:81", "http://x.a.test"),
        (".b\u{fc}cher.test", "http://x.xn--bcher-kva.test", "http://bucher.test"),
        ("10.0.0.1:81", "http://10.0.0.1:81", "http://10.0.0.1 http://10.0.0.2:81"),
        ("10.1.2.3/8", "http://10.0.0.1:81 http://[::ffff:a00:1]", "http://11.0.0.1"),
        ("::ffff:10.0.0.1", "http://10.0.0.1 http://[::ffff:a00:1]", "http://10.0.0.2"),
        ("[FD00::1]:81", "http://[fd00::1]:81", "http://[fd00::1] http://[fd00::2]:81"),
        ("[fd00::1]", "http://[fd00::1]:81", "http://[fd00::2]"),
        ("fd00::1:81", "http://[fd00::1:81]", "http://[fd00::1]:81"),
        ("fd00::/8", "http://[fd00::1]:81", "http://[fc00::1]"),
        ("*", "http://a.test https://10.0.0.1:81 http://[fd00::1]", ""),
    ] {
        let list = format!("z.test, ,no/thing,{entry},y.test:81");
        let variables = [("http_proxy", URL), ("https_proxy", URL), ("no_proxy", list.as_str())];
        for proxies in [
            resolve(&json!({ "url": URL, "no_proxy": ["z.test", entry] }), &[]).unwrap(),
            resolve(&json!({ "from_environment": true }), &variables).unwrap(),
        ] {
            for url in direct.split(' ').chain(["http://z.test:81", "http://localhost:81"]) {
                assert_eq!(chosen(&proxies, url), None, "{entry}: {url}");
            }
            for url in proxied.split_whitespace() {
                assert!(chosen(&proxies, url).is_some(), "{entry}: {url}");
            }
        }
    }
}

#[test]
fn etcd_is_called_directly_unless_asked_for() {
    for etcd in [false, true] {
        let proxies = resolve(&json!({ "url": URL, "etcd": etcd }), &[]).unwrap();
        assert_eq!(chosen(&proxies.for_etcd(), "http://etcd.test:2379").is_some(), etcd);
    }
}

#[test]
fn the_environment_counts_only_if_asked_for() {
    let variables = [
        ("HTTPS_PROXY", "http://me:s%40same@secure.test:1"),
        ("HTTP_PROXY", ""),
        ("http_proxy", "plain.test"),
        ("NO_PROXY", "a.test, b.test"),
    ];
    assert_eq!(chosen(&resolve(&Value::Null, &variables).unwrap(), "https://z.test"), None);
    let own = resolve(&json!({ "url": URL }), &variables).unwrap();
    assert_eq!(chosen(&own, "https://a.test").unwrap(), "the proxy proxy.test:3128");
    let asked = json!({ "from_environment": true, "no_proxy": ["c.test"] });
    let proxies = resolve(&asked, &variables).unwrap();
    assert_eq!(chosen(&proxies, "http://z.test").unwrap(), "the proxy plain.test:80");
    let secure = proxies.choose(&Uri::from_static("https://z.test")).unwrap();
    assert_eq!(secure.name(), "the proxy secure.test:1");
    assert_eq!(secure.credentials().unwrap().unwrap(), "Basic bWU6c0BzYW1l");
    assert!(!format!("{proxies:?}{secure:?}").contains("same"));
    for url in ["http://b.test", "https://c.test", "http://localhost"] {
        assert_eq!(chosen(&proxies, url), None, "{url}");
    }
    assert_eq!(chosen(&resolve(&asked, &[]).unwrap(), "https://z.test"), None);
}

#[test]
fn what_cannot_work_is_refused() {
    for (proxy, message) in [
        (json!({}), "exactly one"),
        (json!({ "url": URL, "from_environment": true }), "exactly one"),
        (json!({ "url": "https://proxy.test" }), "not supported"),
        (json!({ "url": "http://proxy.test/path" }), "must be like"),
        (json!({ "url": "" }), "must be like"),
        (json!({ "url": "http://me:secret@proxy.test" }), "use `auth`"),
        (json!({ "url": URL, "no_proxy": ["a.test:http"] }), "`a.test:http` in `no_proxy`"),
        (json!({ "url": URL, "no_proxy": ["a.test:65536"] }), "in `no_proxy`"),
        (json!({ "url": URL, "no_proxy": [":80"] }), "in `no_proxy`"),
        (json!({ "url": URL, "no_proxy": ["http://a.test"] }), "in `no_proxy`"),
        (json!({ "url": URL, "auth": { "bearer_file": "/does/not/exist" } }), "cannot read"),
        (json!({ "from_environment": true }), "HTTPS_PROXY must be like"),
    ] {
        let problem = resolve(&proxy, &[("HTTPS_PROXY", "socks5://me:secret@a.test")]).unwrap_err();
        assert!(problem.contains(message) && !problem.contains("secret"), "{proxy}: {problem}");
    }
}
