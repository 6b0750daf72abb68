//! What other programs need of the daemon: Nomad, systemd, HAProxy and grpcurl.

use std::os::{
    linux::net::SocketAddrExt as _,
    unix::net::{SocketAddr, UnixDatagram},
};

use rustix::process::Signal;
use serde_json::json;

use crate::support::{
    daemon::{Daemon, Launcher, program},
    wait::TIMEOUT,
};

mod grpcurl;
mod haproxy;

#[test]
fn the_agent_tells_where_it_listens() {
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    let (own, dns) = (&daemon.json("/v1/agent/self")["DebugConfig"], daemon.dns.unwrap());
    assert_eq!(own["DNSPort"], dns.port());
    assert_eq!(own["DNSAddrs"], json!([format!("tcp://{dns}"), format!("udp://{dns}")]));
    assert_eq!(own["GRPCPort"], daemon.grpc.port());
    assert_eq!(own["ConnectEnabled"], false);
    assert_eq!(own["GRPCTLSPort"], -1);

    let signed = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let pem = folder.path().join("own.pem");
    std::fs::write(&pem, signed.cert.pem() + &signed.signing_key.serialize_pem()).unwrap();
    let tls = json!({ "cert_file": pem, "key_file": pem, "listeners": ["grpc"] });
    let daemon = Daemon::temporary(&format!("tls: {tls}")).unwrap();
    let own = &daemon.json("/v1/agent/self")["DebugConfig"];
    assert_eq!((&own["GRPCPort"], &own["GRPCTLSPort"]), (&json!(-1), &json!(daemon.grpc.port())));
    assert_eq!((&own["DNSPort"], &own["DNSAddrs"]), (&json!(-1), &json!([])));
}

#[test]
fn systemd_is_notified_at_a_path_and_at_an_abstract_name() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("notify").to_str().unwrap().to_owned();
    for (name, address) in [
        (path.clone(), SocketAddr::from_pathname(&path)),
        (format!("@{path}"), SocketAddr::from_abstract_name(&path)),
    ] {
        let socket = UnixDatagram::bind_addr(&address.unwrap()).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        let next = || {
            let mut buffer = [0; 100];
            let size = socket.recv(&mut buffer).expect(&name);
            String::from_utf8_lossy(&buffer[..size]).into_owned()
        };
        let mut command = program();
        command.env("NOTIFY_SOCKET", &name);
        let daemon = Daemon::start_by(Launcher::of(command), folder.path(), None);
        assert_eq!(next(), "READY=1\n");
        daemon.process.signal(Signal::TERM);
        assert_eq!(next(), "STOPPING=1\n");
    }
}
