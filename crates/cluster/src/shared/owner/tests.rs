//! Owners in seeded worlds, where daemons join, stop, are killed and cut off, and where requests and
//! votes come late. `tests/cluster` has real processes and a real etcd.

use super::*;

mod daemon;
mod etcd;
mod takeover;
mod world;

use world::{Tally, World};

/// Each world asserts, while it runs, that only the holder of a claim writes, and that one daemon's
/// broken path takes no target out of service. At its end, every check has one owner and its true
/// status, and each transition has been reported once.
#[tokio::test(start_paused = true)]
async fn owners_agree_whatever_befalls_them() {
    let mut all = Tally::default();
    let (seeds, least) = rollcall_testing::size((10, 1), (40, 10));
    for seed in 0..seeds {
        World::new(seed).run(&mut all).await;
    }
    // Otherwise the worlds would prove little.
    let Tally { joins, stops, kills, cuts, fenced, outvoted, transitions } = all;
    let counts = [joins, stops, kills, cuts, fenced, outvoted, transitions];
    assert!(counts.iter().all(|count| *count >= least), "{all:?}");
}
