//! Shows Prometheus a new counter as 0 before it shows its value.
//!
//! `increase()` takes the first sample of a series as its starting point, so the events that made a
//! series appear would be lost. Creating all series in advance would take one for every route, method
//! and status code, and Prometheus ignores creation times by default. So a series is 0 until every
//! scraper has had a scrape with it, and its events count one scrape late.
//!
//! All scrapers get the value from the same moment on. If each went by its own scrapes, one whose
//! address changes could see the value and then 0, which is a reset.

use std::{collections::HashMap, hash::BuildHasher as _, net::IpAddr, sync::Arc, time::Duration};

use foldhash::fast::RandomState;
use tokio::time::Instant;

use rollcall_model::sync::Mutex;

/// How long a scraper is waited for: a little more than the longest usual interval, two minutes.
const MAX_INTERVAL: Duration = Duration::from_secs(150);

/// Most scrapers that are waited for.
const MAX_SCRAPERS: usize = 64;

/// Which series the scrapers have seen. Clones share the same state.
#[derive(Debug, Clone, Default)]
pub struct SeenSeries(Arc<Mutex<State>>);

/// Scrapes are numbered from 1, in the order in which they begin.
#[derive(Debug, Default)]
struct State {
    latest: u64,
    /// Every scraper has finished this scrape or a later one.
    seen_by_all: u64,
    scrapers: HashMap<IpAddr, Finished>,
    /// By the hash of name and labels, which takes a tenth of their memory.
    series: HashMap<u64, Appearances, RandomState>,
}

/// The last whole scrape of a scraper.
#[derive(Debug, Clone, Copy)]
struct Finished {
    number: u64,
    at: Instant,
}

/// The first and the last scrape that had a series.
#[derive(Debug, Clone, Copy)]
struct Appearances {
    first: u64,
    last: u64,
}

/// Tells one scrape which of its series are new.
#[derive(Debug)]
pub struct NewSeries {
    seen: SeenSeries,
    scraper: IpAddr,
    number: u64,
    seen_by_all: u64,
}

impl SeenSeries {
    /// Begins a scrape. To the very first scraper nothing is new: the events may be weeks old.
    pub fn begin_scrape(&self, scraper: IpAddr) -> NewSeries {
        let mut state = self.0.lock();
        state.latest += 1;
        state.scrapers.retain(|_, finished| finished.at.elapsed() < MAX_INTERVAL);
        let slowest = state.scrapers.values().map(|finished| finished.number).min();
        state.seen_by_all = state.seen_by_all.max(slowest.unwrap_or(state.latest));
        let State { latest: number, seen_by_all, .. } = *state;
        NewSeries { seen: self.clone(), scraper, number, seen_by_all }
    }
}

impl NewSeries {
    /// Notes that the scrape has a series. Returns whether a scraper has yet to see it.
    pub(super) fn note(&self, name: &str, labels: &[&str]) -> bool {
        let series = &mut self.seen.0.lock().series;
        let hash = series.hasher().hash_one((name, labels));
        let now = Appearances { first: self.number, last: self.number };
        let appearances = series.entry(hash).or_insert(now);
        appearances.last = appearances.last.max(self.number);
        appearances.first > self.seen_by_all
    }

    /// Ends a scrape that is whole. One that breaks off neither shows that a series is gone, nor
    /// that the scraper has the others.
    pub(super) fn finish(self) {
        let State { scrapers, series, .. } = &mut *self.seen.0.lock();
        series.retain(|_, appearances| appearances.last >= self.number);
        if scrapers.len() < MAX_SCRAPERS || scrapers.contains_key(&self.scraper) {
            scrapers.insert(self.scraper, Finished { number: self.number, at: Instant::now() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The series that are new in a whole scrape. Each letter is one.
    fn scrape(seen: &SeenSeries, host: u8, series: &str) -> String {
        let scrape = seen.begin_scrape([10, 0, 0, host].into());
        let new = series.chars().filter(|name| scrape.note(&name.to_string(), &[])).collect();
        scrape.finish();
        new
    }

    #[tokio::test(start_paused = true)]
    async fn a_series_is_new_until_every_scraper_has_seen_it_or_is_gone() {
        let seen = &SeenSeries::default();
        assert_eq!([scrape(seen, 1, "a"), scrape(seen, 2, "a")], ["", ""]);
        assert_eq!([scrape(seen, 1, "ab"), scrape(seen, 1, "ab")], ["b", "b"]);
        assert_eq!([scrape(seen, 2, "ab"), scrape(seen, 1, "ab")], ["b", ""]);
        assert_eq!(scrape(seen, 3, "ab"), "", "a further scraper resets nothing");
        for expected in ["c", ""] {
            tokio::time::advance(MAX_INTERVAL * 2 / 3).await;
            assert_eq!(scrape(seen, 1, "abc"), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_whole_scrape_shows_what_is_gone_or_seen() {
        let seen = &SeenSeries::default();
        scrape(seen, 1, "a");
        assert!(seen.begin_scrape([10, 0, 0, 1].into()).note("b", &[]));
        assert_eq!(scrape(seen, 1, "ab"), "b");
        assert_eq!([scrape(seen, 1, "b"), scrape(seen, 1, "ab")], ["", "a"]);
    }
}
