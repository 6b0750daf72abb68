//! A check as it is probed: one allocation, which also stands for its instance.

use std::{
    borrow::Cow,
    hash::{Hash, Hasher},
    ops::Deref,
    sync::Arc,
    time::Duration,
};

use arcstr::ArcStr;

use rollcall_judge::Machine;
use rollcall_model::{
    CheckKey, InstanceId, ServiceName,
    compact::{Blanks, Interner, Pairs, Template},
    hash,
};
use rollcall_probe::{Endpoint, Host, Target};

use super::{CheckSpec, Class, Definition, Instance};
use crate::state::CheckState;

/// One check of one instance: its definition, its target and its current state.
#[derive(Debug)]
pub struct Check {
    /// The instance it probes.
    pub instance: InstanceId,
    /// The probe, prepared for this check's endpoint.
    pub target: Target,
    /// The current state and counters.
    pub slot: CheckState,
    /// What it has in common with other checks, accessible through `Deref`.
    shape: Arc<Shape>,
}

/// What the checks of a class usually have in common. Equal shapes are shared.
#[derive(Debug)]
pub struct Shape {
    /// What is probed.
    pub definition: Arc<Definition>,
    /// The class it is counted in.
    pub class: Arc<Class>,
    /// The service of the instance.
    pub service: ServiceName,
    /// The metadata of the instance.
    pub meta: Arc<Pairs>,
    pub(crate) tags: Arc<[ArcStr]>,
    /// Where the instance listens, as far as that is not where it is probed.
    host: Option<Host>,
    port: Option<u16>,
    consul_id: Option<Template>,
}

impl Shape {
    /// What tells shapes apart. The service follows from the class.
    fn identity(&self) -> impl Hash + Eq {
        let Self { definition, class, service: _, meta, tags, host, port, consul_id } = self;
        (Arc::as_ptr(definition), Arc::as_ptr(class), meta, tags, host, port, consul_id)
    }
}

impl PartialEq for Shape {
    fn eq(&self, other: &Self) -> bool {
        self.identity() == other.identity()
    }
}

impl Eq for Shape {}

impl Hash for Shape {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.identity().hash(state);
    }
}

impl Deref for Check {
    type Target = Shape;

    fn deref(&self) -> &Shape {
        &self.shape
    }
}

fn blanks(instance: &InstanceId) -> Blanks<'_> {
    Blanks { id: instance.as_str(), ..Blanks::default() }
}

impl Check {
    /// A check without any results.
    pub(super) fn new(
        instance: &Instance,
        CheckSpec { definition, endpoint, consul_id }: CheckSpec,
        class: Arc<Class>,
        shapes: &mut Interner<Shape>,
    ) -> Self {
        let own = &instance.endpoint;
        let probed = endpoint.unwrap_or_else(|| own.clone());
        let shape = shapes.share(Shape {
            definition,
            class,
            service: instance.service.clone(),
            meta: Arc::clone(&instance.meta),
            tags: Arc::clone(&instance.tags),
            host: (own.host != probed.host).then(|| own.host.clone()),
            port: (own.port != probed.port).then_some(own.port),
            consul_id: consul_id.map(|id| Template::new(&id, blanks(&instance.id))),
        });
        let target = Target::new(Arc::clone(&shape.definition.probe), probed);
        Self { instance: instance.id.clone(), target, slot: CheckState::default(), shape }
    }

    /// The instance it probes, as it was registered.
    pub fn to_instance(&self) -> Instance {
        let probed = self.target.endpoint();
        let host = self.host.as_ref().unwrap_or(&probed.host).clone();
        Instance {
            id: self.instance.clone(),
            service: self.service.clone(),
            endpoint: Endpoint::new(host, self.port.unwrap_or(probed.port)),
            tags: Arc::clone(&self.tags),
            meta: Arc::clone(&self.meta),
        }
    }

    /// The ids of the instance and the check.
    pub fn key(&self) -> CheckKey {
        CheckKey { instance: self.instance.clone(), check: self.definition.id.clone() }
    }

    /// See [`CheckKey::stable_hash`].
    pub fn stable_hash(&self) -> u64 {
        hash::check(self.instance.as_str(), self.definition.id.as_str())
    }

    /// The check's id in the Consul API, if it was given one.
    pub fn consul_id(&self) -> Option<Cow<'_, str>> {
        self.consul_id.as_ref().map(|id| id.text(blanks(&self.instance)))
    }

    /// The id shown in the Consul API.
    pub fn public_id(&self) -> Cow<'_, str> {
        let derived = || [self.instance.as_str(), self.definition.id.as_str()].join(":").into();
        self.consul_id().unwrap_or_else(derived)
    }

    /// Whether this is the check that a registration describes. `instance` must equal its own.
    pub(super) fn same_as(&self, instance: &Instance, check_spec: &CheckSpec) -> bool {
        self.definition.is_same_as(&check_spec.definition)
            && self.consul_id().as_deref() == check_spec.consul_id.as_deref()
            && self.target.endpoint() == check_spec.endpoint.as_ref().unwrap_or(&instance.endpoint)
    }

    /// Whether the results are pushed instead of probed.
    pub(super) fn is_pushed(&self) -> bool {
        self.definition.probe.pushed().is_some()
    }

    /// Has the class count the time from now on according to the state. Call it after each change of
    /// the last result, of maintenance and of staleness.
    #[doc(hidden)]
    pub fn count_time(&self) {
        self.slot.count_time(&self.class.slot.time, self.sampled_time());
    }

    /// Records the judge's state, and counts the time accordingly.
    pub(crate) fn judged(&self, machine: &Machine) {
        self.slot.judged_and_count_time(machine, &self.class.slot.time, || self.sampled_time());
    }

    /// The time that one result stands for.
    fn sampled_time(&self) -> Duration {
        // A pushed result is no sample: it holds exactly until the next.
        if self.is_pushed() { Duration::ZERO } else { self.definition.schedule.interval }
    }

    /// Whether this check's results also count for the other, which replaces it. Those that are
    /// pushed do not depend on a target.
    pub(super) fn is_continued_by(&self, other: &Self) -> bool {
        self.same_target_as(other) || (self.is_pushed() && other.is_pushed())
    }

    /// Whether both checks probe the same service at the same endpoint, using the same protocol.
    fn same_target_as(&self, other: &Self) -> bool {
        self.service == other.service
            && self.target.endpoint() == other.target.endpoint()
            && self.target.probe_type() == other.target.probe_type()
    }

    /// Whether a result of this check is valid for the other as well: same target, same probe.
    pub fn asks_the_same_as(&self, other: &Self) -> bool {
        self.same_target_as(other) && self.definition.probe == other.definition.probe
    }

    /// Takes over the state of the check that this one replaces, but not its last answer if this one
    /// asks something else.
    pub fn continue_from(&self, before: &Self) {
        self.slot.inherit(&before.slot);
        if !self.is_pushed() && !before.asks_the_same_as(self) {
            self.slot.forget_answer();
        }
    }
}
