//! Drives a [`Source`]: keeps a copy of what it has read, and hands the differences to the agent.
//!
//! What cannot be read keeps its last contents, also over a restart: an outage of a list must not end
//! the probing of what is on it.

use std::{io, path::PathBuf, time::Duration};

use serde::{Serialize, de::DeserializeOwned};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::task::task_tracker::TaskTrackerToken;
use tracing::warn;

use rollcall_runtime::{files, metrics, refreshes::Refreshes};
use rollcall_store::row::Service;

use super::{Change, Differ, Discovered, SourceId, sharding::Share};

/// The wait before instances that could not be stored are applied again, and a copy is saved again.
const RETRY: Duration = Duration::from_secs(5);

/// Finds instances elsewhere.
pub trait Source: Send + 'static {
    /// What it reads, in the form in which a copy is kept.
    type Contents: Default + Serialize + DeserializeOwned + Send + Sync;

    /// What it reads, for the log.
    const WHAT: &str = "the list of targets";

    /// Each change is a write. More than this many are applied as one, and ask for no early probe.
    const MOST_CHANGES: usize = 64;

    /// Whether the contents change all the time in what matters to no instance. Then the copy is only
    /// written when instances change.
    const IS_VOLATILE: bool = false;

    /// Waits until there is a reason to read. Must be cancel-safe.
    fn changed(&mut self) -> impl Future<Output = ()> + Send;

    /// Updates the contents, as far as they can be read.
    fn read(&mut self, contents: &mut Self::Contents) -> impl Future<Output = Reading> + Send;

    /// All instances in the contents.
    fn instances(&mut self, contents: &Self::Contents) -> Vec<Discovered>;

    /// Contents that give these rows of the registry again, if the rows tell enough.
    fn recover(&self, _rows: &[Service]) -> Option<Self::Contents> {
        None
    }

    /// The last instances are probed now. If they are not stored, the feed tries again.
    fn applied(&mut self, _is_stored: bool) {}
}

/// How an attempt to read has gone.
#[derive(Debug)]
pub struct Reading {
    /// Whether the contents are complete, and may be others than before.
    pub is_new: bool,
    /// Whether their instances are to be applied even if they are not new.
    pub is_due: bool,
    /// Why some of them may be out of date.
    pub problem: Option<String>,
}

/// The task that follows one source.
#[derive(Debug)]
pub struct Feed {
    pub id: SourceId,
    /// The file that keeps the last contents, if any.
    pub copy: Option<PathBuf>,
    /// Where its readings are counted, unless it has metrics of its own.
    pub metrics: Option<metrics::Daemon>,
    /// This daemon's share of the instances, if it shares them with others.
    pub sharding: Option<watch::Receiver<Option<Share>>>,
    /// Turns true once there has been a list, or an attempt to get one.
    pub listed: watch::Sender<bool>,
    /// What the registry has of the source at the start.
    pub registered: Option<Registered>,
}

/// Instances that an earlier run has left in the registry.
#[derive(Debug)]
pub struct Registered {
    pub rows: Vec<Service>,
    /// Held while they are not probed and not known to be gone, so that their alerts go on. If there are none, it is
    /// held until the first attempt to read, so that a first run does not take the listed instances for new ones.
    pub unknown: TaskTrackerToken,
}

impl Feed {
    /// A feed that keeps no copy, counts nothing, and applies all instances.
    pub fn new(id: SourceId) -> Self {
        let listed = watch::Sender::default();
        Self { id, copy: None, metrics: None, sharding: None, listed, registered: None }
    }

    /// Runs for ever. `apply` returns whether a change has been stored.
    pub async fn run<S: Source, F: Future<Output = bool>>(
        mut self,
        mut source: S,
        apply: impl Fn(Change) -> F,
    ) {
        let mut refreshes = self.metrics.take().map(|it| Refreshes::new(self.id.0, S::WHAT, it));
        let copy = self.load().await;
        let (copy, mut unknown) = self.resume(&source, copy);
        let (mut is_due, mut contents) = (copy.is_some(), copy.unwrap_or_default());
        let (mut differ, mut is_new, mut save_at) = (Differ::default(), false, None);
        // Whether the contents may lack instances that the registry has, and that have to stay.
        let mut is_partial = false;
        loop {
            if is_due {
                let own = self.share(source.instances(&contents));
                let changes = changes::<S>(&mut differ, own, is_partial);
                if is_new && !is_partial && !(S::IS_VOLATILE && changes.is_empty()) {
                    save_at = self.save(&contents, save_at).await;
                }
                (is_due, is_new) = (!apply_all(changes, &mut differ, &apply).await, false);
                source.applied(!is_due);
                drop(unknown.take_if(|_| !is_partial));
                self.mark_listed();
            }
            // A share of contents that are not known would be empty, and remove all.
            let can_share = *self.listed.borrow() && (unknown.is_none() || is_partial);
            tokio::select! {
                () = source.changed() => {
                    let reading = source.read(&mut contents).await;
                    is_new = reading.is_new;
                    if is_partial && reading.problem.is_none() {
                        differ.forget();
                        (is_new, is_partial) = (true, false);
                    }
                    is_due |= is_new || reading.is_due;
                    is_partial |= is_due && unknown.is_some() && reading.problem.is_some();
                    self.report(reading.problem, is_due, refreshes.as_mut());
                }
                Some(()) = resharded(self.sharding.as_mut()), if can_share => is_due = true,
                () = sleep(RETRY), if is_due => {}
                () = sleep_until(save_at.unwrap_or_else(Instant::now)), if save_at.is_some() => {
                    save_at = self.save(&contents, save_at).await;
                }
            }
        }
    }

    /// Counts an attempt to read. After a failure, readiness waits only for instances that are due.
    fn report(&mut self, problem: Option<String>, is_due: bool, refreshes: Option<&mut Refreshes>) {
        if problem.is_some() && !is_due {
            self.mark_listed();
        }
        if let Some(refreshes) = refreshes {
            refreshes.report(problem);
        }
    }

    fn mark_listed(&mut self) {
        self.registered = None;
        self.listed.send_replace(true);
    }

    fn share(&mut self, mut all: Vec<Discovered>) -> Vec<Discovered> {
        if let Some(sharding) = &mut self.sharding {
            let sharding = sharding.borrow_and_update();
            all.retain(|one| super::sharding::is_own(&one.registration, sharding.as_ref()));
        }
        all
    }

    /// The last contents, from the copy or else from the registry, and the token of the registry's rows.
    fn resume<S: Source>(
        &mut self,
        source: &S,
        copy: Option<S::Contents>,
    ) -> (Option<S::Contents>, Option<TaskTrackerToken>) {
        match self.registered.take_if(|registered| !registered.rows.is_empty()) {
            Some(Registered { rows, unknown }) => {
                (copy.or_else(|| source.recover(&rows)), Some(unknown))
            }
            None => (copy, None),
        }
    }

    async fn load<T: DeserializeOwned>(&self) -> Option<T> {
        let path = self.copy.as_ref()?;
        // Only the kind of an error: its text may quote a target.
        let read = tokio::fs::read(path).await;
        match read.and_then(|json| Ok(serde_json::from_slice(&json)?)).map_err(|it| it.kind()) {
            Ok(contents) => Some(contents),
            Err(io::ErrorKind::NotFound) => None,
            Err(error) => {
                let (source, file) = (self.id.0, path.display());
                warn!(source, %file, %error, "Cannot use the copy; keeping what the registry has");
                None
            }
        }
    }

    /// Returns when to try again, if it fails. `retry` is what it returned last.
    async fn save(
        &self,
        contents: &(impl Serialize + Sync),
        retry: Option<Instant>,
    ) -> Option<Instant> {
        let copy = self.copy.clone()?;
        let json = serde_json::to_vec(contents).expect("what a source reads is JSON");
        let error = files::replace(copy, json).await.err()?;
        if retry.is_none() {
            warn!(source = self.id.0, %error, "Cannot save the list of targets; will retry");
        }
        Some(Instant::now() + RETRY)
    }
}

fn changes<S: Source>(differ: &mut Differ, list: Vec<Discovered>, is_partial: bool) -> Vec<Change> {
    if is_partial {
        differ.changes_without_reset(list)
    } else {
        differ.changes_or_reset(list, S::MOST_CHANGES)
    }
}

/// Returns whether all is stored. If not, the next list is applied as a whole.
async fn apply_all<F: Future<Output = bool>>(
    changes: Vec<Change>,
    differ: &mut Differ,
    apply: &impl Fn(Change) -> F,
) -> bool {
    let mut is_stored = true;
    for change in changes {
        is_stored &= apply(change).await;
    }
    if !is_stored {
        differ.forget();
    }
    is_stored
}

async fn resharded(sharding: Option<&mut watch::Receiver<Option<Share>>>) -> Option<()> {
    sharding?.changed().await.ok()
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    };

    use tokio::sync::mpsc;

    use rollcall_runtime::tasks::Tasks;

    use super::*;
    use crate::{sharding::Sharding, testing::discovered};

    const ID: SourceId = SourceId("test");

    /// As the last id, it stands for a part of the list that cannot be read.
    const UNREADABLE: &str = "unreadable";

    /// Reads the ids that it is sent.
    struct Ids(watch::Receiver<Result<Vec<String>, String>>);

    impl Source for Ids {
        type Contents = Vec<String>;

        async fn changed(&mut self) {
            self.0.changed().await.unwrap();
        }

        async fn read(&mut self, contents: &mut Vec<String>) -> Reading {
            let read = self.0.borrow().clone().map(|ids| *contents = ids);
            let part = contents.pop_if(|id| id == UNREADABLE);
            Reading { is_new: read.is_ok(), is_due: false, problem: read.err().or(part) }
        }

        fn instances(&mut self, contents: &Vec<String>) -> Vec<Discovered> {
            let instance = |id: &String| if id == "far" { far() } else { discovered(ID, id, "1") };
            contents.iter().map(instance).collect()
        }
    }

    /// An instance on another host, which only one daemon probes.
    fn far() -> Discovered {
        let mut one = discovered(ID, "far", "1");
        one.registration.instance.endpoint.host = "10.0.0.1".parse().unwrap();
        one
    }

    struct Rig {
        list: watch::Sender<Result<Vec<String>, String>>,
        changes: mpsc::Receiver<Change>,
        listed: watch::Receiver<bool>,
        can_store: Arc<AtomicBool>,
        _tasks: Tasks,
    }

    fn start(feed: Feed) -> Rig {
        let ((list, ids), (to, changes)) = (watch::channel(Ok(Vec::new())), mpsc::channel(100));
        let (listed, can_store) = (feed.listed.subscribe(), Arc::new(AtomicBool::new(true)));
        let (mut tasks, can) = (Tasks::default(), Arc::clone(&can_store));
        let apply =
            move |change| std::future::ready(to.try_send(change).is_ok() && can.load(Relaxed));
        tasks.spawn("feed", feed.run(Ids(ids), apply));
        Rig { list, changes, listed, can_store, _tasks: tasks }
    }

    fn only(id: &str) -> Change {
        Change::Reset(vec![discovered(ID, id, "1")])
    }

    #[tokio::test(start_paused = true)]
    async fn what_could_not_be_stored_is_applied_again_as_a_whole() {
        let mut rig = start(Feed::new(ID));
        rig.can_store.store(false, Relaxed);
        rig.list.send(Ok(vec!["a".into()])).unwrap();
        assert_eq!(rig.changes.recv().await, Some(only("a")));
        rig.can_store.store(true, Relaxed);
        sleep(RETRY * 10).await;
        assert_eq!(rig.changes.try_recv(), Ok(only("a")));
        assert!(rig.changes.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_copy_that_could_not_be_saved_is_saved_later() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("missing");
        let mut rig = start(Feed { copy: Some(folder.join("test.json")), ..Feed::new(ID) });
        rig.list.send(Ok(vec!["a".into()])).unwrap();
        assert_eq!(rig.changes.recv().await, Some(only("a")));
        std::fs::create_dir(&folder).unwrap();
        sleep(RETRY * 3).await;
        assert_eq!(std::fs::read_to_string(folder.join("test.json")).unwrap(), r#"["a"]"#);
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_copy_the_instances_in_the_registry_are_unknown_until_there_is_a_list() {
        let unknown = tokio_util::task::TaskTracker::new();
        let registered = Registered { rows: vec![Service::default()], unknown: unknown.token() };
        let (members, sharding) = watch::channel(None);
        let (registered, sharding) = (Some(registered), Some(sharding));
        let rig = start(Feed { sharding, registered, ..Feed::new(ID) });
        rig.list.send(Err("down".into())).unwrap();
        sleep(RETRY).await;
        let sharding = Sharding { own: "a".into(), members: vec!["a".into()], replicas: 1 };
        members.send(Some(Share::Among(sharding))).unwrap();
        sleep(RETRY * 3).await;
        assert!(rig.changes.is_empty() && !unknown.is_empty());
        rig.list.send(Ok(Vec::new())).unwrap();
        sleep(RETRY).await;
        assert!(rig.changes.len() == 1 && unknown.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_source_is_awaited_until_the_first_attempt_to_read_it() {
        for reading in [Ok(vec!["a".into()]), Err("down".into())] {
            let unknown = tokio_util::task::TaskTracker::new();
            let registered = Some(Registered { rows: Vec::new(), unknown: unknown.token() });
            let rig = start(Feed { registered, ..Feed::new(ID) });
            sleep(RETRY).await;
            assert!(!unknown.is_empty());
            rig.list.send(reading).unwrap();
            sleep(RETRY).await;
            assert!(unknown.is_empty());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_copy_a_part_of_a_list_removes_nothing_from_the_registry() {
        let (unknown, folder) =
            (tokio_util::task::TaskTracker::new(), tempfile::tempdir().unwrap());
        let registered = Registered { rows: vec![Service::default()], unknown: unknown.token() };
        let copy = folder.path().join("test.json");
        let (registered, path) = (Some(registered), Some(copy.clone()));
        let mut rig = start(Feed { registered, copy: path, ..Feed::new(ID) });
        rig.list.send(Ok(vec!["a".into(), UNREADABLE.into()])).unwrap();
        let a = discovered(ID, "a", "1");
        assert_eq!(rig.changes.recv().await, Some(Change::Upsert(a.clone())));
        assert_eq!(rig.changes.recv().await, Some(Change::Recheck(a.id().clone())));
        sleep(RETRY * 3).await;
        assert!(rig.changes.is_empty() && !unknown.is_empty() && !copy.exists());
        rig.list.send(Ok(vec!["a".into()])).unwrap();
        assert_eq!(rig.changes.recv().await, Some(only("a")));
        sleep(RETRY).await;
        assert!(unknown.is_empty() && copy.exists());
    }

    #[tokio::test(start_paused = true)]
    async fn a_part_of_a_list_is_shared_anew_when_the_members_change() {
        let unknown = tokio_util::task::TaskTracker::new();
        let registered = Registered { rows: vec![Service::default()], unknown: unknown.token() };
        let only = |member: &str| {
            Some(Share::Among(Sharding {
                own: "me".into(),
                members: vec![member.into()],
                replicas: 1,
            }))
        };
        let (members, sharding) = watch::channel(only("other"));
        let (registered, sharding) = (Some(registered), Some(sharding));
        let mut rig = start(Feed { sharding, registered, ..Feed::new(ID) });
        rig.list.send(Ok(vec!["far".into(), UNREADABLE.into()])).unwrap();
        sleep(RETRY).await;
        assert!(rig.changes.is_empty());
        members.send(only("me")).unwrap();
        sleep(RETRY).await;
        assert_eq!(rig.changes.try_recv(), Ok(Change::Upsert(far())));
    }

    #[tokio::test]
    async fn a_source_that_cannot_be_read_goes_on_from_its_copy() {
        let folder = tempfile::tempdir().unwrap();
        let feed = || Feed { copy: Some(folder.path().join("test.json")), ..Feed::new(ID) };
        let mut first = start(feed());
        first.list.send(Err("down".into())).unwrap();
        first.listed.wait_for(|is_listed| *is_listed).await.unwrap();
        assert!(first.changes.is_empty(), "an attempt is no list");
        first.list.send(Ok(vec!["a".into()])).unwrap();
        assert_eq!(first.changes.recv().await, Some(only("a")));
        drop(first);
        let mut second = start(feed());
        assert_eq!(second.changes.recv().await, Some(only("a")));
    }
}
