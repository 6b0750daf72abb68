//! TLS on the listeners of a real daemon, the command line as its client, and what may listen beyond
//! loopback.

use std::{
    fs,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    sync::Arc,
};

use rollcall::daemon::config::{self, Overrides};
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use tempfile::TempDir;

use crate::support::{
    daemon::{Daemon, program},
    pki::{Authority, Pair, expiry},
    wait::{TIMEOUT, wait_for},
};

const TOKEN: &str = "a-token-for-the-tests-of-tls";

/// A daemon with mutual TLS, whose certificate and that of its client are from one authority.
struct Secured {
    daemon: Daemon,
    authority: Authority,
    client: Pair,
    folder: TempDir,
}

impl Secured {
    /// With further keys of `tls`, and further settings.
    fn start(tls: &str, settings: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority::new(folder.path(), "ca");
        authority.issue("server", 2100);
        let files = "cert_file: server.pem, key_file: server.key, client_ca_file: clients.pem";
        let text =
            format!("listen: {{ metrics: '127.0.0.1:0' }}\ntls: {{ {files}, {tls} }}\n{settings}");
        let at = |name: &str| folder.path().join(name);
        fs::write(at("clients.pem"), authority.pem()).unwrap();
        fs::write(at("token"), TOKEN).unwrap();
        fs::write(at("rollcall.yml"), text).unwrap();
        let daemon = Daemon::start(folder.path(), Some(&at("rollcall.yml")));
        Self { daemon, client: authority.issue("client", 2100), authority, folder }
    }

    fn at(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn listener(&self, name: &str) -> SocketAddr {
        let log = self.daemon.process.log();
        let listening = log.lines().find(|line| line.contains("Listening")).unwrap();
        let listening: serde_json::Value = serde_json::from_str(listening).unwrap();
        listening[name].as_str().unwrap().parse().unwrap()
    }

    /// Runs a command with these variables. Returns its output, or else its error.
    fn run(&self, arguments: &[&str], variables: &[(&str, &str)]) -> Result<String, String> {
        let mut command = program();
        command.env_clear().current_dir(self.folder.path()).args(arguments);
        command.env("CONSUL_HTTP_ADDR", format!("https://{}", self.daemon.http));
        let output = command.envs(variables.iter().copied()).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }
}

/// A persistent connection over TLS.
struct Connection(BufReader<StreamOwned<ClientConnection, TcpStream>>);

impl Connection {
    fn new(address: SocketAddr, trusted: &Authority, own: Option<&Pair>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(&trusted.file).unwrap()).unwrap();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider);
        let builder = builder.with_safe_default_protocol_versions().unwrap();
        let builder = builder.with_root_certificates(roots);
        let config = match own {
            Some(Pair { cert, key }) => {
                let chain = vec![CertificateDer::from_pem_file(cert).unwrap()];
                let key = PrivateKeyDer::from_pem_file(key).unwrap();
                builder.with_client_auth_cert(chain, key).unwrap()
            }
            None => builder.with_no_client_auth(),
        };
        let tls = ClientConnection::new(Arc::new(config), address.ip().into()).unwrap();
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self(BufReader::new(StreamOwned::new(tls, stream)))
    }

    /// The status of a request without a body.
    fn status(&mut self, path: &str) -> io::Result<u16> {
        write!(self.0.get_mut(), "HEAD {path} HTTP/1.1\r\nhost: localhost\r\n\r\n")?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if self.0.read_line(&mut head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(head[9..12].parse().unwrap())
    }

    fn metric(mut self, series: &str) -> i64 {
        write!(self.0.get_mut(), "GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        let text = io::read_to_string(self.0).unwrap();
        let value = text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        value.unwrap_or_else(|| panic!("no {series} in {text}")).parse().unwrap()
    }
}

const TRUST: (&str, &str) = ("CONSUL_CACERT", "ca.pem");
const CERT: (&str, &str) = ("CONSUL_CLIENT_CERT", "client.pem");
const KEY: (&str, &str) = ("CONSUL_CLIENT_KEY", "client.key");

#[test]
fn the_command_line_speaks_mutual_tls_with_a_token() {
    let auth = "auth: { tokens: [{ name: ops, token_file: token, role: admin }] }";
    let secured = Secured::start("", auth);
    let all = [TRUST, CERT, KEY, ("CONSUL_HTTP_TOKEN", TOKEN)];
    secured.run(&["kv", "put", "colour", "green"], &all).unwrap();
    let options = "kv get colour --ca-file ca.pem --client-cert client.pem --client-key client.key \
                   --token-file token";
    let options: Vec<_> = options.split(' ').collect();
    assert_eq!(secured.run(&options, &[]).unwrap().trim(), "green");
    let error = secured.run(&["kv", "get", "colour"], &all[..3]).unwrap_err();
    assert!(error.contains("403"), "{error}");
}

#[test]
fn the_command_line_says_why_it_gets_no_connection() {
    let secured = Secured::start("", "");
    Authority::new(secured.folder.path(), "other").issue("stranger", 2100);
    secured.authority.issue("expired", 2001);
    let stranger = [TRUST, (CERT.0, "stranger.pem"), (KEY.0, "stranger.key")];
    let expired = [TRUST, (CERT.0, "expired.pem"), (KEY.0, "expired.key")];
    let plain = secured.daemon.http.to_string();
    let cases: [(&[_], _); 8] = [
        (&[(TRUST.0, "other.pem"), CERT, KEY], "name its authority with --ca-file"),
        (&[TRUST], "CertificateRequired; set --client-cert"),
        (&stranger, "UnknownCA; does it accept the client certificate?"),
        (&expired, "CertificateExpired; does it accept the client certificate?"),
        (&[TRUST, CERT, KEY, ("CONSUL_TLS_SERVER_NAME", "a.test")], "not valid for name"),
        (&[TRUST, CERT], "needs --client-key or CONSUL_CLIENT_KEY"),
        (&[TRUST, CERT, stranger[2]], "the key does not belong to the certificate"),
        (&[("CONSUL_HTTP_ADDR", &plain)], "this port needs TLS; use https://"),
    ];
    for (variables, reason) in cases {
        let error = secured.run(&["ls"], variables).unwrap_err();
        assert!(error.contains(reason), "{variables:?}: {error}");
    }
    let Secured { daemon, authority, client, .. } = &secured;
    wait_for("the five failed handshakes are counted", || {
        let connection = Connection::new(daemon.http, authority, Some(client));
        connection.metric("rollcall_tls_handshake_failures_total") == 5
    });
}

#[test]
fn certificates_and_authorities_rotate_under_open_connections() {
    let secured = Secured::start("", "");
    let Secured { daemon, authority: old, client, .. } = &secured;
    let expiry_of = |file: &str, trusted: &Authority, own: &Pair| {
        let series = format!("rollcall_tls_cert_expiry_timestamp_seconds{{file=\"{file}\"}}");
        Connection::new(secured.listener("metrics"), trusted, Some(own)).metric(&series)
    };
    let works = |trusted: &Authority, own: &Pair| {
        Connection::new(daemon.http, trusted, Some(own)).status("/v1/catalog/nodes").is_ok()
    };
    let mut open = Connection::new(daemon.http, old, Some(client));
    assert_eq!(open.status("/v1/catalog/nodes").unwrap(), 200);
    assert_eq!(expiry_of("cert_file", old, client), expiry(2100));
    assert_eq!(expiry_of("client_ca_file", old, client), expiry(Authority::UNTIL));
    let lifetime = Connection::new(secured.listener("metrics"), old, Some(client))
        .metric("rollcall_tls_cert_lifetime_seconds{file=\"cert_file\"}");
    // rcgen's certificates are valid from 1975.
    assert_eq!(lifetime, expiry(2100) - expiry(1975));

    let new = Authority::new(secured.folder.path(), "new");
    let (next, newcomer) = (new.issue("next", 2150), new.issue("newcomer", 2150));
    fs::rename(next.cert, secured.at("server.pem")).unwrap();
    wait_for("half a pair is noticed", || daemon.process.log().contains("does not belong"));
    assert!(works(old, client));
    fs::rename(next.key, secured.at("server.key")).unwrap();
    wait_for("the new certificate is presented", || works(&new, client));
    wait_for("its expiry is shown", || expiry_of("cert_file", &new, client) == expiry(2150));

    assert!(!works(&new, &newcomer));
    fs::write(secured.at("clients.pem"), new.pem()).unwrap();
    wait_for("the new authority's clients are accepted", || works(&new, &newcomer));
    assert!(!works(&new, client));
    assert_eq!(open.status("/v1/catalog/nodes").unwrap(), 200);
}

#[test]
fn without_tls_only_the_daemons_own_health_is_answered() {
    let mut secured = Secured::start("", "");
    for address in [secured.daemon.http, secured.listener("metrics")] {
        secured.daemon.http = address;
        let status = |method, path| secured.daemon.request(method, path).status;
        assert_eq!([status("GET", "/-/healthy"), status("GET", "/-/ready")], [200, 200]);
        for (method, path) in
            [("GET", "/metrics"), ("GET", "/v1/catalog/nodes"), ("PUT", "/v1/agent/leave")]
        {
            assert_eq!(status(method, path), 400, "{method} {path}");
        }
    }
    let mut grpc = TcpStream::connect(secured.daemon.grpc).unwrap();
    grpc.set_read_timeout(Some(TIMEOUT)).unwrap();
    grpc.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").unwrap();
    let read = grpc.read(&mut [0; 64]).map_err(|error| error.kind());
    assert!(matches!(read, Ok(0) | Err(io::ErrorKind::ConnectionReset)), "{read:?}");
}

#[test]
fn the_listener_for_jobs_asks_for_no_certificate() {
    let jobs =
        "heartbeat_listen: 127.0.0.1:0\nheartbeats: [{ name: job, ttl: 1h, token_file: token }]";
    let secured = Secured::start("", jobs);
    let path = format!("/heartbeat/job/{TOKEN}");
    let report = |address| Connection::new(address, &secured.authority, None).status(&path).ok();
    assert_eq!(
        [secured.listener("heartbeats"), secured.daemon.http].map(report),
        [Some(200), None]
    );
}

#[test]
fn the_listener_for_the_web_page_has_the_tls_of_the_api_or_of_the_metrics() {
    for listeners in ["listeners: [http]", "listeners: [metrics]"] {
        let secured = Secured::start(listeners, "web_listen: 127.0.0.1:0");
        let page = |own| {
            Connection::new(secured.listener("web"), &secured.authority, own).status("/ui/").ok()
        };
        assert_eq!([page(Some(&secured.client)), page(None)], [Some(200), None], "{listeners}");
    }
}

#[test]
fn the_web_page_takes_no_tokens_from_other_hosts_in_clear() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("rollcall.yml");
    for (settings, is_refused) in [
        ("web_listen: 0.0.0.0:8580", false),
        ("web_listen: 0.0.0.0:8580\nauth: {}", true),
        ("web_listen: 0.0.0.0:8580\nauth: {}\ninsecure: true", false),
        ("web_listen: 127.0.0.1:8580\nauth: {}", false),
    ] {
        fs::write(&file, settings).unwrap();
        let output = program().arg("validate").arg(&file).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let is_named = text.contains("`web_listen` would be open to other hosts, without TLS");
        assert_eq!((!output.status.success(), is_named), (is_refused, is_refused), "{text}");
    }
}

#[test]
fn a_listener_can_do_without_tls() {
    let secured = Secured::start("listeners: [metrics]", "");
    assert_eq!(secured.daemon.get("/v1/catalog/nodes").status, 200);
    let error = secured.run(&["ls"], &[TRUST, CERT, KEY]).unwrap_err();
    assert!(error.contains("no TLS connection"), "{error}");
    let scrape = |own| {
        Connection::new(secured.listener("metrics"), &secured.authority, own)
            .status("/metrics")
            .ok()
    };
    assert_eq!([scrape(Some(&secured.client)), scrape(None)], [Some(200), None]);
}

#[test]
fn an_optional_certificate_is_an_identity_with_limits_of_its_own() {
    let settings = "
auth: { certificates: [{ name: client, role: reader }, { name: batch, role: reader }] }
limits: { identities: { batch: { reads: { per_second: 1, burst: 1 } } } }";
    let secured = Secured::start("require_client_cert: false", settings);
    let batch = secured.authority.issue("batch", 2100);
    let stranger = Authority::new(secured.folder.path(), "other").issue("stranger", 2100);
    let statuses = |own| {
        let mut connection = Connection::new(secured.daemon.http, &secured.authority, own);
        [(); 5].map(|()| connection.status("/v1/rollcall/self").ok())
    };
    assert_eq!(statuses(None)[0], Some(403));
    assert_eq!(statuses(Some(&stranger)), [None; 5]);
    let limited = statuses(Some(&batch));
    assert!(limited[0] == Some(200) && limited.contains(&Some(429)), "{limited:?}");
    assert_eq!(statuses(Some(&secured.client)), [Some(200); 5]);
}

/// The problems of a configuration, in which `DIR` stands for the folder.
fn problems(folder: &Path, text: &str) -> String {
    let (path, shown) = (folder.join("rollcall.yml"), folder.to_str().unwrap());
    fs::write(&path, text.replace("DIR", shown)).unwrap();
    let rejected = config::load(Some(&path), &Overrides::default()).err();
    rejected.map(|rejected| rejected.to_string().replace(shown, "DIR")).unwrap_or_default()
}

#[test]
fn a_listener_beyond_loopback_needs_tls_and_auth_or_insecure() {
    let folder = tempfile::tempdir().unwrap();
    Authority::new(folder.path(), "ca").issue("server", 2100);
    let tls = "tls: { cert_file: DIR/server.pem, key_file: DIR/server.key }\n";
    let only_grpc = &*tls.replace(" }", ", listeners: [grpc] }");
    let auth = "auth: {}\n";
    let cases: [(_, &[_], _); 13] = [
        ("http", &[], Some("TLS or authentication")),
        ("http", &[tls], Some("authentication")),
        ("http", &[auth], Some("TLS")),
        ("http", &[only_grpc, auth], Some("TLS")),
        ("http", &[tls, auth], None),
        ("http", &["insecure: true"], None),
        ("grpc", &[tls], Some("authentication")),
        ("grpc", &[auth], Some("TLS")),
        ("grpc", &[only_grpc, auth], None),
        ("dns", &[tls], Some("access control")),
        ("dns", &[auth], None),
        ("dns", &["insecure: true"], None),
        ("metrics", &[], None),
    ];
    for (key, settings, lacks) in cases {
        let text = format!("listen: {{ {key}: '0.0.0.0:1' }}\n{}", settings.concat());
        let found = problems(folder.path(), &text);
        let error = lacks.map(|lacks| {
            format!("error: `listen.{key}` would be open to other hosts, without {lacks}")
        });
        assert_eq!(found.lines().next(), error.as_deref(), "{text}");
    }
}

#[test]
fn settings_of_tls_that_cannot_work_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::new(folder.path(), "ca");
    let key = fs::read_to_string(authority.issue("a", 2100).key).unwrap();
    authority.issue("b", 2100);
    fs::write(folder.path().join("cut.pem"), &authority.pem()[..100]).unwrap();
    let pair = "cert_file: DIR/a.pem, key_file: DIR/a.key";
    for (tls, error) in [
        ("cert_file: DIR/a.pem", "key_file"),
        ("cert_file: DIR/no.pem, key_file: DIR/a.key", "`tls.cert_file`: cannot use `DIR/no.pem`"),
        ("cert_file: DIR/a.key, key_file: DIR/a.pem", "it contains no PEM certificate"),
        ("cert_file: DIR/cut.pem, key_file: DIR/a.key", "its PEM is incomplete or invalid"),
        ("cert_file: DIR/a.pem, key_file: DIR/a.pem", "no unencrypted PEM private key"),
        ("cert_file: DIR/b.pem, key_file: DIR/a.key", "does not belong to the certificate"),
        (&format!("{pair}, client_ca_file: DIR"), "it is not a regular file"),
        (&format!("{pair}, require_client_cert: true"), "needs `client_ca_file`"),
        (&format!("{pair}, listeners: []"), "`tls.listeners` is empty"),
        (&format!("{pair}, listeners: [dns]"), "`metrics`"),
    ] {
        let found = problems(folder.path(), &format!("tls: {{ {tls} }}"));
        assert!(found.contains(error), "{tls}: {found}");
        assert!(!found.contains(key.lines().nth(1).unwrap()), "{found}");
    }
    assert!(problems(folder.path(), "tls:").contains("cert_file"));
}

#[test]
fn limits_for_an_unknown_identity_cause_a_warning() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "auth: { certificates: [{ name: web, role: reader }] }
limits: { identities: { web: {}, wbe: {} } }";
    fs::write(&file, text).unwrap();
    let warnings = config::load(Some(file.path()), &Overrides::default()).unwrap().warnings;
    let warnings = warnings.to_string();
    assert!(
        warnings.contains("named \"wbe\"") && !warnings.contains("named \"web\""),
        "{warnings}"
    );
}
