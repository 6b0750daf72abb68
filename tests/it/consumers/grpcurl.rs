//! grpcurl needs no proto file.

use std::process::Command;

use serde_json::json;

use crate::support::daemon::Daemon;

const GRPCURL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/conda/grpcurl/bin/grpcurl");

#[test]
fn it_lists_and_calls_the_health_service() {
    if !rollcall_testing::is_installed(&[GRPCURL]) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let daemon = Daemon::start(folder.path(), None);
    daemon.register(&json!({ "Name": "job", "Check": { "TTL": "1h", "Status": "passing" } }));
    daemon.request("PUT", "/v1/agent/check/fail/service:job");
    let grpcurl = |flags: &[&str], verb: &str| {
        let mut command = Command::new(GRPCURL);
        command.env_clear().arg("-plaintext").args(flags).args([&daemon.grpc.to_string(), verb]);
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    assert_eq!(
        grpcurl(&[], "list"),
        "grpc.health.v1.Health\ngrpc.reflection.v1.ServerReflection\nrollcall.v1.Registry\n"
    );
    assert!(grpcurl(&[], "describe").contains("rpc Watch"));
    assert!(grpcurl(&[], "describe").contains("rpc Heartbeat"));
    let check = "grpc.health.v1.Health/Check";
    assert!(grpcurl(&[], check).contains(r#""SERVING""#));
    assert!(grpcurl(&["-d", r#"{"service":"job"}"#], check).contains("NOT_SERVING"));
}
