//! The client against real etcd members.

use std::{fs, time::Duration};

use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use rollcall_probe::tls;

use super::{
    Client, Config, Error, Follow, Update, compare, op, pb, prefix_end,
    testing::{Etcd, client, pki::Authority},
};

const PATIENCE: Duration = Duration::from_secs(60);

fn ops(success: impl IntoIterator<Item = pb::RequestOp>) -> pb::TxnRequest {
    pb::TxnRequest { success: success.into_iter().collect(), ..Default::default() }
}

async fn put(client: &Client, key: &str, value: &str) -> Result<i64, Error> {
    client.txn(ops([op::put(key, value)])).await.map(|response| response.revision())
}

/// The next list or change, as text.
async fn news(follow: &mut Follow) -> String {
    let key = |kv: &pb::KeyValue| String::from_utf8_lossy(&kv.key).into_owned();
    let event = |event: &pb::Event| {
        format!("{}{}", if event.is_delete() { '-' } else { '+' }, key(event.kv.as_ref().unwrap()))
    };
    let news = async {
        loop {
            match follow.next().await {
                Update::Listed(all) => {
                    return format!(
                        "all {}",
                        all.kvs.iter().map(key).collect::<Vec<_>>().join(" ")
                    );
                }
                Update::Changed { events, .. } => {
                    return events.iter().map(event).collect::<Vec<_>>().join(" ");
                }
                Update::CutOff(_) | Update::Resumed => {}
            }
        }
    };
    timeout(PATIENCE, news).await.unwrap()
}

async fn is_cut_off(follow: &mut Follow) -> bool {
    matches!(timeout(PATIENCE, follow.next()).await.unwrap(), Update::CutOff(_))
}

#[test]
fn a_prefix_ends_at_the_next_one() {
    assert_eq!(prefix_end(b"/a/"), b"/a0");
    assert_eq!(prefix_end(b"a\xff\xff"), b"b");
    assert_eq!(prefix_end(b"\xff"), [0]);
    assert_eq!(prefix_end(b""), [0]);
}

#[tokio::test]
async fn transactions_compare_and_limits_are_told() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = Etcd::start(1);
    let client = client(&etcd);
    let revision = put(&client, "/k/a", "1").await.unwrap();
    for (condition, holds) in [
        (compare::mod_revision("/k/a", revision), true),
        (compare::mod_revision("/k/a", 0), false),
        (compare::create_revision("/k/a", revision), true),
        (compare::create_revision("/k/b", 0), true),
        (compare::value("/k/a", "1"), true),
        (compare::value("/k/a", "2"), false),
        (compare::lease("/k/a", 0), true),
        (compare::lease("/k/a", 1), false),
        (compare::unchanged_since("/k/a", revision), true),
        (compare::prefix_unchanged_since("/k/", revision), true),
        (compare::prefix_unchanged_since("/k/", revision - 1), false),
    ] {
        let request = pb::TxnRequest { compare: vec![condition.clone()], ..ops([]) };
        assert_eq!(client.txn(request).await.unwrap().succeeded, holds, "{condition:?}");
    }
    assert_eq!(client.get("/k/a").await.unwrap().0.unwrap().value, b"1");
    client.txn(ops([op::txn(ops([op::delete("/k/a")]))])).await.unwrap();
    assert_eq!(client.get("/k/a").await, Ok((None, revision + 1)));

    for request in [
        ops([op::put("big", vec![0; 1600 << 10])]),
        ops([op::put("big", vec![0; 3 << 20])]),
        ops((0..129).map(|n| op::put(n.to_string(), ""))),
    ] {
        let result = client.txn(request).await;
        assert!(matches!(result, Err(Error::TooLarge(_))), "{result:?}");
    }
    let twice = client.txn(ops([op::put("a", ""), op::put("a", "")])).await;
    assert!(matches!(twice, Err(Error::Refused(_))), "{twice:?}");
}

#[tokio::test]
async fn a_list_has_all_pages_at_one_revision_however_large() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = Etcd::start(1);
    let client = client(&etcd);
    let mut follow = client.follow("/large/");
    assert_eq!(news(&mut follow).await, "all ");
    let key = |n: usize| format!("/k/{n:04}");
    for hundred in 0..25 {
        client.txn(ops((0..100).map(|n| op::put(key(hundred * 100 + n), "")))).await.unwrap();
    }
    let revision = put(&client, "/k0", "beyond the prefix").await.unwrap();
    client.txn(ops([op::delete(key(2499))])).await.unwrap();
    let old = super::list_at(&client.calls, super::Keys::prefix("/k/"), revision).await.unwrap();
    assert!(old.kvs.into_iter().map(|kv| kv.key).eq((0..2500).map(|n| key(n).into_bytes())));

    // Together more than the 4 MiB that gRPC takes by default.
    for n in 0..6 {
        client.txn(ops([op::put(format!("/large/{n}"), vec![0; 1 << 20])])).await.unwrap();
    }
    assert_eq!(news(&mut client.follow("/large/")).await.matches("/large/").count(), 6);
    for n in 0..6 {
        assert_eq!(news(&mut follow).await, format!("+/large/{n}"));
    }
}

#[tokio::test]
async fn a_lease_takes_its_keys_with_it() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let etcd = Etcd::start(1);
    let client = client(&etcd);
    let lease = client.grant(Duration::from_millis(59_500)).await.unwrap();
    assert_eq!(lease.ttl, Duration::from_secs(60));
    client.txn(ops([op::put_leased("a", "", lease.id)])).await.unwrap();
    assert_eq!(client.keep_alive(lease.id).await, Ok(lease.ttl));
    assert!(client.time_to_live(lease.id).await.unwrap().is_some());
    for _ in 0..2 {
        assert_eq!(client.revoke(lease.id).await, Ok(()));
    }
    assert_eq!(client.get("a").await.unwrap().0, None);
    assert_eq!(client.keep_alive(lease.id).await, Err(Error::LeaseNotFound));
    assert_eq!(client.time_to_live(lease.id).await, Ok(None));
    let late = client.txn(ops([op::put_leased("a", "", lease.id)])).await;
    assert_eq!(late, Err(Error::LeaseNotFound));
}

#[tokio::test]
async fn a_watch_resumes_and_lists_again_when_history_is_gone() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let mut etcd = Etcd::start(1);
    let client = client(&etcd);
    put(&client, "/k/a", "").await.unwrap();
    let mut follow = client.follow("/k/");
    assert_eq!(news(&mut follow).await, "all /k/a");
    client.txn(ops([op::put("/k/b", ""), op::delete("/k/a"), op::put("/l", "")])).await.unwrap();
    assert_eq!(news(&mut follow).await, "+/k/b -/k/a");

    etcd.kill(0);
    assert!(is_cut_off(&mut follow).await);
    // The first may still find the old connection.
    put(&client, "/k/never", "").await.unwrap_err();
    assert!(matches!(put(&client, "/k/never", "").await, Err(Error::Unavailable(_))));
    etcd.restart(0);
    etcd.wait_ready();
    etcd.ctl(&["put", "/k/c", ""]);
    etcd.ctl(&["put", "/k/d", ""]);
    assert_eq!([news(&mut follow).await, news(&mut follow).await], ["+/k/c", "+/k/d"]);

    // The only revision that is missed is a deletion, at which etcd compacts.
    etcd.restart(0);
    etcd.wait_ready();
    etcd.ctl(&["del", "/k/c"]);
    etcd.compact();
    assert_eq!(news(&mut follow).await, "all /k/b /k/d");

    etcd.kill(0);
    fs::remove_dir_all(etcd.folder().join("etcd-0")).unwrap();
    etcd.restart(0);
    etcd.wait_ready();
    etcd.ctl(&["put", "/k/new", ""]);
    assert_eq!(news(&mut follow).await, "all /k/new");
}

#[tokio::test]
async fn a_frozen_follower_and_a_lost_quorum_are_noticed() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let mut etcd = Etcd::start(3);
    let leader = etcd.leader();
    let (frozen, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let endpoints = [frozen, leader, third].map(|n| etcd.endpoints()[n].clone()).to_vec();
    let config = Config { endpoints, ..Config::default() };
    let [watcher, writer, holder, newcomer] = [(); 4].map(|()| Client::new(&config).unwrap());
    let mut follow = watcher.follow("/k/");
    assert_eq!(news(&mut follow).await, "all ");
    put(&writer, "/l", "").await.unwrap();
    let lease = holder.grant(PATIENCE).await.unwrap();

    etcd.signal(frozen, Signal::STOP);
    let (renewed, lost, written, seen) = tokio::join!(
        holder.keep_alive(lease.id),
        put(&writer, "/l", ""),
        put(&newcomer, "/k/a", ""),
        news(&mut follow),
    );
    assert_eq!(renewed, Ok(lease.ttl));
    assert!(matches!(lost, Err(Error::Unknown(_))), "{lost:?}");
    written.expect("nothing is sent to a member that has not answered");
    assert_eq!(seen, "+/k/a");
    put(&writer, "/l", "").await.expect("the next write goes elsewhere");

    etcd.kill(frozen);
    etcd.kill(third);
    assert!(is_cut_off(&mut follow).await);
    let refusal = async {
        loop {
            if let Err(Error::Unavailable(text)) = put(&writer, "/l", "").await {
                return text;
            }
        }
    };
    let text = timeout(PATIENCE, refusal).await.unwrap();
    assert!(text.contains("no leader"), "{text}");
}

#[tokio::test]
async fn tls_and_a_login_that_expires() {
    if !rollcall_testing::in_own_network_with_etcd() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::new(folder.path(), "ca");
    let mut etcd = Etcd::start_tls(&authority, &["--auth-token-ttl=2", "--bcrypt-cost=4"]);
    let (pair, password) = (authority.issue("nobody", Authority::UNTIL), folder.path().join("pw"));
    fs::write(&password, "secret\n").unwrap();
    let anonymous = tls::Spec { ca_file: Some(authority.file.clone()), ..tls::Spec::default() };
    let tls =
        tls::Spec { cert_file: Some(pair.cert), key_file: Some(pair.key), ..anonymous.clone() };
    let config = Config {
        endpoints: etcd.endpoints(),
        tls: tls.clone(),
        username: Some("me".into()),
        password_file: Some(password.clone()),
    };
    for tls in [anonymous, tls::Spec { ca_file: None, ..tls }] {
        let result =
            put(&Client::new(&Config { tls, ..config.clone() }).unwrap(), "/k/a", "").await;
        assert!(matches!(result, Err(Error::Unavailable(_))), "{result:?}");
    }

    let client = Client::new(&config).unwrap();
    put(&client, "/k/a", "").await.expect("authentication is still off");
    etcd.require_login("me", "secret", "/k/");
    put(&client, "/k/a", "").await.expect("it logs in once that is needed");
    assert_eq!(put(&client, "/l", "").await, Err(Error::Refused("permission denied".into())));
    let mut follow = client.follow("/k/");
    assert_eq!(news(&mut follow).await, "all /k/a");
    sleep(Duration::from_secs(4)).await;
    put(&client, "/k/b", "").await.expect("it logs in again");
    assert_eq!(news(&mut follow).await, "+/k/b");

    fs::write(&password, "wrong").unwrap();
    let error = Client::new(&config).unwrap().get("/k/a").await.unwrap_err();
    assert!(matches!(&error, Error::Refused(text) if text.contains("password")), "{error}");
}
