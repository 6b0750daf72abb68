//! The file format of instances and checks: flat, although rows share parts of them in memory.
//!
//! Rows of the same service have much in common. Each thread that reads them therefore compares the
//! shared parts with those of the latest row of that name, in place. They are usually equal, which
//! saves allocations that would be discarded immediately.

use std::{borrow::Cow, cell::RefCell, fmt, hash::BuildHasher as _, sync::Arc};

use arcstr::ArcStr;
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{MapAccess, Visitor},
};

use super::{
    Check, CheckShape, Extras, Health, Map, Origin, Remarks, Service, ServiceShape, Stamp, Weights,
};

/// An instance as written to files.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct ServiceForm<'a> {
    #[serde(borrow)]
    node: Cow<'a, str>,
    #[serde(borrow)]
    id: Cow<'a, str>,
    #[serde(borrow)]
    name: Cow<'a, str>,
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    address: Cow<'a, str>,
    port: u16,
    #[serde(borrow, skip_serializing_if = "Vec::is_empty")]
    tags: Vec<Lent<'a>>,
    #[serde(borrow, skip_serializing_if = "Fields::is_empty")]
    meta: Fields<'a>,
    weights: Weights,
    origin: Origin,
    #[serde(skip_serializing_if = "Option::is_none")]
    extras: Option<Cow<'a, Extras>>,
    stamp: Stamp,
}

impl Serialize for Service {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let ServiceShape { node, name, tags, weights, extras, origin } = &*self.shape;
        let form = ServiceForm {
            node: Cow::Borrowed(node),
            id: Cow::Borrowed(&self.id),
            name: Cow::Borrowed(name),
            address: Cow::Borrowed(&self.address),
            port: self.port,
            tags: tags.iter().map(|tag| Lent(Cow::Borrowed(tag))).collect(),
            meta: Fields::of(&self.meta),
            weights: *weights,
            origin: *origin,
            extras: extras.as_deref().map(Cow::Borrowed),
            stamp: self.stamp,
        };
        form.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Service {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let form = ServiceForm::deserialize(deserializer)?;
        let id = ArcStr::from(&*form.id);
        let (shape, meta) = LATEST.with_borrow_mut(|latest| {
            latest.instance = id.clone();
            latest.service(&form)
        });
        Ok(Self {
            id,
            address: (&*form.address).into(),
            port: form.port,
            meta,
            stamp: form.stamp,
            shape,
        })
    }
}

/// A check as written to files.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct CheckForm<'a> {
    #[serde(borrow)]
    node: Cow<'a, str>,
    #[serde(borrow)]
    id: Cow<'a, str>,
    #[serde(borrow)]
    name: Cow<'a, str>,
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    service: Cow<'a, str>,
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    run: Cow<'a, str>,
    #[serde(borrow)]
    status: Status<'a>,
    judged: bool,
    since: i64,
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    notes: Cow<'a, str>,
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    output: Cow<'a, str>,
    /// Written with every output. Older releases wrote neither this nor `stale`.
    #[serde(skip_serializing_if = "Option::is_none")]
    held: Option<bool>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    stale: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    forecast: bool,
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    kind: Cow<'a, str>,
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    definition: Cow<'a, str>,
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    interval: Cow<'a, str>,
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    timeout: Cow<'a, str>,
    deregister_after: u32,
    origin: Origin,
    stamp: Stamp,
}

/// The published status, with the word of a client that used its own.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Status<'a> {
    Passing,
    Warning,
    #[default]
    Critical,
    #[serde(borrow)]
    Other(Lent<'a>),
}

impl<'a> Status<'a> {
    fn of(check: &'a Check) -> Self {
        match check.status {
            Health::Passing => Self::Passing,
            Health::Warning => Self::Warning,
            Health::Critical => Self::Critical,
            Health::Other => Self::Other(Lent(Cow::Borrowed(&check.word))),
        }
    }

    const fn health(&self) -> Health {
        match self {
            Self::Passing => Health::Passing,
            Self::Warning => Health::Warning,
            Self::Critical => Health::Critical,
            Self::Other(_) => Health::Other,
        }
    }
}

impl CheckForm<'_> {
    /// See [`CheckShape::word`].
    fn word(&self) -> &str {
        match (&self.status, self.held) {
            (Status::Other(Lent(word)), _) => word,
            (_, Some(held)) => Remarks { stale: self.stale, held, forecast: self.forecast }.word(),
            (_, None) => Remarks::search(&self.output).word(),
        }
    }
}

impl Serialize for Check {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let CheckShape { node, name, run, notes, kind, interval, timeout, .. } = &*self.shape;
        let form = CheckForm {
            node: Cow::Borrowed(node),
            id: Cow::Borrowed(&self.id),
            name: Cow::Borrowed(name),
            service: Cow::Borrowed(&self.service),
            run: Cow::Borrowed(run),
            status: Status::of(self),
            judged: self.judged,
            since: self.since,
            notes: Cow::Borrowed(notes),
            output: Cow::Borrowed(&self.output),
            held: (!self.output.is_empty() || self.remarks().forecast)
                .then_some(self.remarks().held),
            stale: self.remarks().stale,
            forecast: self.remarks().forecast,
            kind: Cow::Borrowed(kind),
            definition: Cow::Borrowed(&self.definition),
            interval: Cow::Borrowed(interval),
            timeout: Cow::Borrowed(timeout),
            deregister_after: self.deregister_after,
            origin: self.origin,
            stamp: self.stamp,
        };
        form.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Check {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let form = CheckForm::deserialize(deserializer)?;
        let (shape, service) = LATEST.with_borrow_mut(|latest| {
            let is_of_latest = *latest.instance == *form.service;
            let service =
                if is_of_latest { latest.instance.clone() } else { (*form.service).into() };
            (latest.check(&form), service)
        });
        Ok(Self {
            id: (*form.id).into(),
            service,
            status: form.status.health(),
            judged: form.judged,
            since: form.since,
            output: (*form.output).into(),
            definition: (*form.definition).into(),
            stamp: form.stamp,
            shape,
        })
    }
}

/// Metadata as read, in file order and without copying the strings.
#[derive(Debug, Default)]
struct Fields<'a>(Vec<(Cow<'a, str>, Cow<'a, str>)>);

impl<'a> Fields<'a> {
    fn of(map: &'a Map) -> Self {
        Self(map.iter().map(|(k, v)| (Cow::Borrowed(&**k), Cow::Borrowed(&**v))).collect())
    }

    const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn is(&self, map: &Map) -> bool {
        map.len() == self.0.len()
            && map.iter().zip(&self.0).all(|((k, v), (key, value))| **k == **key && **v == **value)
    }
}

impl Serialize for Fields<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, value)| (key, value)))
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Fields<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Each;

        impl<'de> Visitor<'de> for Each {
            type Value = Fields<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("texts under names")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Fields<'de>, A::Error> {
                let mut fields = Vec::new();
                while let Some((Lent(key), Lent(value))) = map.next_entry()? {
                    fields.push((key, value));
                }
                Ok(Fields(fields))
            }
        }

        deserializer.deserialize_map(Each)
    }
}

/// A string that borrows from the input where possible. Serde does so only for fields whose type is
/// spelled `Cow`, hence this wrapper.
#[derive(Debug, Serialize, Deserialize)]
struct Lent<'a>(#[serde(borrow)] Cow<'a, str>);

/// The shareable parts of the rows that a thread has read last.
#[derive(Debug, Default)]
struct Latest {
    /// The id of the latest instance. Its checks usually follow it.
    instance: ArcStr,
    services: ByName<ServiceShape>,
    meta: Arc<Map>,
    checks: ByName<CheckShape>,
}

/// The latest value for each name. If several names have the same slot, for one of them.
#[derive(Debug)]
struct ByName<T>(Vec<Arc<T>>);

impl<T> Default for ByName<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Default> ByName<T> {
    /// Beyond so many names, more and more rows allocate what they could have shared.
    const SLOTS: usize = 4096;

    fn slot(&mut self, name: &str) -> &mut Arc<T> {
        if self.0.is_empty() {
            self.0.resize(Self::SLOTS, Arc::default());
        }
        let hash = foldhash::fast::FixedState::default().hash_one(name);
        #[expect(clippy::cast_possible_truncation, reason = "the lowest bits are wanted")]
        &mut self.0[hash as usize % Self::SLOTS]
    }
}

thread_local! {
    static LATEST: RefCell<Latest> = RefCell::default();
}

impl Latest {
    fn service(&mut self, form: &ServiceForm<'_>) -> (Arc<ServiceShape>, Arc<Map>) {
        let latest = self.services.slot(&form.name);
        let ServiceShape { node, name, tags, weights, extras, origin } = &**latest;
        let is_same = **node == *form.node
            && **name == *form.name
            && tags.iter().map(|tag| &**tag).eq(form.tags.iter().map(|Lent(tag)| &**tag))
            && extras.as_deref() == form.extras.as_deref()
            && (*weights, *origin) == (form.weights, form.origin);
        if !is_same {
            *latest = Arc::new(ServiceShape {
                node: (*form.node).into(),
                name: (*form.name).into(),
                tags: form.tags.iter().map(|Lent(tag)| (**tag).into()).collect(),
                weights: form.weights,
                extras: form.extras.as_deref().cloned().map(Box::new),
                origin: form.origin,
            });
        }
        if !form.meta.is(&self.meta) {
            let pairs = form.meta.0.iter();
            self.meta =
                Arc::new(pairs.map(|(key, value)| ((**key).into(), (**value).into())).collect());
        }
        (Arc::clone(latest), Arc::clone(&self.meta))
    }

    fn check(&mut self, form: &CheckForm<'_>) -> Arc<CheckShape> {
        let latest = self.checks.slot(&form.name);
        let CheckShape {
            node,
            name,
            run,
            notes,
            word,
            kind,
            interval,
            timeout,
            deregister_after,
            origin,
        } = &**latest;
        let existing = [node, name, run, notes, word, kind, interval, timeout];
        let is_same = existing.into_iter().map(|text| &**text).eq([
            &*form.node,
            &*form.name,
            &*form.run,
            &*form.notes,
            form.word(),
            &*form.kind,
            &*form.interval,
            &*form.timeout,
        ]) && (*deregister_after, *origin) == (form.deregister_after, form.origin);
        if !is_same {
            *latest = Arc::new(CheckShape {
                node: (*form.node).into(),
                name: (*form.name).into(),
                run: (*form.run).into(),
                notes: (*form.notes).into(),
                word: form.word().into(),
                kind: (*form.kind).into(),
                interval: (*form.interval).into(),
                timeout: (*form.timeout).into(),
                deregister_after: form.deregister_after,
                origin: form.origin,
            });
        }
        Arc::clone(latest)
    }
}
