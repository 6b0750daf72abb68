//! The bound of a recording, its file, and replays of made-up results.

use std::num::NonZeroU32;

use proptest::prelude::*;

use rollcall_judge::{Change, Streak};
use rollcall_model::Reason;

use super::{
    replay::{Overrides, replay},
    *,
};

fn subject(instance: &str, thresholds: [u32; 3], as_in_consul: bool) -> Arc<Subject> {
    let [passing, warning, critical] = thresholds.map(|n| NonZeroU32::new(n).unwrap());
    let thresholds = Thresholds::new(passing, warning, critical).unwrap();
    Arc::new(Subject {
        key: CheckKey { instance: instance.parse().unwrap(), check: "http".parse().unwrap() },
        protocol: ProbeType::Http,
        thresholds: if as_in_consul { thresholds.as_in_consul() } else { thresholds },
        tags: [ArcStr::from("blue")].into(),
        meta: Arc::new([("version".into(), "2".into())].into()),
    })
}

/// The entries and changes of a story with a letter per second: `.` succeeds, `w` warns, `x` fails,
/// `[` and `]` enclose maintenance, `|` is a restart, `t` another target and `n` a new registration.
fn live(subject: &Arc<Subject>, story: &str) -> (Vec<Entry>, Vec<Change>) {
    let (mut machine, mut entries, mut changes) = (Machine::default(), Vec::new(), Vec::new());
    for (second, letter) in (0..).zip(story.chars()) {
        let input = match letter {
            '.' => Input::Result(Outcome::Success),
            'w' => Input::Result(Outcome::Warning(Reason::Status)),
            'x' => Input::Result(Outcome::Failure(Reason::Status)),
            '[' => Input::Maintenance(Maintenance::On),
            ']' => Input::Reinstated,
            _ => {
                match letter {
                    '|' => machine.interrupt(),
                    't' => {
                        machine =
                            Machine::restore(machine.verdict(), Streak::NONE, Maintenance::Off);
                    }
                    _ => machine = Machine::default(),
                }
                continue;
            }
        };
        let (subject, started) = (Arc::clone(subject), Timestamp::from_seconds(second));
        let thresholds = subject.thresholds;
        entries.push(Entry { subject, started, micros: 5000, input, before: machine });
        changes.extend(match input {
            Input::Result(outcome) => machine.observe(&thresholds, outcome),
            Input::Maintenance(maintenance) => machine.maintain(maintenance),
            Input::Reinstated => machine.reinstate(),
        });
    }
    (entries, changes)
}

fn changes(entries: &[Entry], overrides: Overrides) -> Vec<Change> {
    replay(entries, overrides).unwrap().transitions.iter().map(|one| one.change).collect()
}

proptest! {
    #[test]
    fn the_real_thresholds_give_the_real_transitions(
        story in r"([.x]{1,5}|[w|tn\[\]]){0,40}",
        as_in_consul: bool,
    ) {
        let (entries, real) = live(&subject("a", [2, 2, 4], as_in_consul), &story);
        prop_assert_eq!(changes(&entries, Overrides::default()), real);
    }

    #[test]
    fn other_thresholds_give_what_a_check_with_them_would_have_done(
        story in r"([.x]{1,5}|[w|\[\]]){0,40}",
        as_in_consul: bool,
    ) {
        let (entries, _) = live(&subject("a", [1, 3, 3], as_in_consul), &story);
        let [passing, warning, critical] = [2, 2, 4].map(NonZeroU32::new);
        let (_, expected) = live(&subject("a", [2, 2, 4], as_in_consul), &story);
        prop_assert_eq!(changes(&entries, Overrides { passing, warning, critical }), expected);
    }
}

#[test]
fn detection_counts_from_the_first_failure_of_a_row() {
    let (entries, _) = live(&subject("a", [1, 2, 2], false), "..x.xxxxx..");
    let overrides = Overrides { critical: NonZeroU32::new(4), ..Overrides::default() };
    let replay = replay(&entries, overrides).unwrap();
    let told: Vec<_> =
        replay.transitions.iter().map(|one| (one.change.to, one.detection.unwrap())).collect();
    let [short, long] = [5, 3005].map(Duration::from_millis);
    assert_eq!(
        told,
        [(Status::Passing, short), (Status::Critical, long), (Status::Passing, short)]
    );
    assert_eq!(replay.critical_for, Duration::from_secs(2));
}

fn recorder(capacity: usize) -> (Recorder, ServiceName) {
    let (recorder, name) = (Recorder::default(), "web".parse::<ServiceName>().unwrap());
    recorder.0.lock().rings.insert(name.clone(), Ring { capacity, ..Ring::default() });
    (recorder, name)
}

#[test]
fn a_ring_keeps_the_latest_entries_and_forgets_the_checks_of_the_others() {
    let mut ring = Ring { capacity: 4, ..Ring::default() };
    for instance in 0..100 {
        for entry in live(&subject(&instance.to_string(), [1; 3], false), "..").0 {
            ring.push(entry);
        }
    }
    let kept = ring.entries.iter().map(|(entry, _)| entry.subject.key.instance.as_str());
    assert_eq!(kept.collect::<Vec<_>>(), ["98", "98", "99", "99"]);
    assert_eq!(ring.subjects.len(), 2);
}

#[test]
fn the_file_reads_back_as_it_was_and_a_damaged_one_is_set_aside() {
    let folder = tempfile::tempdir().unwrap();
    let (before, name) = recorder(100);
    for (instance, as_in_consul) in [("a", false), ("b", true)] {
        for entry in live(&subject(instance, [1, 2, 3], as_in_consul), ".wx|x[x].").0 {
            before.0.lock().rings.get_mut(&name).unwrap().push(entry);
        }
    }
    file::save(&before, &file::at(folder.path())).unwrap();
    let (after, _) = recorder(100);
    file::load(&after, &file::at(folder.path()));
    assert_eq!(after.entries(&name), before.entries(&name));
    assert_eq!(after.entries(&name).unwrap().len(), 16);

    let path = file::at(folder.path()).path;
    std::fs::write(&path, "{\"version\": 1, \"serv").unwrap();
    let (empty, _) = recorder(100);
    file::load(&empty, &file::at(folder.path()));
    assert_eq!(empty.entries(&name), Some(Vec::new()));
    assert!(!path.exists() && folder.path().read_dir().unwrap().count() == 1);
}
