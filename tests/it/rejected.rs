//! Addresses that this host's routes or firewall reject. Each test has a network namespace of its own,
//! which no packet can leave.

use std::process::Command;

use serde_json::Value;

/// A URL of every protocol that uses the network.
const URLS: [&str; 15] = [
    "http://HOST/",
    "https://HOST/",
    "tcp://HOST:80",
    "tls://HOST:443",
    "certificate://HOST:443",
    "grpc://HOST:50051",
    "grpcs://HOST:50051",
    "udp://HOST:53",
    "h2://HOST:443",
    "h2c://HOST:80",
    "dns://HOST/shop.example",
    "dns://HOST/shop.example?transport=tcp",
    "etcd://HOST:2379",
    "icmp://HOST",
    "ws://HOST/",
];

const HOSTS: [&str; 2] = ["192.0.2.7", "[2001:db8:2::7]"];

/// Linux may report a firewall's answer only when it repeats the request, seconds later.
const PATIENCE: &str = "60s";

/// Gives the namespace an address of each family.
const ADDRESSES: &str = "PATH=$PATH:/usr/sbin:/sbin
    ip link set lo up
    ip address add 198.51.100.1/32 dev lo
    ip address add 2001:db8:1::1/128 dev lo nodad";

fn isolated(script: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--net", "sh", "-ec", script, "sh"]);
    command
}

/// Probes all URLs of both families after `setup`, and returns `outcome reason` by URL. Returns
/// nothing if a program is missing, or this user may not create a namespace.
fn verdicts(setup: &str, timeout: &str) -> Vec<(String, String)> {
    let programs =
        if setup.contains("nft") { &["unshare", "ip", "nft"][..] } else { &["unshare", "ip"] };
    if !rollcall_testing::is_installed(programs) {
        return Vec::new();
    }
    if !isolated("true").status().is_ok_and(|status| status.success()) {
        rollcall_testing::not_tested("needs a user namespace");
        return Vec::new();
    }
    let script = format!(
        "{ADDRESSES}\n{setup}\nprogram=$1; shift
        for url; do (echo \"$url $(\"$program\" probe --json --timeout {timeout} \"$url\" | tr -d '\\n')\") & done
        wait"
    );
    let urls = HOSTS.iter().flat_map(|host| URLS.map(|url| url.replace("HOST", host)));
    let output = isolated(&script).arg(env!("CARGO_BIN_EXE_rollcall")).args(urls).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(text.lines().count(), HOSTS.len() * URLS.len(), "{text}{error}");
    let verdict = |line: &str| {
        let (url, json) = line.split_once(' ').unwrap();
        let json: Value = serde_json::from_str(json).unwrap_or_else(|_| panic!("{line}\n{error}"));
        (url.to_owned(), format!("{} {}", json["outcome"], json["reason"]).replace('"', ""))
    };
    text.lines().map(verdict).collect()
}

/// Routes to the targets, and a firewall that does this to what is sent there.
fn firewall(action: &str) -> String {
    format!(
        "ip link add name out type veth peer name sink
        ip link set out up
        ip link set sink up
        ip route add 192.0.2.0/24 dev out src 198.51.100.1
        ip route add 2001:db8:2::/64 dev out
        nft 'add table inet t
             add chain inet t out {{ type filter hook output priority 0; }}
             add rule inet t out ip daddr 192.0.2.7 {action}
             add rule inet t out ip6 daddr 2001:db8:2::7 {action}'"
    )
}

fn is_datagram(url: &str) -> bool {
    url.starts_with("udp") || url.starts_with("icmp") || url.ends_with("/shop.example")
}

#[test]
fn a_route_that_rejects_an_address_makes_it_unreachable() {
    for kind in ["blackhole", "prohibit", "unreachable"] {
        let routes =
            format!("ip route add {kind} 192.0.2.0/26; ip route add {kind} 2001:db8:2::/64");
        for (url, verdict) in verdicts(&routes, PATIENCE) {
            assert_eq!(verdict, "failure unreachable", "{kind} {url}");
        }
    }
}

#[test]
fn a_firewall_that_prohibits_an_address_makes_it_unreachable() {
    for (url, verdict) in verdicts(&firewall("reject with icmpx type admin-prohibited"), PATIENCE) {
        assert_eq!(verdict, "failure unreachable", "{url}");
    }
}

/// The rule of kube-proxy. To TCP it looks exactly like a closed port.
#[test]
fn a_firewall_that_refuses_is_a_failure() {
    for (url, verdict) in verdicts(&firewall("reject"), PATIENCE) {
        let reason = if is_datagram(&url) { "unreachable" } else { "connection_refused" };
        assert_eq!(verdict, format!("failure {reason}"), "{url}");
    }
}

#[test]
fn a_firewall_that_drops_is_a_failure() {
    for (url, verdict) in verdicts(&firewall("drop"), "3s") {
        let reason = if is_datagram(&url) { "unreachable" } else { "timeout_connect" };
        assert_eq!(verdict, format!("failure {reason}"), "{url}");
    }
}
