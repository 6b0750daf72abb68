//! Plays a script to daemons without sockets, and notes what their receivers get.
//!
//! In a cluster, the instances are dealt out among the daemons, and the first daemon sends the messages.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU32,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::future::{OptionFuture, join_all};
use serde_json::Value;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;

use rollcall_cluster::shared::{
    Catalog,
    testing::{Common, Member},
};
use rollcall_judge::{Thresholds, Verdict};
use rollcall_model::{
    Answer, Certificate, Observation, Outcome, Pace, Reason, Schedule,
    clock::{self, Timestamp, played},
    hash,
};
use rollcall_monitor::{
    Monitor,
    availability::ServiceInfos,
    checks::{
        CheckSpec, CheckTable, CommandSenders, Definition, Instance, Registration,
        checkpoint::Checkpoint,
    },
    events::Log,
    incidents::{Incidents, rechecks},
    mutes::Selector,
    services::{Local, Services, population::Population},
};
use rollcall_probe::{Endpoint, Held, Probe, ProbeSpec, Prober, Target, http::HttpSpec};
use rollcall_runtime::metrics::Daemon;
use rollcall_scheduler as scheduler;

use super::{
    availability::Views,
    lookout,
    rate_limits::ProxyState,
    script::{Act, Dice, Fault, Ms, REMIND_EVERY, Script, Site, Team},
    teams,
};
use crate::{
    alertmanager::testing::run_posting,
    messages::{Audience, Severity, testing::run_messages},
    observed::Observed,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Receiver {
    Pager,
    /// With the shipped routes.
    Alertmanager,
}

/// Somebody is woken, and later told that it is over.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) receiver: Receiver,
    key: String,
    pub(super) rang: Ms,
    /// The services that it has named, each with when it first did.
    pub(super) services: BTreeMap<String, Ms>,
    /// The most that one message has counted, named or not.
    pub(super) size: usize,
    pub(super) ended: Option<Ms>,
    /// What it said when it rang.
    pub(super) cause: String,
    /// The titles of a pager's messages or the summaries of alerts, each with its time.
    pub(super) titles: Vec<(Ms, String)>,
}

/// A message to the chat.
#[derive(Debug)]
pub(super) struct Said {
    pub(super) at: Ms,
    pub(super) key: String,
    pub(super) event: String,
    pub(super) is_critical: bool,
    pub(super) services: Vec<String>,
    pub(super) ack_id: String,
    pub(super) acknowledged_by: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct Heard {
    pub(super) chat: Vec<Said>,
    /// When the daemon has accepted an acknowledgement, and for which service.
    pub(super) acknowledged: Vec<(Ms, &'static str)>,
    pub(super) pages: Vec<Page>,
    /// When the chat has called a service resolved.
    pub(super) resolved: Vec<(Ms, String)>,
    /// By instance.
    pub(super) probes: BTreeMap<usize, usize>,
    /// The length of the last outage by the start and the end of its alert.
    pub(super) alert_lasted: Option<Ms>,
    /// The services of which Alertmanager has heard that they are now down, each with when.
    pub(super) now_down: BTreeMap<String, Ms>,
    pub(super) last_verdict: Ms,
    /// By service, if the script has the daemon keep them.
    pub(super) downtimes: BTreeMap<&'static str, Views>,
    pub(super) proxy: ProxyState,
    pub(super) log: Vec<String>,
    /// Every message and alert, whole, with its time and its receiver.
    pub(super) record: Vec<String>,
    /// What the chat and the pager of each team have heard.
    pub(super) teams: BTreeMap<&'static str, Self>,
    /// The labels of the alerts that fire, by their group.
    groups: BTreeMap<String, BTreeSet<String>>,
    /// Whether a page has had alerts of one service with different labels of that service.
    pub(super) has_relabelled_page: bool,
}

impl Heard {
    fn open(&mut self, (receiver, key): (Receiver, &str)) -> Option<&mut Page> {
        self.pages.iter_mut().find(|it| (it.receiver, &*it.key, it.ended) == (receiver, key, None))
    }

    fn trigger(&mut self, page: (Receiver, &str), services: Vec<String>, cause: String, at: Ms) {
        if self.open(page).is_none() {
            let (receiver, key, services) = (page.0, page.1.to_owned(), BTreeMap::new());
            self.log.push(format!("{at} {receiver:?} rings for {key}: {cause}"));
            self.pages.push(Page {
                receiver,
                key,
                rang: at,
                services,
                size: 0,
                ended: None,
                cause,
                titles: Vec::new(),
            });
        }
        for service in services {
            self.open(page).unwrap().services.entry(service).or_insert(at);
        }
    }

    fn end(&mut self, page: (Receiver, &str), at: Ms) {
        if let Some(open) = self.open(page) {
            open.ended = Some(at);
            self.log.push(format!("{at} {:?} ends {}", page.0, page.1));
        }
    }

    pub(super) fn message_to_pager(&mut self, message: &Value, at: Ms) {
        let page = (Receiver::Pager, message["key"].as_str().unwrap());
        let is_last = message["event"] == "ended" || message["event"] == "merged";
        self.log.push(format!("{at} pager: {}", message["title"]));
        if is_last || message["memory"]["rings_again"] == true {
            self.end(page, at);
        }
        if !is_last {
            self.trigger(page, services(message), message["cause"].to_string(), at);
            let more = usize::try_from(message["more_services"].as_u64().unwrap()).unwrap();
            let open = self.open(page).unwrap();
            open.titles.push((at, message["title"].as_str().unwrap().to_owned()));
            open.size = open.size.max(services(message).len() + more);
        }
    }

    pub(super) fn message_to_chat(&mut self, message: &Value, at: Ms) {
        self.log.push(format!("{at} chat: {}", message["title"]));
        let acknowledged_by = message["acknowledged_by"].as_str().map(str::to_owned);
        let [key, event, ack_id] =
            ["key", "event", "ack_id"].map(|it| message[it].as_str().unwrap().to_owned());
        let is_critical = message["severity"] == "critical";
        self.chat.push(Said {
            at,
            key,
            event,
            is_critical,
            services: services(message),
            ack_id,
            acknowledged_by,
        });
        if message["title"].as_str().unwrap().starts_with("Resolved") {
            self.resolved.extend(services(message).into_iter().map(|it| (at, it)));
        }
    }

    pub(super) fn alert(&mut self, alert: &Value, fires: bool, at: Ms) {
        self.record.push(format!("{at} {} {alert}", if fires { "alert" } else { "alert-end" }));
        let labels = &alert["labels"];
        let service = labels["service_name"].as_str().unwrap();
        let key = labels["incident"].as_str().unwrap_or(service);
        let (group, page) =
            (self.groups.entry(key.to_owned()).or_default(), (Receiver::Alertmanager, key));
        if labels["severity"] != "critical" {
            return;
        }
        if fires {
            let mut known = group.iter().map(|it| serde_json::from_str::<Value>(it).unwrap());
            self.has_relabelled_page |=
                known.any(|it| it["service_name"] == service && it["shift"] != labels["shift"]);
            group.insert(labels.to_string());
            if let Some(service) = labels["now_down"].as_str() {
                self.now_down.entry(service.to_owned()).or_insert(at);
            }
            self.trigger(
                page,
                vec![service.to_owned()],
                alert["annotations"]["cause"].to_string(),
                at,
            );
            let summary = alert["annotations"]["summary"].as_str().unwrap();
            self.open(page).unwrap().titles.push((at, summary.to_owned()));
        } else if group.remove(&labels.to_string()) && group.is_empty() {
            let [start, end] = ["startsAt", "endsAt"].map(|it| {
                alert[it].as_str().unwrap().parse::<jiff::Timestamp>().unwrap().as_millisecond()
            });
            self.alert_lasted = Some(end - start);
            self.end(page, at);
        }
    }
}

fn services(message: &Value) -> Vec<String> {
    let all = message["services"].as_array().unwrap().iter();
    all.map(|it| it["name"].as_str().unwrap().to_owned()).collect()
}

/// The fleet, as probes meet it, and the receivers.
#[derive(Debug, Clone)]
struct World {
    script: Arc<Script>,
    began: Instant,
    heard: Arc<Mutex<Heard>>,
    cluster: Option<Arc<Common>>,
}

pub(super) fn duration(time: Ms) -> Duration {
    Duration::from_millis(time.unsigned_abs())
}

fn instance(target: &Target) -> usize {
    usize::from(target.endpoint().port) - 1
}

fn certificate_of(site: Site, has_expired: bool) -> Arc<Certificate> {
    let expiry = Timestamp::from_seconds(if has_expired { 1_700_000_000 } else { 3_000_000_000 });
    Arc::new(Certificate {
        start: Timestamp::from_seconds(1_690_000_000),
        expiry,
        chain_expiry: expiry,
        is_for_name: true,
        subject: format!("CN=c{}", site.certificate).into(),
        issuer: "CN=authority".into(),
    })
}

impl Prober for World {
    async fn probe(&self, target: &Target, timeout: Duration) -> Observation {
        let (instance, now, started) = (instance(target), self.now(), clock::now());
        *self.heard.lock().unwrap().probes.entry(instance).or_default() += 1;
        let draw = self.script.seed << 40 ^ (instance as u64) << 32 ^ now.unsigned_abs();
        let status = |of_1000| {
            if Dice::new(draw).within(0..1000) < of_1000 {
                (Outcome::Failure(Reason::Status), Answer::Http(500))
            } else {
                (Outcome::Success, Answer::Http(200))
            }
        };
        let (takes, (outcome, answer)) = match self.script.fault(instance, now) {
            None if Dice::new(!draw).within(0..1000) < self.script.slow_noise => {
                (timeout * 3 / 4, status(0))
            }
            None => (duration(3), status(self.script.noise)),
            Some(Fault::Takes(usual)) => {
                let takes = duration(Dice::new(draw).within(usual * 3 / 4..usual * 5 / 4));
                let late = (Outcome::Failure(Reason::TimeoutResponse), Answer::None);
                if takes < timeout { (takes, status(0)) } else { (timeout, late) }
            }
            Some(Fault::Errs(of_1000)) => (duration(3), status(of_1000)),
            Some(Fault::Refuses) => {
                (duration(1), (Outcome::Failure(Reason::ConnectionRefused), Answer::None))
            }
            Some(Fault::BadGateway) => {
                (duration(3), (Outcome::Failure(Reason::Status), Answer::Http(502)))
            }
            Some(Fault::HasExpired) => {
                (duration(3), (Outcome::Failure(Reason::TlsExpired), Answer::None))
            }
            Some(Fault::HasNoName) => (duration(3), (Outcome::Failure(Reason::Dns), Answer::None)),
            Some(Fault::IsSilent) => {
                (timeout, (Outcome::Failure(Reason::TimeoutConnect), Answer::None))
            }
        };
        let (outcome, answer) =
            self.script.proxy.relay(&mut self.heard.lock().unwrap().proxy, now, (outcome, answer));
        sleep(takes).await;
        let own = &self.script.instances[instance];
        let site = own.site.filter(|_| outcome.reason() != Some(Reason::Dns));
        let peer = site.map(|it| lookout::address_of(own.host, it));
        let has_expired = outcome.reason() == Some(Reason::TlsExpired);
        let certificate = site.filter(|_| has_expired || answer != Answer::None);
        let certificate = certificate.map(|it| certificate_of(it, has_expired));
        Observation { answer, peer, certificate, ..Observation::new(started, takes, outcome) }
    }

    async fn hold(&self, target: &Target, _: Duration, life: Duration) -> Held {
        let (instance, now) = (&self.script.instances[instance(target)], self.now());
        if !self.script.service(instance.service).keeps_connections {
            return Held::Expired;
        }
        let crashes =
            instance.faults.iter().filter(|(span, it)| *it == Fault::Refuses && span.end > now);
        let lives =
            crashes.map(|(span, _)| duration((span.start - now).max(0))).fold(life, Duration::min);
        sleep(lives).await;
        if lives < life { Held::Cut(lives) } else { Held::Expired }
    }
}

/// What is done to a daemon, and what it outlives.
struct Operator {
    daemon: usize,
    acts: std::vec::IntoIter<(Ms, Act)>,
    renames: usize,
    checkpoint: Checkpoint,
}

/// The parts of a daemon that its operator works with.
#[derive(Clone, Copy)]
struct Running<'a> {
    table: &'a CheckTable,
    incidents: &'a Incidents,
    member: Option<&'a Member>,
}

pub(super) fn play(script: &Script) -> Heard {
    // In memory where that is possible, since the daemon syncs its files.
    let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let wall = Dice::new(script.seed).within(1_800_000_000_000..1_900_000_000_000);
        let _clock = played::begin(Timestamp::from_millis(wall));
        let world = World {
            script: Arc::new(script.clone()),
            began: Instant::now(),
            heard: Arc::default(),
            cluster: (script.peers > 0).then(Common::new),
        };
        let registrations =
            script.instances.iter().flat_map(|it| [it.registered.start, it.registered.end]);
        let windows = script.windows.iter().flat_map(|(_, span)| [span.start, span.end]);
        let reloads = registrations
            .chain(windows)
            .chain(script.relabelled)
            .filter(|at| (1..script.length).contains(at))
            .map(|at| (at, Act::Reload));
        let mut acts: Vec<_> = reloads.chain(script.acts.iter().copied()).collect();
        acts.sort_by_key(|(at, _)| *at);
        let daemons = (0..=script.peers).map(|daemon| {
            let (acts, checkpoint) = (acts.clone().into_iter(), Checkpoint::default());
            let operator = Operator { daemon, acts, renames: 0, checkpoint };
            world.keep_daemon(operator, folder.path().join(daemon.to_string()))
        });
        join_all(daemons).await;
        let heard = std::mem::take(&mut *world.heard.lock().unwrap());
        // Several tests make different scripts from one seed.
        let name = format!("daemon-{}-{:x}", script.seed, hash::check("", &format!("{script:?}")));
        rollcall_testing::record::write(&name, &heard.record);
        heard
    })
}

impl World {
    fn now(&self) -> Ms {
        Ms::try_from(self.began.elapsed().as_millis()).unwrap()
    }

    async fn keep_daemon(&self, mut operator: Operator, folder: PathBuf) {
        std::fs::create_dir(&folder).unwrap();
        while let Some(away) = Box::pin(self.run_daemon(&mut operator, &folder)).await {
            sleep(duration(away)).await;
        }
    }

    /// Runs a daemon until the world ends, or it is to restart. Returns for how long it is then away.
    async fn run_daemon(&self, operator: &mut Operator, folder: &Path) -> Option<Ms> {
        let ((sender, commands), metrics) = (mpsc::channel(16), Daemon::new());
        let checkpoint = std::mem::take(&mut operator.checkpoint);
        let table = Arc::new(CheckTable::new(checkpoint, CommandSenders::probed(sender)));
        let (events, stop) = (Log::new(1000), CancellationToken::new());
        let monitor = Monitor::new(Arc::clone(&table), events.clone(), metrics.clone());
        let mut probing = scheduler::testing::run(self.clone(), monitor, commands);
        probing.spawn(
            "lookout",
            lookout::run(Arc::clone(&self.script), self.began, Arc::clone(&table)),
        );
        let (services, incidents) = (Arc::new(Services::default()), Incidents::default());
        services.set_notify_after(duration(self.script.notify_after));
        services.set_labels(teams::label_keys(), None);
        incidents.load(folder).await;
        let keeps_availability = self.script.keeps_availability;
        if keeps_availability {
            services.load(folder).await;
        }
        let (name, is_sender) = (format!("d{}", operator.daemon), operator.daemon == 0);
        let member = self.cluster.as_ref();
        let member =
            member.map(|it| it.join(&name, Arc::clone(&table), (events.clone(), metrics.clone())));
        let daemon = Running { table: &table, incidents: &incidents, member: member.as_ref() };
        self.configure(daemon, operator).await;

        let judging = async {
            let waking = async {
                let mut coming = events.follow(u64::MAX).1;
                while let Some(Ok(event)) = coming.next().await {
                    let (heard, it) = (&mut self.heard.lock().unwrap(), &event.transition);
                    heard.last_verdict = self.now();
                    if self.now() > 15_000 {
                        heard.log.push(format!("{}   {} is {}", self.now(), it.key, it.to));
                    }
                    services.wake();
                }
            };
            let population: Arc<dyn Population> = match &member {
                Some(member) => Arc::new(Catalog::new(Arc::clone(&member.shared))),
                None => Arc::new(Local::new(Arc::clone(&table))),
            };
            let sampling = services.follow(population, &incidents, &metrics.incidents);
            tokio::join!(biased; sampling, waking, rechecks::run(&incidents, &table));
        };
        let operating = async {
            let away = self.operate(operator, daemon).await;
            operator.checkpoint = table.snapshot();
            for service in self.script.services.iter().filter(|_| keeps_availability) {
                let downtimes = &mut self.heard.lock().unwrap().downtimes;
                downtimes.entry(service.name).or_default().read(&services, service.name);
            }
            stop.cancel();
            away
        };
        let heard = || self.heard.lock().unwrap();
        let cluster = member.as_ref().map(|it| Arc::clone(&it.shared) as _);
        let observed = (Observed::new(Arc::clone(&table), cluster), events.follow(u64::MAX).1);
        let all = [None].into_iter().chain(self.script.teams.iter().map(Some));
        let messaging = join_all(all.map(|team| self.tell(team, (&incidents, folder), &stop)));
        let (away, ..) = tokio::join!(biased;
            operating,
            incidents.save(folder, &stop),
            OptionFuture::from(keeps_availability.then(|| services.keep(folder, ServiceInfos::new, &stop))),
            OptionFuture::from(member.as_ref().map(|it| it.run(&stop))),
            stop.run_until_cancelled(judging),
            OptionFuture::from(is_sender.then_some(messaging)),
            run_posting(observed, (incidents.clone(), folder.to_owned()), &stop, |it, fires| heard().alert(&it, fires, self.now())),
        );
        away
    }

    /// Runs the pager and the chat of a team, or those that hear of everything.
    async fn tell(
        &self,
        team: Option<&Team>,
        (incidents, folder): (&Incidents, &Path),
        stop: &CancellationToken,
    ) {
        let selection = team.map(|it| teams::selection(&self.script, it.name)).unwrap_or_default();
        let chat = Audience {
            selection,
            remind_every: Some(duration(REMIND_EVERY)),
            ..Audience::default()
        };
        let pager = Audience {
            min_severity: Severity::Critical,
            is_pager: true,
            delay: duration(team.map_or(0, |it| it.delay)),
            remind_every: None,
            ..chat.clone()
        };
        let run = async |kind: &str, audience, hear: fn(&mut Heard, &Value, Ms)| {
            let name = format!("{kind}{}", team.map_or("", |team| team.name));
            let file = folder.join(&name);
            let post = |message: Value| {
                let all = &mut *self.heard.lock().unwrap();
                all.record.push(format!("{} {name} {message}", self.now()));
                let own = match team {
                    Some(team) => all.teams.entry(team.name).or_default(),
                    None => all,
                };
                hear(own, &message, self.now());
            };
            run_messages((incidents.clone(), audience), file, stop, post).await;
        };
        tokio::join!(biased; run("pager", pager, Heard::message_to_pager), run("chat", chat, Heard::message_to_chat));
    }

    async fn operate(&self, operator: &mut Operator, daemon: Running<'_>) -> Option<Ms> {
        while let Some((at, act)) = operator.acts.next() {
            sleep_until(self.began + duration(at)).await;
            match act {
                Act::Restart(away) if self.has(operator, usize::try_from(at).unwrap()) => {
                    return Some(away);
                }
                Act::RenameChecks => operator.renames += 1,
                Act::Acknowledge(service) if operator.daemon == 0 => {
                    self.acknowledge(daemon.incidents, service).await;
                }
                Act::AcknowledgeAs(team) if operator.daemon == 0 => {
                    teams::acknowledge(
                        (&self.script, team),
                        daemon.incidents,
                        &self.heard,
                        self.now(),
                    )
                    .await;
                }
                Act::Restart(_) | Act::Reload | Act::Acknowledge(_) | Act::AcknowledgeAs(_) => {}
            }
            self.configure(daemon, operator).await;
        }
        sleep_until(self.began + duration(self.script.length)).await;
        None
    }

    /// Whether what has this number is dealt to a daemon.
    fn has(&self, operator: &Operator, number: usize) -> bool {
        number % (self.script.peers + 1) == operator.daemon
    }

    async fn acknowledge(&self, incidents: &Incidents, service: &'static str) {
        let present = incidents.present();
        let found = present.history.incidents().find(|incident| {
            let member = incident.services.get(service);
            member.is_some_and(|it| it.ended.is_none() && it.dependency.is_none())
        });
        let Some(incident) = found else { return };
        incidents.acknowledge((incident, None), "ada", "").await.unwrap();
        let mut heard = self.heard.lock().unwrap();
        heard.acknowledged.push((self.now(), service));
        heard.log.push(format!("{} {service} is acknowledged", self.now()));
    }

    async fn configure(
        &self,
        Running { table, incidents, member }: Running<'_>,
        operator: &Operator,
    ) {
        let (script, now) = (&self.script, self.now());
        let open = script.windows.iter().filter(|(_, span)| span.contains(&now));
        let selector = |(name, _): &(&str, _)| Selector {
            services: vec![(*name).to_owned()],
            ..Selector::default()
        };
        incidents.mutes.set(open.map(selector).collect());
        let definition = Arc::new(definition(&format!("http{}", operator.renames), script));
        let present = script
            .instances
            .iter()
            .enumerate()
            .filter(|(index, it)| it.registered.contains(&now) && self.has(operator, *index));
        let registrations = present.map(|(index, it)| {
            let declares = script.service(it.service).declares.join(",");
            let name = it.site.map(|site| format!("{}.d{}.test", it.service, site.domain));
            let zone = it.site.map(|site| ("zone".into(), format!("z{}", site.zone).into()));
            let instance = Instance {
                id: script.id(index).parse().unwrap(),
                service: it.service.parse().unwrap(),
                endpoint: Endpoint {
                    host: name.unwrap_or_else(|| format!("10.0.0.{}", it.host)).parse().unwrap(),
                    port: u16::try_from(index + 1).unwrap(),
                },
                tags: Arc::default(),
                meta: Arc::new(
                    [("depends_on".into(), declares.into())]
                        .into_iter()
                        .chain(zone)
                        .chain(teams::labels(script, it.service, now))
                        .collect(),
                ),
            };
            let check =
                CheckSpec { definition: Arc::clone(&definition), endpoint: None, consul_id: None };
            Registration { instance, checks: vec![check] }
        });
        let registrations: Vec<_> = registrations.collect();
        match member {
            Some(member) => member.agent.reconciler.configure(registrations).await,
            None => table.replace(registrations).await,
        };
    }
}

/// An HTTP check with the default settings, unless the script has others.
fn definition(id: &str, script: &Script) -> Definition {
    let mut pace = Pace::default();
    pace.max_backoff = script.max_backoff.unwrap_or(pace.max_backoff);
    let three = NonZeroU32::new(3).unwrap();
    Definition {
        id: id.parse().unwrap(),
        name: None,
        notes: None,
        probe: Arc::new(Probe::new(&ProbeSpec::Http(HttpSpec::default())).unwrap()),
        schedule: Schedule {
            interval: script.interval.map_or(Duration::from_secs(10), duration),
            timeout: Duration::from_secs(2),
            jitter: Schedule::DEFAULT_JITTER,
            initial_delay: Duration::ZERO,
            pace,
        },
        thresholds: Thresholds::new(NonZeroU32::MIN, three, three).unwrap(),
        initial: Verdict::Unknown,
        slo_objective: Definition::DEFAULT_OBJECTIVE,
    }
}
