//! What requests that wait can take from a running daemon, and when they give it back.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    thread,
};

use serde_json::json;

use crate::support::{
    daemon::{Daemon, temporary_folder},
    http::{Client, Request},
    wait::{TIMEOUT, wait_for},
};

/// Requests that have been sent and not answered.
struct Waiting(Vec<BufReader<TcpStream>>);

impl Waiting {
    fn on(daemon: &Daemon, request: Request<'_>, count: usize) -> Self {
        let send = |_| Client::connect(daemon.http, TIMEOUT).unwrap().stream(request).unwrap();
        Self((0..count).map(send).collect())
    }

    /// Waits until so many have been answered with this status, and forgets them.
    #[track_caller]
    fn lose(&mut self, count: usize, status: u16) {
        let left = self.0.len() - count;
        wait_for(&format!("{count} requests get {status}"), || {
            self.0.retain_mut(|stream| {
                stream.get_ref().set_nonblocking(true).unwrap();
                let Ok(head) = stream.fill_buf() else { return true };
                let head = String::from_utf8_lossy(head);
                assert!(head.contains(&format!(" {status} ")), "{head}");
                false
            });
            self.0.len() <= left
        });
    }
}

/// The token of an identity.
fn token(name: &str) -> String {
    format!("{name}-token-0123456789")
}

/// Writes a configuration with these administrators, and a check of a target that never answers.
fn configure(folder: &Path, names: &[&str], silent: SocketAddr) {
    let entry = |name: &&str| {
        fs::write(folder.join(name), token(name)).unwrap();
        json!({"name": name, "role": "admin", "token_file": name})
    };
    let check = json!({"http": format!("http://{silent}/"), "interval": "2h", "timeout": "1h"});
    let settings = json!({
        "auth": {"tokens": names.iter().map(entry).collect::<Vec<_>>()},
        "limits": {"max_waiters": 8, "max_waiters_per_client": 8},
        "services": [{"name": "web", "instances": [{"id": "w", "address": "127.0.0.1"}], "checks": [check]}],
    });
    fs::write(folder.join("rollcall.yml"), settings.to_string()).unwrap();
}

#[test]
fn an_identity_gets_three_quarters_of_the_places_and_keeps_none_without_its_client_or_token() {
    let (folder, silent) = (temporary_folder().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let allow = |names: &[&str]| configure(folder.path(), names, silent.local_addr().unwrap());
    allow(&["ops"]);
    let daemon = Daemon::start(folder.path(), Some(Path::new("rollcall.yml")));
    let (ops, greedy) = (token("ops"), token("greedy"));
    let reload = |names: &[&str]| {
        allow(names);
        assert_eq!(daemon.request("PUT", &format!("/-/reload?token={ops}")).status, 200);
    };
    let gate = json!({"name": "web", "metadata": {"canary": "a", "baseline": "b", "for": "1d"}});
    let gate = gate.to_string();
    let index = daemon.index(&format!("/v1/kv/none?token={ops}"));
    let query = format!("/v1/kv/none?index={index}");
    for (request, share) in [
        (Request::new("POST", "/v1/rollcall/gate").body(&gate), 48),
        (Request::new("PUT", "/v1/rollcall/probe/w"), 3),
        (Request::get(&query), 6),
    ] {
        reload(&["ops", "greedy"]);
        let mut held = Waiting::on(&daemon, request.token(Some(&greedy)), share + 1);
        held.lose(1, 429);
        // Another identity still gets three quarters of the rest.
        let rest = (share / 3 * 3).div_ceil(4);
        let mut others = Waiting::on(&daemon, request.token(Some(&ops)), rest + 1);
        others.lose(1, 429);
        reload(&["ops"]);
        held.lose(share, 403);
        assert_eq!(others.0.len(), rest);
    }

    let by_ops = Request::new("POST", "/v1/rollcall/gate").body(&gate).token(Some(&ops));
    let short = format!("/v1/rollcall/gate?service=web&canary=a&baseline=b&for=10ms&token={ops}");
    let mut held = Waiting::on(&daemon, by_ops, 49);
    wait_for("all its places are taken", || {
        held.0.append(&mut Waiting::on(&daemon, by_ops, 1).0);
        daemon.get(&short).text().contains("too many gates: this identity has 48 of 64")
    });
    drop(held);
    wait_for("the gates end with their clients", || daemon.get(&short).status == 200);
}

/// Sends so many KiB as the path says, and ends the body unless they are more than 10 MiB.
fn body_server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let serve = |mut stream: TcpStream| {
        let head = BufReader::new(&stream).lines().map_while(Result::ok);
        let head: Vec<_> = head.take_while(|line| !line.is_empty()).collect();
        let size: usize = head.first()?.split([' ', '/']).nth(2)?.parse().ok()?;
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").ok()?;
        stream.write_all(&vec![b'x'; size << 10]).ok()?;
        (size > 10 << 10).then(|| stream.read(&mut [0]).ok())?
    };
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            thread::spawn(move || serve(stream));
        }
    });
    address
}

#[test]
fn large_bodies_of_probes_share_a_budget_and_a_refusal_blames_no_target() {
    let (folder, target) = (temporary_folder().unwrap(), body_server());
    let module = "{ prober: http, http: { fail_if_body_not_matches_regexp: [x] } }";
    fs::write(folder.path().join("modules.yml"), format!("modules: {{ m: {module} }}")).unwrap();
    let settings = "blackbox: { modules_file: modules.yml, listeners: [http] }";
    fs::write(folder.path().join("rollcall.yml"), settings).unwrap();
    let daemon = Daemon::start(folder.path(), Some(Path::new("rollcall.yml")));
    let path = |kib: usize| format!("/probe?module=m&target={target}/{kib}");
    let succeeds = |kib| daemon.get(&path(kib)).text().contains("\nprobe_success 1\n");

    // Eight of them fit, and leave less than 1 MiB.
    let mut large = Waiting::on(&daemon, Request::get(&path(16 << 10)), 9);
    large.lose(1, 429);
    wait_for("the budget is spent", || {
        large.0.append(&mut Waiting::on(&daemon, Request::get(&path(16 << 10)), 1).0);
        let response = daemon.get(&path(1024));
        response.status == 429 && response.text().contains("too many large bodies")
    });
    assert!(succeeds(64));
    drop(large);
    wait_for("the probes end with their clients", || succeeds(1024));
}
