//! The mutes of operators.

use rollcall_model::clock::{Timestamp, played};

use super::*;
use crate::shared_list::testing::Memory;

const START: Timestamp = Timestamp::from_seconds(1_795_183_200);

fn mute(service: &str, until: Option<Millis>) -> Mute {
    Mute { service: service.to_owned(), reason: "migration".to_owned(), until }
}

/// Whether a sample and a message both take the service as muted.
fn is_muted(mutes: &Mutes, service: &str) -> bool {
    let is_sampled_so = mutes.open(&[]).all.iter().any(|window| window.covers(service, Vec::new));
    assert_eq!(mutes.cover(service), is_sampled_so);
    is_sampled_so
}

#[tokio::test(start_paused = true)]
async fn a_mute_covers_its_service_until_its_end_and_is_not_announced() {
    let _clock = played::begin(START);
    let mutes = Mutes::default();
    mutes.request(&mute("web", None)).await.unwrap();
    mutes.request(&mute("web", Some(START.millis() + 60_000))).await.unwrap();
    mutes.request(&mute("*", None)).await.unwrap();
    assert!(is_muted(&mutes, "web") && is_muted(&mutes, "*") && !is_muted(&mutes, "db"));
    assert_eq!(mutes.open(&["*".to_owned()]).announced, []);
    played::jump(60_000);
    assert!(!is_muted(&mutes, "web") && !is_muted(&mutes, "db"));
    assert!(!mutes.withdraw("web").await.unwrap());
}

#[tokio::test]
async fn a_mute_outlasts_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let started = async || {
        let mutes = Mutes::default();
        mutes.load_list(folder.path()).await;
        mutes
    };
    started().await.request(&mute("web", None)).await.unwrap();
    assert_eq!(started().await.requested(), [mute("web", None)]);
    assert!(started().await.withdraw("web").await.unwrap());
    assert_eq!(started().await.requested(), []);
}

#[tokio::test(start_paused = true)]
async fn any_daemon_ends_a_mute_that_another_has_just_been_given() {
    let keeper = Memory::new();
    let [a, b] = [Mutes::default(), Mutes::default()];
    a.storage().share_through(keeper.clone());
    b.storage().share_through(keeper);
    a.request(&mute("web", None)).await.unwrap();
    assert!(b.withdraw("web").await.unwrap());
    a.refresh().await.unwrap();
    assert!(!is_muted(&a, "web"));
}

#[tokio::test]
async fn a_mute_that_does_not_fit_is_refused() {
    let mutes = Mutes::default();
    let long = Mute { reason: "x".repeat(MAX_SIZE), ..mute("web", None) };
    assert!(matches!(mutes.request(&long).await, Err(Error::Full)));
    assert_eq!(mutes.requested(), []);
}
