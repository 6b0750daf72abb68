//! What is said of proxies, sockets, bounds on latency and the files for checks in Consul's form.

use super::report;

/// The headlines of what is said of a configuration with these settings and this check. A second check
/// probes the instance, so the first may go elsewhere.
pub(super) fn said(settings: &str, check: &str) -> Vec<String> {
    let text = format!(
        "{settings}\nservices:\n- name: web\n  instances: [{{ address: shop.example, port: 80 }}]\n  \
         checks: [{{ {check} }}, {{ id: port, tcp: {{}} }}]\n"
    );
    let report = report(&[("rollcall.yaml", &text)]);
    let is_headline = |line: &&str| line.starts_with("error: ") || line.starts_with("warning: ");
    report.lines().filter(is_headline).map(str::to_owned).collect()
}

#[test]
fn sound_settings_are_accepted() {
    for check in [
        "http: { proxy: 'http://proxy.example:3128', strict: true, cookies: false }",
        "http: { proxy: { url: 'http://[::1]/', resolve: proxy, headers: { A: b } } }",
        "http: { unix_socket: /run/web.sock, headers: { Accept-Encoding: gzip } }",
        "http: { url: 'https://b\u{fc}cher.example/', host: b\u{fc}cher.example }",
        "tcp: {}, warning_latency: 100ms, critical_latency: 1s",
    ] {
        assert_eq!(said("", check), [""; 0], "{check}");
    }
}

#[test]
fn each_mistake_gets_one_message() {
    let long = format!("http: {{ unix_socket: /{} }}", "s".repeat(110));
    for (settings, check, expected) in [
        ("", "http: { proxy: 'socks5://p:1080' }", "error: a proxy is given as http://HOST:PORT"),
        ("", "http: { proxy: 'p:3128' }", "error: a proxy is given as http://HOST:PORT"),
        ("", "http: { proxy: 'http://u:p@p' }", "error: the proxy's URL contains a user name"),
        ("", "http: { proxy: { url: 'http://p', auth: {} } }", "error: `auth` needs exactly one"),
        (
            "egress: { deny: [127.0.0.2] }",
            "http: { proxy: 'http://127.0.0.2' }",
            "error: probes may not connect to `127.0.0.2`",
        ),
        ("", "http: { proxy: 'http://p', unix_socket: /s }", "error: `unix_socket` cannot be"),
        ("", &long, "error: `unix_socket` must be a path of 1 to 107 bytes"),
        ("", "tcp: {}, warning_latency: 0s", "error: `warning_latency` must be"),
        ("", "tcp: {}, critical_latency: 2s", "warning: `critical_latency` has no effect"),
        (
            "check_defaults: { critical_latency: 100ms }",
            "tcp: {}, warning_latency: 100ms",
            "error: `warning_latency` must be below `critical_latency`",
        ),
        ("consul_check_tls: { ca_file: /nowhere }", "tcp: {}", "error: cannot read the PEM file"),
    ] {
        let said = said(settings, check);
        // The last line is the summary.
        assert!(matches!(&said[..], [only, _] if only.starts_with(expected)), "{check}: {said:?}");
    }
}
