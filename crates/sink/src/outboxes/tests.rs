//! What becomes of outboxes when the configuration changes.

use serde_json::{Value, json};

use rollcall_runtime::metrics::Daemon;

use super::*;
use crate::WebhookConfig;

const HOUR: Millis = 3_600_000;

struct Rig {
    folder: tempfile::TempDir,
    metrics: Metrics,
}

fn slack(path: &str) -> Value {
    json!({ "url": format!("http://chat.example/{path}"), "format": "slack" })
}

impl Rig {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().unwrap(), metrics: Metrics::register(&Daemon::new()) }
    }

    fn pager(&self, file: &str, key: &str) -> Value {
        let file = self.folder.path().join(file);
        fs::write(&file, key).unwrap();
        json!({ "url": "http://pager.example/", "format": "pagerduty", "routing_key_file": file })
    }

    fn addresses(webhooks: &[Value]) -> Vec<Address> {
        let read = |it: &Value| WebhookConfig::deserialize(it).unwrap().read().unwrap();
        let hooks: Vec<_> = webhooks.iter().map(read).collect();
        (0..hooks.len()).map(|nth| Address::of(&hooks[nth], &hooks[..nth])).collect()
    }

    /// Returns the paths of their outboxes.
    fn configure(&self, webhooks: &[Value], now: Millis) -> Vec<PathBuf> {
        let wanted = Self::addresses(webhooks);
        assign(self.folder.path(), &wanted, &self.metrics, now);
        wanted.iter().map(|it| it.path(self.folder.path())).collect()
    }

    fn dropped(&self) -> u64 {
        self.metrics.notifications("http://chat.example").dropped.get()
    }
}

/// Writes an outbox with one open incident, and so many messages that wait.
fn fill(path: &Path, waiting: usize) {
    let [opened, ended] = Message::samples("n1", None);
    let saved = json!({ "serial": 9, "settled": [opened], "waiting": vec![ended; waiting] });
    StateFile::new(path.to_owned(), 1).save(saved).unwrap();
}

fn is_told_again(path: &Path) -> bool {
    fs::read_to_string(path).unwrap().contains("\"is_untold\":true")
}

#[test]
fn a_pager_is_the_same_wherever_its_key_lies() {
    let rig = Rig::new();
    let before = rig.configure(&[rig.pager("old", "a"), rig.pager("other", "b")], 0);
    fill(&before[0], 0);
    let after = rig.configure(&[rig.pager("other", "b"), rig.pager("new", "a")], 0);
    assert_eq!([&after[1], &after[0]], [&before[0], &before[1]]);
    assert!(!is_told_again(&after[1]));
}

#[test]
fn the_outbox_of_a_pager_of_the_last_release_is_found() {
    let rig = Rig::new();
    let name = format!("http://pager.example/ {}", rig.folder.path().join("key").display());
    fill(&rig.folder.path().join(delivery::file_name("messages", &name, 0)), 2);
    let [path] = &rig.configure(&[rig.pager("key", "a")], 0)[..] else { panic!() };
    assert_eq!(Backlog::of(path), Backlog { waiting: 2, open: 1 });
    assert!(!is_told_again(path));
}

#[test]
fn what_waits_follows_a_new_url_and_what_is_open_is_told_again() {
    let rig = Rig::new();
    let before = rig.configure(&[slack("a"), slack("stays"), slack("b")], 0);
    (1..).zip(&before).for_each(|(waiting, path)| fill(path, waiting));
    let after = rig.configure(&[slack("c"), slack("stays"), slack("d")], 9 * HOUR);
    let waiting: Vec<_> = after.iter().map(|it| Backlog::of(it).waiting).collect();
    assert_eq!(waiting, [1, 2, 3]);
    assert_eq!(after.iter().map(|it| is_told_again(it)).collect::<Vec<_>>(), [true, false, true]);
    assert_eq!((files(rig.folder.path()).len(), rig.dropped()), (3, 0));
}

#[test]
fn messages_do_not_follow_to_another_format_or_team_and_their_loss_is_counted() {
    let team = json!({ "url": "http://chat.example/b", "format": "slack", "services": ["db"] });
    for other in [team, json!({ "url": "http://chat.example/b", "format": "teams" })] {
        let (rig, other) = (Rig::new(), [other]);
        let before = rig.configure(&[slack("a")], 0);
        fill(&before[0], 2);
        assert!(!rig.configure(&other, 0)[0].exists());
        rig.configure(&other, HOUR - 1);
        assert_eq!((before[0].exists(), rig.dropped()), (true, 0));
        rig.configure(&other, HOUR);
        assert_eq!((before[0].exists(), rig.dropped()), (false, 2));
    }
}

#[test]
fn a_receiver_that_is_added_again_gets_nothing_that_is_long_over() {
    for (away, expected) in
        [(HOUR / 2, Backlog { waiting: 2, open: 1 }), (HOUR, Backlog::default())]
    {
        let rig = Rig::new();
        fill(&rig.configure(&[slack("a")], 0)[0], 2);
        rig.configure(&[], 5 * HOUR);
        rig.configure(&[slack("a")], 5 * HOUR + away);
        assert_eq!(Backlog::of(&rig.configure(&[slack("a")], 99 * HOUR)[0]), expected);
    }
}

#[test]
fn a_daemon_without_webhooks_writes_nothing() {
    let rig = Rig::new();
    rig.configure(&[], 0);
    assert_eq!(fs::read_dir(rig.folder.path()).unwrap().count(), 0);
}
