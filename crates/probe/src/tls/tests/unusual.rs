//! Servers that curl and Go reach, though they are unusual or old: OpenSSL's `s_server`.

use std::{
    io::{BufRead as _, BufReader},
    net::SocketAddr,
    process::{Child, Command, Stdio},
    sync::Mutex,
};

use tokio::io::AsyncReadExt as _;

use super::*;
use crate::{Network, Prober as _, testing::PATIENCE};

const CBC: &str = "-tls1_2 -cipher ECDHE-RSA-AES128-SHA:ECDHE-ECDSA-AES128-SHA:@SECLEVEL=0";
const LAX: &str = "-cipher DEFAULT:@SECLEVEL=0";
const P256: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";

/// A folder with certificates, each in `NAME.crt` with its key in `NAME.key`; `ca` is an authority.
struct Keys(tempfile::TempDir);

impl Keys {
    fn new() -> Self {
        let keys = Self(tempfile::tempdir().unwrap());
        keys.run(&format!(
            "req -x509 -nodes {P256} -days 400 -subj /CN=ca -keyout ca.key -out ca.crt"
        ));
        keys
    }

    fn openssl(&self, arguments: &str) -> Command {
        let mut command = Command::new("openssl");
        command.args(arguments.split_whitespace()).current_dir(self.0.path());
        command
    }

    fn run(&self, arguments: &str) {
        let output = self.openssl(arguments).output().expect("openssl is installed");
        assert!(output.status.success(), "{arguments}: {output:?}");
    }

    /// Has `ca` issue a certificate for 127.0.0.1.
    fn issue(&self, name: &str, options: &str) {
        self.run(&format!(
            "req -x509 -config /dev/null -nodes -days 400 -subj /CN={name} -CA ca.crt -CAkey ca.key \
             -addext subjectAltName=IP:127.0.0.1 -keyout {name}.key -out {name}.crt {options}"
        ));
    }

    fn issue_version_1(&self, name: &str) {
        self.run(&format!("req -new -nodes {P256} -subj /CN={name} -keyout {name}.key -out csr"));
        let sign = format!("-in csr -CA ca.crt -CAkey ca.key -days 400 -out {name}.crt");
        // OpenSSL 3.2 and later make version 1 only on request.
        let on_request = format!("req -x509v1 -config /dev/null {sign}");
        if !self.openssl(&on_request).output().unwrap().status.success() {
            self.run(&format!("x509 -req {sign}"));
        }
    }

    fn trust(&self) -> Value {
        json!({ "ca_file": self.0.path().join("ca.crt") })
    }

    fn trust_as(&self, name: &str) -> Value {
        let mut tls = self.trust();
        tls["cert_file"] = json!(self.0.path().join(format!("{name}.crt")));
        tls["key_file"] = json!(self.0.path().join(format!("{name}.key")));
        tls
    }

    fn serve(&self, name: &str, options: &str) -> OpenSsl {
        let arguments =
            format!("s_server -accept 127.0.0.1:0 -www -cert {name}.crt -key {name}.key {options}");
        let mut command = self.openssl(&arguments);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
        let address = lines.find_map(|line| line.unwrap().strip_prefix("ACCEPT ")?.parse().ok());
        OpenSsl { child, address: address.unwrap_or_else(|| panic!("{arguments}")) }
    }
}

struct OpenSsl {
    child: Child,
    address: SocketAddr,
}

impl Drop for OpenSsl {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

fn skip() -> Value {
    json!({ "insecure_skip_verify": true })
}

fn page(tls: &Value, address: SocketAddr) -> Target {
    let json = json!({ "tls": tls, "body_contains": "</HTML>" });
    target(&AnySpec::Http(testing::spec(json)), testing::endpoint(address))
}

async fn examine(json: Value, server: &OpenSsl) -> Observation {
    ask(&target(&AnySpec::Certificate(testing::spec(json)), testing::endpoint(server.address)))
        .await
}

#[track_caller]
fn is(observation: &Observation, expected: &str, detail: &str) {
    check(observation, expected, observation.certificate_expiry(), detail);
}

/// Probes with and without a task.
async fn fetch(tls: &Value, server: &OpenSsl, expected: &str, detail: &str) -> Observation {
    is(&Network::default().probe(&page(tls, server.address), PATIENCE).await, expected, detail);
    let observation = ask(&page(tls, server.address)).await;
    is(&observation, expected, detail);
    observation
}

#[tokio::test]
async fn p521_and_sha512_are_verified() {
    if !rollcall_testing::is_installed(&["openssl"]) {
        return;
    }
    let keys = Keys::new();
    keys.issue("own", "-newkey ec -pkeyopt ec_paramgen_curve:P-521 -sha512");
    for options in ["-tls1_3", "-tls1_2", "-tls1_3 -groups P-521", "-tls1_2 -groups P-521"] {
        fetch(&keys.trust(), &keys.serve("own", options), "success 200", "").await;
    }
}

#[tokio::test]
async fn without_verification_any_certificate_will_do() {
    if !rollcall_testing::is_installed(&["openssl"]) {
        return;
    }
    let keys = Keys::new();
    keys.issue_version_1("v1");
    keys.issue("critical", &format!("{P256} -addext 1.2.3.4=critical,DER:05:00"));
    keys.issue("short", "-newkey rsa:1024");
    keys.issue("sha1", &format!("{P256} -sha1"));
    for (name, verified, why) in [
        ("v1", "failure tls_other", "X.509 version 1"),
        ("critical", "failure tls_other", "unsupported critical extension"),
        ("short", "failure tls_untrusted", "RSA key below 2048 bits"),
        ("sha1", "failure tls_other", "SHA-1"),
    ] {
        for options in [&format!("-tls1_3 {LAX}"), &format!("-tls1_2 {LAX}"), CBC] {
            let server = keys.serve(name, options);
            fetch(&keys.trust(), &server, verified, why).await;
            if (name, options) == ("critical", CBC) {
                fetch(&skip(), &server, "failure tls_other", "critical").await;
            } else {
                assert!(fetch(&skip(), &server, "success 200", "").await.certificate.is_some());
            }
        }
    }
    let server = keys.serve("critical", "");
    is(&examine(json!({ "trust": false }), &server).await, "success", "");
    let other = json!({ "trust": false, "tls": { "server_name": "shop.example" } });
    is(&examine(other, &server).await, "failure tls_name", "");
}

#[tokio::test]
async fn a_server_with_cbc_only_is_verified_like_any_other() {
    if !rollcall_testing::is_installed(&["openssl"]) {
        return;
    }
    let keys = Keys::new();
    keys.issue("own", "-newkey rsa:2048");
    for options in [
        CBC,
        "-tls1_2 -cipher ECDHE-RSA-AES256-SHA384",
        &format!("{CBC} -cert_chain ca.crt -verify 1"),
    ] {
        let server = keys.serve("own", options);
        let found = fetch(&keys.trust(), &server, "success 200", "").await;
        assert_eq!(&*found.certificate.unwrap().subject, "CN=own");
        fetch(&skip(), &server, "success 200", "").await;
        let found = fetch(&json!({}), &server, "failure tls_untrusted", "issuer is unknown").await;
        assert!(found.certificate.is_some());
        let mut other = keys.trust();
        other["server_name"] = json!("shop.example");
        fetch(&other, &server, "failure tls_name", "shop.example").await;
    }
    let sha1 = keys.serve("own", &format!("{CBC} -sigalgs RSA+SHA1"));
    fetch(&keys.trust(), &sha1, "failure tls_other", "accepts none").await;
    fetch(&skip(), &sha1, "success 200", "").await;
}

#[tokio::test]
async fn what_is_too_old_is_named() {
    if !rollcall_testing::is_installed(&["openssl"]) {
        return;
    }
    let keys = Keys::new();
    keys.issue("own", "-newkey rsa:2048");
    let server = keys.serve("own", &format!("-tls1_1 {LAX}"));
    fetch(&skip(), &server, "failure tls_other", "only TLS 1.1 or older").await;
    let server = keys.serve("own", "-tls1_2 -cipher AES128-SHA");
    fetch(&skip(), &server, "failure tls_other", "key exchange by RSA").await;
}

#[tokio::test]
async fn a_certificate_check_passes_where_ours_is_demanded() {
    if !rollcall_testing::is_installed(&["openssl"]) {
        return;
    }
    let keys = Keys::new();
    keys.issue("own", P256);
    keys.issue_version_1("client");
    for options in ["-tls1_3", "-tls1_2", CBC] {
        let server = keys.serve("own", &format!("{options} -Verify 1 -CAfile ca.crt"));
        is(&examine(json!({ "tls": keys.trust() }), &server).await, "success", "");
        is(&examine(json!({}), &server).await, "failure tls_untrusted", "");
        let soon = json!({ "tls": keys.trust(), "warning_before": "500d" });
        is(&examine(soon, &server).await, "warning tls_expired", "");
        fetch(&keys.trust(), &server, "failure tls_other", "demands a client certificate").await;
        fetch(&keys.trust_as("client"), &server, "success 200", "").await;
    }
}

/// What a relay does with the next connections.
#[derive(Clone, Copy)]
enum Relay {
    To(SocketAddr),
    /// Closes one, as Windows does if it has none of the ciphers.
    CloseThen(SocketAddr),
    /// Changes the last byte of the server's signature.
    Forge(SocketAddr),
}

async fn relay(plan: &Arc<Mutex<Relay>>) -> Server {
    let plan = Arc::clone(plan);
    Server::start(move |mut stream| {
        let now = *plan.lock().unwrap();
        if let Relay::CloseThen(address) = now {
            *plan.lock().unwrap() = Relay::To(address);
        }
        async move {
            let (Relay::To(address) | Relay::Forge(address)) = now else { return };
            let mut server = TcpStream::connect(address).await.unwrap();
            if let Relay::Forge(_) = now {
                return forge(&mut stream, &mut server).await;
            }
            drop(tokio::io::copy_bidirectional(&mut stream, &mut server).await);
        }
    })
    .await
}

#[tokio::test]
async fn only_the_first_probe_of_a_server_with_cbc_takes_two_connections() {
    if !rollcall_testing::is_installed(&["openssl"]) {
        return;
    }
    let keys = Keys::new();
    keys.issue("own", P256);
    let (old, new) = (keys.serve("own", CBC), keys.serve("own", "-tls1_3"));
    let plan = Arc::new(Mutex::new(Relay::CloseThen(old.address)));
    let relay = relay(&plan).await;
    let target = page(&keys.trust(), relay.address);
    for (next, expected, connections) in [
        (None, "success 200", 2),
        (None, "success 200", 1),
        (None, "success 200", 1),
        // The server is upgraded.
        (Some(Relay::To(new.address)), "success 200", 2),
        (None, "success 200", 1),
        // A second connection does not hide that a server with our ciphers has dropped the first.
        (Some(Relay::CloseThen(new.address)), "failure connection_reset", 1),
        (Some(Relay::CloseThen(new.address)), "failure connection_reset", 2),
        (None, "success 200", 1),
    ] {
        if let Some(next) = next {
            *plan.lock().unwrap() = next;
        }
        let before = relay.connections();
        is(&ask(&target).await, expected, "");
        assert_eq!(relay.connections() - before, connections);
    }
}

#[tokio::test]
async fn a_server_that_lacks_the_key_of_its_certificate_is_refused() {
    if !rollcall_testing::is_installed(&["openssl"]) {
        return;
    }
    let keys = Keys::new();
    keys.issue("own", P256);
    keys.issue_version_1("v1");
    for (name, tls) in [("own", keys.trust()), ("own", skip()), ("v1", skip())] {
        for (options, expected) in
            [("-tls1_2", "failure tls_untrusted"), (CBC, "failure tls_other")]
        {
            let server = keys.serve(name, &format!("{options} -Verify 1"));
            let relay = relay(&Arc::new(Mutex::new(Relay::Forge(server.address)))).await;
            let check = AnySpec::Certificate(testing::spec(json!({ "tls": tls })));
            is(&ask(&target(&check, relay.endpoint())).await, expected, "signature");
        }
    }
}

async fn record(stream: &mut TcpStream) -> Vec<u8> {
    let mut record = vec![0; 5];
    stream.read_exact(&mut record).await.unwrap();
    record.resize(5 + usize::from(u16::from_be_bytes([record[3], record[4]])), 0);
    stream.read_exact(&mut record[5..]).await.unwrap();
    record
}

/// Relays the first flights. OpenSSL sends each message in a record of its own.
async fn forge(client: &mut TcpStream, server: &mut TcpStream) {
    const KEY_EXCHANGE: u8 = 12;
    const DONE: u8 = 14;
    server.write_all(&record(client).await).await.unwrap();
    loop {
        let mut record = record(server).await;
        if record[5] == KEY_EXCHANGE {
            *record.last_mut().unwrap() ^= 1;
        }
        client.write_all(&record).await.unwrap();
        if record[0] != 22 || record[5] == DONE {
            // A client that accepts the signature hears that its certificate is missing.
            drop(client.read(&mut [0]).await);
            return say_and_close(client, &[21, 3, 3, 0, 2, 2, 40]).await;
        }
    }
}

#[tokio::test]
async fn a_redirect_from_a_modern_server_reaches_one_with_cbc_only() {
    if !rollcall_testing::is_installed(&["openssl"]) {
        return;
    }
    let keys = Keys::new();
    keys.issue("own", P256);
    let old = keys.serve("own", CBC);
    let away = format!("HTTP/1.1 302 Found\r\nLocation: https://{}/\r\n\r\n", old.address);
    let modern = Authority::new("ca").serve_saying(&away, |_| ()).await;
    let json = json!({ "tls": { "insecure_skip_verify": true }, "follow_redirects": 1 });
    let target = target(&AnySpec::Http(testing::spec(json)), testing::endpoint(modern.address));
    assert_eq!(verdict(&ask(&target).await), "success 200");
}
