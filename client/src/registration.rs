//! Keeps an instance registered: at the first registry, and at the second while that is unavailable.

use std::{collections::HashMap, convert::Infallible, time::Duration};

use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
    time::sleep,
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Code, Status};

use crate::{
    Error,
    backoff::{Backoff, LONGEST},
    client::Settings,
    instance::DATACENTER,
    proto,
    registry::{Outcome, Registry, ended, in_time},
};

const DEFAULT_TTL: Duration = Duration::from_secs(30);
const MIN_TTL: Duration = Duration::from_secs(2);

/// How long the first and the second registry keep an instance that is critical.
const DEREGISTER_AFTER: [Duration; 2] = [Duration::from_secs(600), Duration::from_secs(60)];

/// An instance to register.
#[derive(Debug, Clone)]
#[must_use]
pub struct Service {
    name: String,
    id: String,
    host: String,
    port: u16,
    tags: Vec<String>,
    meta: HashMap<String, String>,
    ttl: Duration,
}

impl Service {
    /// An instance of the service `name`, which others reach at this host and port.
    pub fn new(name: impl Into<String>, host: impl Into<String>, port: u16) -> Self {
        let (name, host) = (name.into(), host.into());
        let id = format!("{name}-{host}-{port}");
        Self { name, id, host, port, tags: Vec::new(), meta: HashMap::new(), ttl: DEFAULT_TTL }
    }

    /// Its id. Default: `name-host-port`.
    pub fn id(self, id: impl Into<String>) -> Self {
        Self { id: id.into(), ..self }
    }

    /// Adds a tag.
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.tags.push(tag.into());
        self
    }

    /// Adds metadata.
    pub fn meta(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.meta.insert(key.into(), value.into());
        self
    }

    /// How long it counts as alive without a heartbeat; half as long at the second registry. Three
    /// are sent in that time. Default: 30 s; at least 2 s.
    pub fn ttl(self, ttl: Duration) -> Self {
        Self { ttl, ..self }
    }

    fn request(&self, ttl: Duration, deregister_after: Duration) -> proto::RegisterRequest {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        proto::RegisterRequest {
            service: self.name.clone(),
            id: self.id.clone(),
            address: self.host.clone(),
            port: self.port.into(),
            tags: self.tags.clone(),
            meta: self.meta.clone(),
            ttl_ms: millis(ttl),
            deregister_after_ms: millis(deregister_after),
        }
    }
}

/// What an instance reports about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// It is well.
    Passing,
    /// It takes calls, but needs attention.
    Warning,
    /// It must not be called.
    Critical,
}

/// Where an instance's heartbeats arrive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Listing {
    /// At the first registry.
    First,
    /// At the second registry, since the first is unavailable.
    Second,
    /// Nowhere. This is the error of the first registry.
    Nowhere(Error),
}

/// A registered instance. Dropping it deregisters in the background, if the runtime lives long enough.
#[derive(Debug)]
#[must_use = "the instance is deregistered when this is dropped"]
pub struct Registration {
    heartbeat: watch::Sender<proto::HeartbeatRequest>,
    first: watch::Receiver<Outcome<()>>,
    second: Option<watch::Receiver<Outcome<()>>>,
    task: JoinHandle<Result<(), Error>>,
    stop: DropGuard,
}

impl Registration {
    pub(crate) async fn start(settings: &Settings, mut service: Service) -> Result<Self, Error> {
        if service.ttl < MIN_TTL {
            return Err(Error::Config(format!("the TTL must be at least {MIN_TTL:?}")));
        }
        if service.id.is_empty() {
            return Err(Error::Config("the id must not be empty".to_owned()));
        }
        if let Some(name) = &settings.datacenter {
            service.meta.entry(DATACENTER.to_owned()).or_insert_with(|| name.clone());
        }
        let heartbeat = watch::Sender::new(message(Health::Passing, String::new()));
        let lease = |registry: &Registry, ttl, deregister_after| Lease {
            registry: registry.clone(),
            request: service.request(ttl, deregister_after),
            heartbeat: heartbeat.subscribe(),
            outcome: watch::Sender::new(None),
            is_registered: false,
        };
        let first = lease(&settings.first, service.ttl, DEREGISTER_AFTER[0]);
        let second = settings.second.as_ref();
        let second = second.map(|second| lease(second, service.ttl / 2, DEREGISTER_AFTER[1]));
        let stop = CancellationToken::new();
        let mut this = Self {
            heartbeat,
            first: first.outcome.subscribe(),
            second: second.as_ref().map(|second| second.outcome.subscribe()),
            task: crate::spawn(run(first, second, stop.clone())),
            stop: stop.drop_guard(),
        };
        match (decided(&mut this.first).await, &mut this.second) {
            (Some(Err(refused @ Error::Refused { .. })), _) => return Err(refused),
            (Some(Err(_)), Some(second)) => drop(decided(second).await),
            _ => {}
        }
        Ok(this)
    }

    /// Reports this at once, and with every heartbeat from now on.
    pub fn report(&self, health: Health, output: impl Into<String>) {
        self.heartbeat.send_replace(message(health, output.into()));
    }

    /// Where its heartbeats arrive at the moment.
    pub fn listing(&self) -> Listing {
        let Some(Err(error)) = self.first.borrow().clone() else { return Listing::First };
        let is_alive = |second: &watch::Receiver<Outcome<()>>| *second.borrow() == Some(Ok(()));
        if self.second.as_ref().is_some_and(is_alive) {
            Listing::Second
        } else {
            Listing::Nowhere(error)
        }
    }

    /// Removes the instance from both registries. One that cannot be reached lets it expire.
    pub async fn deregister(self) -> Result<(), Error> {
        drop(self.stop);
        match self.task.await {
            Ok(result) => result,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => Err(Error::Config("the runtime of the registration has ended".to_owned())),
        }
    }
}

fn message(health: Health, output: String) -> proto::HeartbeatRequest {
    let health = match health {
        Health::Passing => proto::Health::Passing,
        Health::Warning => proto::Health::Warning,
        Health::Critical => proto::Health::Critical,
    };
    proto::HeartbeatRequest { check_id: String::new(), health: health.into(), output }
}

/// Waits for the first outcome.
async fn decided(outcome: &mut watch::Receiver<Outcome<()>>) -> Outcome<()> {
    outcome.wait_for(Option::is_some).await.ok()?.clone()
}

/// Keeps both leases until `stop`, and then releases them.
async fn run(
    mut first: Lease,
    mut second: Option<Lease>,
    stop: CancellationToken,
) -> Result<(), Error> {
    let outcome = first.outcome.subscribe();
    let standing_by = async {
        if let Some(second) = &mut second {
            second.stand_by(outcome).await;
        }
    };
    stop.run_until_cancelled(Box::pin(async { tokio::join!(first.keep(), standing_by) })).await;
    let releasing = async {
        match &mut second {
            Some(second) => second.release().await,
            None => Ok(()),
        }
    };
    let (at_first, at_second) = tokio::join!(first.release(), releasing);
    at_first.and(at_second)
}

/// The registration at one registry.
#[derive(Debug)]
struct Lease {
    registry: Registry,
    request: proto::RegisterRequest,
    heartbeat: watch::Receiver<proto::HeartbeatRequest>,
    outcome: watch::Sender<Outcome<()>>,
    is_registered: bool,
}

impl Lease {
    fn ttl(&self) -> Duration {
        Duration::from_millis(self.request.ttl_ms)
    }

    /// Registers and sends heartbeats, again and again. Never returns.
    async fn keep(&mut self) {
        // A registry that has restarted waits for one TTL, which a pause must not outlast.
        let mut backoff = Backoff::up_to(self.ttl() / 2);
        loop {
            let Err(status) = Box::pin(self.beat(&mut backoff)).await;
            // The id belongs to somebody else, whose instance must stay.
            self.is_registered &= status.code() != Code::AlreadyExists;
            self.registry.note(&self.outcome, Err(self.registry.error(&status)));
            sleep(backoff.pause()).await;
        }
    }

    /// Registers, since the registry may have lost the instance, and sends heartbeats on one stream.
    async fn beat(&mut self, backoff: &mut Backoff) -> Result<Infallible, Status> {
        let mut client = self.registry.connect();
        let request = self.registry.request(self.request.clone());
        let check_id = in_time(client.register(request)).await?.into_inner().check_id;
        self.is_registered = true;
        let (sender, receiver) = mpsc::channel(1);
        let request = self.registry.request(ReceiverStream::new(receiver));
        let mut answers = in_time(client.heartbeat(request)).await?.into_inner();
        let interval = self.ttl() / 3;
        loop {
            let mut heartbeat = self.heartbeat.borrow_and_update().clone();
            heartbeat.check_id.clone_from(&check_id);
            // If the stream has ended, its answers say why.
            drop(sender.try_send(heartbeat));
            in_time(answers.message()).await?.ok_or_else(ended)?;
            self.registry.note(&self.outcome, Ok(()));
            backoff.reset();
            tokio::select! {
                () = sleep(interval) => {}
                Ok(()) = self.heartbeat.changed() => {}
                end = answers.message() => return Err(end.err().unwrap_or_else(ended)),
            }
        }
    }

    /// Keeps this lease while the first registry is unavailable, and releases it in between.
    async fn stand_by(&mut self, mut first: watch::Receiver<Outcome<()>>) {
        loop {
            tokio::select! {
                () = until(&mut first, |now| matches!(now, Some(Err(Error::Unavailable { .. })))) => {}
                () = self.clean_up() => {}
            }
            tokio::select! {
                () = until(&mut first, |now| *now == Some(Ok(()))) => {}
                () = self.keep() => {}
            }
            self.outcome.send_replace(None);
        }
    }

    /// Tries to deregister until that has worked. Never returns.
    async fn clean_up(&mut self) {
        let mut backoff = Backoff::up_to(LONGEST);
        while self.release().await.is_err() {
            sleep(backoff.pause()).await;
        }
        std::future::pending::<()>().await;
    }

    /// Deregisters, if it is registered.
    async fn release(&mut self) -> Result<(), Error> {
        if self.is_registered {
            let request = proto::DeregisterRequest { id: self.request.id.clone() };
            let (mut client, request) = (self.registry.connect(), self.registry.request(request));
            match Box::pin(in_time(client.deregister(request))).await {
                Err(status) if status.code() != Code::NotFound => {
                    return Err(self.registry.error(&status));
                }
                Ok(_) | Err(_) => self.is_registered = false,
            }
        }
        Ok(())
    }
}

async fn until(outcome: &mut watch::Receiver<Outcome<()>>, holds: fn(&Outcome<()>) -> bool) {
    // The sender lives as long as the task that waits here.
    drop(outcome.wait_for(holds).await);
}
