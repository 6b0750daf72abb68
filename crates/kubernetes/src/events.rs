//! Tells the authors of objects about their invalid annotations, by an Event and a metric.

use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use kube::{
    Client, Resource,
    runtime::events::{Event, EventType, Recorder, Reporter},
};
use prometheus::IntGaugeVec;
use serde::{Deserialize, Serialize};
use tokio::{sync::mpsc, time::timeout};
use tracing::warn;

use rollcall_runtime::metrics::set_count;

use super::annotations::Kind;

/// Events that may wait to be sent. Further ones are only logged.
const DEPTH: usize = 128;

/// The API's limit for the text of an Event, in bytes.
const MAX_NOTE: usize = 1024;

const PATIENCE: Duration = Duration::from_secs(10);

/// The invalid annotations of one object.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Problems {
    /// The kind by whose rules the annotations were read. Agents of earlier releases need it.
    kind: Kind,
    object: Box<ObjectReference>,
    pub(super) lines: Vec<String>,
}

impl Problems {
    /// `None` if there are no lines.
    pub(super) fn of<K: Resource<DynamicType = ()>>(
        object: &K,
        kind: Kind,
        lines: Vec<String>,
    ) -> Option<Self> {
        (!lines.is_empty()).then(|| {
            let mut object = Box::new(object.object_ref(&()));
            // The Event about a Namespace is put into that, where its users look.
            object.namespace = object.namespace.take().or_else(|| object.name.clone());
            Self { kind, object, lines }
        })
    }

    fn labels(&self) -> [&str; 3] {
        let ObjectReference { namespace, kind, name, .. } = &*self.object;
        [namespace, kind, name].map(|label| label.as_deref().unwrap_or_default())
    }

    fn note(&self) -> String {
        let mut note = self.lines.join("; ");
        while note.len() > MAX_NOTE {
            note.pop();
        }
        note
    }
}

/// Reports the problems of each object once, and again when they change.
#[derive(Debug)]
pub(super) struct Complaints {
    reported: Vec<Problems>,
    gauge: IntGaugeVec,
    events: mpsc::Sender<Problems>,
}

impl Complaints {
    /// Also returns the queue of Events to [`send`].
    pub(super) fn new(gauge: IntGaugeVec) -> (Self, mpsc::Receiver<Problems>) {
        let (events, queue) = mpsc::channel(DEPTH);
        (Self { reported: Vec::new(), gauge, events }, queue)
    }

    /// Takes all problems that there are now.
    pub(super) fn update(&mut self, all: Vec<Problems>) {
        for mended in self.reported.iter().filter(|old| !all.contains(old)) {
            drop(self.gauge.remove_label_values(&mended.labels()));
        }
        for new in all.iter().filter(|new| !self.reported.contains(new)) {
            let labels @ [namespace, kind, name] = new.labels();
            warn!(namespace, kind, name, problems = new.note(), "Invalid annotations ignored");
            set_count(&self.gauge.with_label_values(&labels), new.lines.len());
            drop(self.events.try_send(new.clone()));
        }
        self.reported = all;
    }
}

/// Creates an Event for each entry of the queue.
pub(super) async fn send(client: Client, node: &str, mut queue: mpsc::Receiver<Problems>) {
    while let Some(problems) = queue.recv().await {
        let controller = "rollcall.dev/agent".to_owned();
        let reporter = Reporter { controller, instance: Some(node.to_owned()) };
        // A recorder that is kept would count this as a repetition of the object's last Event, and
        // drop the new text.
        let recorder = Recorder::new(client.clone(), reporter);
        let event = Event {
            type_: EventType::Warning,
            reason: "InvalidAnnotation".to_owned(),
            note: Some(problems.note()),
            action: "Probe".to_owned(),
            secondary: None,
        };
        match timeout(PATIENCE, recorder.publish(&event, &problems.object)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => warn!(%error, "Cannot create an Event"),
            Err(error) => warn!(%error, "Cannot create an Event"),
        }
    }
}
