//! What both programs probe: nginx, Redis, a gRPC server and a DNS server, also behind TLS.

use std::{
    fs,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    process::Command,
    sync::Arc,
    thread,
};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use serde_json::json;

use crate::{
    http::accepts,
    rig::{free_ports, own_python},
    support::{daemon::Daemon, process::Process},
    targets::health_program,
};

/// The servers, running.
pub(super) struct Servers {
    /// Their ports on loopback, by the names that the cases use.
    pub(super) ports: Vec<(&'static str, u16)>,
    _processes: [Process; 3],
    _dns: Daemon,
    _silent: TcpListener,
}

impl Servers {
    pub(super) fn start(folder: &Path) -> Self {
        write_certificates(folder);
        let [web, good, expired, own, mutual, cbc, redis, grpc, closed] = free_ports();
        let mut ports = vec![
            ("WEB", web),
            ("GOOD", good),
            ("EXPIRED", expired),
            ("SELF_SIGNED", own),
            ("MUTUAL", mutual),
            ("CBC", cbc),
            ("REDIS", redis),
            ("GRPC", grpc),
            ("CLOSED", closed),
        ];
        fs::write(folder.join("nginx.conf"), fill(include_str!("nginx.conf"), &ports)).unwrap();
        fs::write(folder.join("large.txt"), "x".repeat(300_000) + " all is well").unwrap();
        let start = |name, command: &mut Command, port| {
            let mut process = Process::start(folder, name, command);
            process.wait_ready(|| accepts(port));
            process
        };
        let (mut nginx, mut server) =
            (Command::new("/usr/sbin/nginx"), Command::new("redis-server"));
        let processes = [
            start(
                "nginx",
                nginx.arg("-p").arg(folder).args(["-e", "stderr", "-c", "nginx.conf"]),
                cbc,
            ),
            start(
                "redis",
                server.args(["--bind", "127.0.0.1", "--port", &redis.to_string()]),
                redis,
            ),
            start(
                "grpc",
                Command::new(own_python()).args([health_program(), "serve", &grpc.to_string()]),
                grpc,
            ),
        ];
        let daemon = Daemon::start(folder, None);
        for id in ["1", "2"] {
            daemon.register(
                &json!({"Name": "web", "ID": id, "Address": format!("127.0.0.{id}"), "Port": 80}),
            );
        }
        let dns = daemon.dns.unwrap();
        let tls = tls_config(folder);
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        ports.extend([
            ("DNS", dns.port()),
            ("DOT", serve(move |client| dns_over_tls(client, &tls, dns))),
            ("STARTTLS", serve(move |client| starttls(client, good))),
            ("RECORDS", super::records::serve()),
            ("SILENT", silent.local_addr().unwrap().port()),
        ]);
        Self { ports, _processes: processes, _dns: daemon, _silent: silent }
    }
}

/// Replaces each `:NAME` by a port.
pub(super) fn fill(text: &str, ports: &[(&str, u16)]) -> String {
    let one = |text: String, (name, port): &(&str, u16)| {
        text.replace(&format!(":{name}"), &format!(":{port}"))
    };
    ports.iter().fold(text.to_owned(), one)
}

/// Serves one client after the other, until the tests end.
fn serve(talk: impl Fn(TcpStream) -> io::Result<()> + Send + 'static) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || listener.incoming().flatten().for_each(|client| drop(talk(client))));
    port
}

/// Greets, waits for a line, and then connects the client to a server with TLS.
fn starttls(mut client: TcpStream, port: u16) -> io::Result<()> {
    client.write_all(b"220 ready\r\n")?;
    BufReader::new(&client).read_line(&mut String::new())?;
    client.write_all(b"220 go ahead\r\n")?;
    let mut server = TcpStream::connect(("127.0.0.1", port))?;
    let (mut from, mut to) = (client.try_clone()?, server.try_clone()?);
    thread::spawn(move || io::copy(&mut from, &mut to));
    io::copy(&mut server, &mut client).map(drop)
}

/// Passes one query on to a DNS server.
fn dns_over_tls(
    client: TcpStream,
    tls: &Arc<rustls::ServerConfig>,
    dns: SocketAddr,
) -> io::Result<()> {
    fn pass(from: &mut impl io::Read, to: &mut impl io::Write) -> io::Result<()> {
        let mut length = [0; 2];
        from.read_exact(&mut length)?;
        let mut message = length.to_vec();
        from.take(u16::from_be_bytes(length).into()).read_to_end(&mut message)?;
        to.write_all(&message)?;
        to.flush()
    }
    let connection = rustls::ServerConnection::new(Arc::clone(tls)).unwrap();
    let (mut client, mut server) =
        (rustls::StreamOwned::new(connection, client), TcpStream::connect(dns)?);
    pass(&mut client, &mut server)?;
    pass(&mut server, &mut client)
}

fn tls_config(folder: &Path) -> Arc<rustls::ServerConfig> {
    let chain = CertificateDer::pem_file_iter(folder.join("good.pem")).unwrap().flatten().collect();
    let key = PrivateKeyDer::from_pem_file(folder.join("good.key")).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider);
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    Arc::new(config.with_single_cert(chain, key).unwrap())
}

/// The root expires first and the intermediate next, so that each of the expiry metrics has another
/// value.
fn write_certificates(folder: &Path) {
    let params = |name: &str, year| {
        let names = ["localhost", "shop.example", "127.0.0.1"].map(ToOwned::to_owned);
        let mut params = CertificateParams::new(names).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.distinguished_name.push(DnType::CountryName, "DE");
        params
            .distinguished_name
            .push(DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]), "a@b");
        params.distinguished_name.push(DnType::OrganizationName, "Shop, \"Ltd\"");
        params.distinguished_name.push(DnType::LocalityName, "K\u{f6}ln");
        params.not_after = date_time_ymd(year, 1, 1);
        params
    };
    let authority = |name, year| {
        let mut params = params(name, year);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    };
    let key = || KeyPair::generate().unwrap();
    let root = CertifiedIssuer::self_signed(authority("root", 2097), key()).unwrap();
    let middle = CertifiedIssuer::signed_by(authority("middle", 2098), key(), &root).unwrap();
    fs::write(folder.join("root.pem"), root.pem()).unwrap();
    for (name, year) in [("good", 2099), ("expired", 2020), ("self-signed", 2099)] {
        let (params, key) = (params(name, year), key());
        let chain = match name {
            "self-signed" => params.self_signed(&key).unwrap().pem(),
            _ => params.signed_by(&key, &middle).unwrap().pem() + &middle.pem(),
        };
        let alone = chain.split_inclusive("END CERTIFICATE-----\n").next().unwrap();
        fs::write(folder.join(format!("{name}-alone.pem")), alone).unwrap();
        fs::write(folder.join(format!("{name}.pem")), chain).unwrap();
        fs::write(folder.join(format!("{name}.key")), key.serialize_pem()).unwrap();
    }
}
