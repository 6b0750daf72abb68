//! A cluster whose verdicts go all the way to a chat, a pager and Alertmanager, in paused time.

use rollcall_model::clock::played;
use rollcall_monitor::{
    checks,
    hub::Workloads,
    incidents::Incidents,
    services::{Local, Services},
};
use rollcall_runtime::metrics::Daemon;
use rollcall_sink::{
    observed::Observed,
    testing::{self, run_receivers},
};
use rollcall_source::feed::Source as _;

use super::{cluster::Cluster, *};

/// Publishes verdicts as the hub does.
pub(super) struct Publisher {
    check_table: Arc<CheckTable>,
    handle: Handle,
}

pub(super) struct Notification {
    /// The time since [`NOW`].
    pub(super) at: Millis,
    pub(super) receiver: &'static str,
    pub(super) body: Value,
}

impl Publisher {
    /// Lets a second pass, and publishes its verdicts.
    pub(super) async fn tick(&self, cluster: &mut Cluster) {
        sleep(Duration::from_secs(1)).await;
        let reports = Arc::new(cluster.wait(1).reports.clone());
        let subjects = reports.values().flatten().map(|report| Arc::clone(&report.subject));
        let unknown =
            subjects.filter(|subject| self.check_table.instance(subject.id.as_str()).is_none());
        for found in Instances::new(watch::channel(unknown.collect()).1).instances(&()) {
            self.check_table.put(found.registration, checks::Source::Config);
        }
        self.handle.change(|hub| hub.reports = Some(reports));
    }
}

impl Notification {
    pub(super) fn line(&self) -> String {
        format!("{} {} {}", self.at, self.receiver, self.body)
    }
}

/// What the receivers get during a script that begins at `start`.
pub(super) fn hear(start: Millis, script: impl AsyncFnOnce(&Publisher)) -> Vec<Notification> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    runtime.block_on(Box::pin(async {
        let check_table = Arc::clone(&testing::World::new(&[], None).observed.check_table);
        let hub = Handle::new(Arc::clone(&check_table));
        hub.change(|hub| hub.id = "hub".into());
        let publisher = Publisher { check_table: Arc::clone(&check_table), handle: hub.clone() };
        let _clock = played::begin(Timestamp::from_millis(start));
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let (services, incidents) = (Arc::new(Services::default()), Incidents::default());
        let population =
            Arc::new(Workloads { local: Local::new(Arc::clone(&check_table)), hub: hub.clone() });
        let observed = Observed::new(check_table, None).with_authority(Some(Arc::new(hub)));
        let (metrics, heard) = (Daemon::new(), Mutex::new(Vec::new()));
        let post = |receiver, body| {
            heard.lock().push(Notification { at: clock::now().millis() - NOW, receiver, body });
        };
        tokio::select! {
            biased;
            () = script(&publisher) => {}
            () = services.follow(population, &incidents, &metrics.incidents) => {}
            () = Box::pin(run_receivers(observed, &incidents, folder.path(), post)) => {}
        }
        std::mem::take(&mut *heard.lock())
    }))
}
