//! Files that change under a running check.

use super::*;

const WELL: &str = "HTTP/1.1 200 OK\r\n\r\nwell";

async fn wait_a_second() {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(1)).await;
    tokio::time::resume();
}

/// The second probe leaves a session that the third could resume.
async fn succeeds_twice(target: &Target) {
    for _ in 0..2 {
        assert_eq!(verdict(&ask(target).await), "success 200");
    }
}

#[tokio::test]
async fn changed_authorities_count_from_the_next_handshake() {
    let authority = Authority::new("ours");
    let server = authority.serve(|_| ()).await;
    let target = https(&authority.trust(&json!({})), server.endpoint());
    succeeds_twice(&target).await;
    for (contents, expected) in [
        (Authority::new("another").issuer.pem(), "failure tls_untrusted"),
        (authority.issuer.pem(), "success 200"),
        ("-----BEGIN CERTIFICATE-----\nMIIB".to_owned(), "success 200"),
    ] {
        std::fs::write(authority.file.path(), contents).unwrap();
        wait_a_second().await;
        assert_eq!(verdict(&ask(&target).await), expected);
    }
}

#[tokio::test]
async fn a_changed_client_certificate_is_presented_once_its_key_is_there() {
    let authority = Authority::new("ours");
    let server = authority.serve_asking(WELL, &authority).await;
    let ((_a, ours), (_b, other)) = (authority.identity(), Authority::new("another").identity());
    let target = https(&authority.trust(&ours), server.endpoint());
    succeeds_twice(&target).await;
    for (file, expected) in [("cert_file", "success 200"), ("key_file", "failure tls_other")] {
        std::fs::copy(other[file].as_str().unwrap(), ours[file].as_str().unwrap()).unwrap();
        wait_a_second().await;
        assert_eq!(verdict(&ask(&target).await), expected, "{file}");
    }
}

#[test]
fn checks_share_what_they_read_but_each_is_refused_if_the_file_is_broken() {
    let authority = Authority::new("ours");
    let prepare = || Client::prepare(&testing::spec(authority.trust(&json!({}))), None);
    let (one, other) = (prepare().unwrap(), prepare().unwrap());
    assert!(Arc::ptr_eq(&one.roots.current(), &other.roots.current()));
    std::fs::write(authority.file.path(), "").unwrap();
    assert!(matches!(prepare(), Err(PrepareError::Empty { .. })));
}
