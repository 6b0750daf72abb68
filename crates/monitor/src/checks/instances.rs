//! All instances with their checks, by id and by service.

use std::{collections::BTreeMap, mem, ops::Bound, slice, sync::Arc};

use rollcall_model::{
    CheckId, InstanceId, ServiceName,
    compact::{Lookup, Pairs, Slab, Sorted},
};

use super::{Check, Instance, Source};

/// An instance with its source and its checks, in two words. Each check knows its instance.
#[derive(Debug, Clone)]
pub(super) enum InstanceChecks {
    Unchecked(Source, Box<Instance>),
    One(Source, Arc<Check>),
    /// Boxed twice to take up only one word.
    Many(Source, Box<Box<[Arc<Check>]>>),
}

impl InstanceChecks {
    /// `checks` must be those of `instance`, ordered by id.
    pub(super) fn new(source: Source, instance: Instance, checks: Vec<Arc<Check>>) -> Self {
        match <[_; 1]>::try_from(checks) {
            Ok([one]) => Self::One(source, one),
            Err(none) if none.is_empty() => Self::Unchecked(source, Box::new(instance)),
            Err(many) => Self::Many(source, Box::new(many.into())),
        }
    }

    pub(super) const fn source(&self) -> Source {
        let (Self::Unchecked(source, _) | Self::One(source, _) | Self::Many(source, _)) = self;
        *source
    }

    /// The checks, ordered by id.
    pub(super) fn checks(&self) -> &[Arc<Check>] {
        match self {
            Self::Unchecked(..) => &[],
            Self::One(_, one) => slice::from_ref(one),
            Self::Many(_, many) => many,
        }
    }

    /// Where the check with this id is among the checks, or where it belongs.
    pub(super) fn search(&self, id: &CheckId) -> Result<usize, usize> {
        self.checks().binary_search_by(|check| check.definition.id.cmp(id))
    }

    /// The check with this id.
    pub(super) fn check(&self, id: &CheckId) -> Option<&Arc<Check>> {
        Some(&self.checks()[self.search(id).ok()?])
    }

    /// Changes the checks, which must remain in order.
    fn edit(&mut self, change: impl FnOnce(&mut Vec<Arc<Check>>)) {
        let (source, instance) = (self.source(), self.to_instance());
        let mut checks = match self {
            Self::Many(_, many) => mem::take(&mut **many).into_vec(),
            Self::Unchecked(..) | Self::One(..) => self.checks().to_vec(),
        };
        change(&mut checks);
        *self = Self::new(source, instance, checks);
    }

    pub(super) fn id(&self) -> &InstanceId {
        let Self::Unchecked(_, instance) = self else { return &self.checks()[0].instance };
        &instance.id
    }

    pub(super) fn service(&self) -> &ServiceName {
        let Self::Unchecked(_, instance) = self else { return &self.checks()[0].service };
        &instance.service
    }

    pub(super) fn meta(&self) -> &Pairs {
        let Self::Unchecked(_, instance) = self else { return &self.checks()[0].meta };
        &instance.meta
    }

    pub(super) fn to_instance(&self) -> Instance {
        let Self::Unchecked(_, instance) = self else { return self.checks()[0].to_instance() };
        Instance::clone(instance)
    }
}

/// All instances.
#[derive(Debug, Default)]
pub(super) struct Instances {
    all: Slab<InstanceChecks>,
    by_id: Lookup,
    /// Each ordered by id.
    services: BTreeMap<ServiceName, Sorted>,
}

impl Instances {
    pub(super) fn is_empty(&self) -> bool {
        self.services.is_empty()
    }

    /// The instance with this id.
    pub(super) fn get(&self, id: &str) -> Option<&InstanceChecks> {
        Some(&self.all[self.position(id)?])
    }

    /// Adds an instance, in place of any with its id.
    pub(super) fn put(&mut self, existing: InstanceChecks) {
        match self.position(existing.id().as_str()) {
            Some(at) if self.all[at].service() == existing.service() => {
                return self.all[at] = existing;
            }
            Some(_) => drop(self.remove(existing.id())),
            None => {}
        }
        let service = self.services.entry(existing.service().clone()).or_default();
        let at = self.all.insert(existing);
        service.insert(at, ids(&self.all));
        self.by_id.insert(at, ids(&self.all));
    }

    /// Changes the checks of an instance, which must remain in order.
    pub(super) fn edit(&mut self, id: &InstanceId, change: impl FnOnce(&mut Vec<Arc<Check>>)) {
        if let Some(at) = self.position(id.as_str()) {
            self.all[at].edit(change);
        }
    }

    /// Removes and returns the instance with this id.
    pub(super) fn remove(&mut self, id: &InstanceId) -> Option<InstanceChecks> {
        let at = self.by_id.remove(&id.as_str(), ids(&self.all))?;
        let name = self.all[at].service();
        if let Some(service) = self.services.get_mut(name) {
            service.remove(at, ids(&self.all));
            if service.is_empty() {
                self.services.remove(name);
            }
        }
        Some(self.all.remove(at))
    }

    /// All instances, in no particular order.
    pub(super) fn values(&self) -> impl Iterator<Item = &InstanceChecks> {
        self.all.values()
    }

    /// The names of all services, in order.
    pub(super) fn services(&self) -> impl Iterator<Item = &ServiceName> {
        self.services.keys()
    }

    /// The instances of a service, ordered by id.
    pub(super) fn of(&self, service: &ServiceName) -> impl Iterator<Item = &InstanceChecks> {
        self.services.get(service).into_iter().flat_map(Sorted::positions).map(|at| &self.all[at])
    }

    /// The instances after `last`, or all of them, ordered by service name and id.
    pub(super) fn after<'a>(
        &'a self,
        last: Option<&'a InstanceChecks>,
    ) -> impl Iterator<Item = &'a InstanceChecks> {
        let rest = last.and_then(|last| {
            Some(self.services.get(last.service())?.after(&last.id().as_str(), ids(&self.all)))
        });
        let after = last.map_or(Bound::Unbounded, |last| Bound::Excluded(last.service()));
        let others = self.services.range::<ServiceName, _>((after, Bound::Unbounded));
        let others = others.flat_map(|(_, service)| service.positions());
        rest.into_iter().flatten().chain(others).map(|at| &self.all[at])
    }

    fn position(&self, id: &str) -> Option<u32> {
        self.by_id.get(&id, ids(&self.all))
    }
}

fn ids<'a>(all: &'a Slab<InstanceChecks>) -> impl Fn(u32) -> &'a str {
    |at| all[at].id().as_str()
}
