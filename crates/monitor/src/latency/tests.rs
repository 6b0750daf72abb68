//! The buckets, their bounds and their file.

use std::{fs, os::unix::fs::PermissionsExt as _};

use super::*;

/// Some hours after a midnight in UTC.
fn at(hours: i64) -> Timestamp {
    Timestamp::from_seconds((20_000 * 24 + hours) * 3600)
}

fn name(text: &str) -> ServiceName {
    text.parse().unwrap()
}

fn probes(millis: &[u64]) -> Summary {
    let pending = Pending::default();
    for millis in millis {
        pending.add(millis * 1_000_000);
    }
    let summary = pending.take().unwrap();
    assert_eq!(pending.take(), None);
    summary
}

/// The position, the mean and the maximum of each bucket of `web` that has a probe.
fn shown(latencies: &Latencies, window: Window, now: Timestamp) -> Vec<(usize, u128, u128)> {
    let buckets = latencies.buckets(&name("web"), window, now).into_iter().enumerate();
    let shown = buckets
        .filter_map(|(at, (_, it))| Some((at, it.mean()?.as_millis(), it.slowest.as_millis())));
    shown.collect()
}

#[test]
fn each_window_has_the_mean_and_the_slowest_of_its_buckets() {
    let latencies = Latencies::default();
    for (hour, millis) in [(0, &[10, 20][..]), (0, &[60]), (1, &[110]), (7, &[5])] {
        latencies.add(&name("web"), probes(millis), at(hour));
    }
    assert_eq!(shown(&latencies, Window::Day, at(7)), [(16, 30, 60), (17, 110, 110), (23, 5, 5)]);
    assert_eq!(shown(&latencies, Window::Week, at(7)), [(26, 50, 110), (27, 5, 5)]);
    assert_eq!(shown(&latencies, Window::Month, at(7)), [(29, 41, 110)]);
    assert_eq!(shown(&latencies, Window::Day, at(25)), [(5, 5, 5)]);
    assert_eq!(shown(&latencies, Window::Month, at(30 * 24)), []);
}

#[test]
fn a_service_takes_at_most_two_kilobytes_even_if_the_clock_is_set_back() {
    let latencies = Latencies::default();
    for hour in (0..1000).chain(-2000..-1000) {
        latencies.add(&name("web"), probes(&[1]), at(hour));
        let capacity: usize =
            latencies.services.lock()[&name("web")].iter().map(Vec::capacity).sum();
        assert!(capacity * size_of::<Bucket>() <= 2000, "{capacity} at {hour}");
        assert_eq!(shown(&latencies, Window::Day, at(hour)).last(), Some(&(23, 1, 1)));
    }
    let lengths = Window::ALL.map(|window| shown(&latencies, window, at(-1001)).len());
    assert_eq!(lengths, [24, 28, 30]);
}

#[test]
fn services_that_are_gone_make_room_when_it_is_needed() {
    let latencies = Latencies::default();
    let add = |service: &str, hour| latencies.add(&name(service), probes(&[1]), at(hour));
    for n in 0..MAX_SERVICES {
        add(&format!("old-{n}"), 0);
    }
    add("web", 1);
    add("old-1", 1);
    latencies.forget(at(1));
    assert_eq!(latencies.services.lock().len(), MAX_SERVICES);
    assert_eq!(shown(&latencies, Window::Day, at(1)), []);
    latencies.forget(at(24));
    add("web", 24);
    latencies.forget(at(29 * 24));
    assert_eq!(latencies.services.lock().len(), 2);
    latencies.forget(at(30 * 24));
    assert!(latencies.services.lock().keys().eq([&name("web")]));
}

#[test]
fn the_file_is_private_and_keeps_its_format() {
    let (folder, latencies) = (tempfile::tempdir().unwrap(), Latencies::default());
    latencies.add(&name("web"), probes(&[10, 20]), at(7));
    file::save(&latencies, &file::at(folder.path())).unwrap();
    let path = file::at(folder.path()).path;
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let rows = "[[[480007,2,30000,20000]],[[480006,2,30000,20000]],[[480000,2,30000,20000]]]";
    let text = format!(r#"{{"version":1,"services":{{"web":{rows}}}}}"#);
    assert_eq!(fs::read_to_string(&path).unwrap(), text);
    assert_eq!(file::load(&file::at(folder.path())), *latencies.services.lock());
}

#[test]
fn a_file_that_cannot_be_used_is_set_aside() {
    for text in [
        "{",
        r#"{"version":2,"services":{}}"#,
        r#"{"version":1,"services":{"":[[],[],[]]}}"#,
        r#"{"version":1,"services":{"web":[[[2,1,1,1],[2,1,1,1]],[],[]]}}"#,
    ] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(file::at(folder.path()).path, text).unwrap();
        assert!(file::load(&file::at(folder.path())).is_empty(), "{text}");
        let aside = fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().path();
        assert!(aside.to_str().unwrap().contains("latency.json.damaged-"), "{text}");
    }
}
