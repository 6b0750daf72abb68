//! The messages that no plan follows up: those of `rollcall notify test`, and the farewell.

use arcstr::ArcStr;

use rollcall_model::clock;

use super::{
    message::{About, Bookkeeping, Event, Kind, Message, Service, Severity, whole_seconds},
    wording::inert,
};
use crate::{farewell, samples::TestPage};

impl Message {
    /// The first and the last message about an outage that did not happen.
    pub(crate) fn samples(node: &str, link: Option<String>) -> [Self; 2] {
        let now = clock::now().millis();
        let opened = Self {
            key: format!("test-{now}"),
            incident: "test".to_owned(),
            ack_id: "test".to_owned(),
            kind: Kind::Incident,
            event: Event::Opened,
            severity: Severity::Warning,
            title: "Test: this is how rollcall says that example is down".to_owned(),
            lines: None,
            cause: vec![
                "the only instance of example reports \"db\": DOWN (only a test)".to_owned(),
            ],
            services: vec![Service {
                name: ArcStr::from("example"),
                failing: 1,
                total: 1,
                instances: vec!["example-1".into()],
                detail: "status 503".to_owned(),
                ..Service::default()
            }],
            more_services: 0,
            began: whole_seconds(now),
            duration: "0s".to_owned(),
            link,
            about: About::default(),
            acknowledged_by: None,
            site: None,
            node: node.to_owned(),
            is_test: true,
            is_unresolved: false,
            bookkeeping: Bookkeeping::default(),
        };
        let title = "Test: resolved after 0s".to_owned();
        let ended = Self { event: Event::Ended, title, ..opened.clone() };
        [opened, ended]
    }

    /// The message that says that all receivers have been removed.
    pub(crate) fn farewell(node: &str) -> Self {
        let [sample, _] = Self::samples(node, None);
        let key = format!("farewell-{}", sample.began);
        let cause = vec![farewell::EFFECT.to_owned()];
        Self {
            incident: key.clone(),
            key,
            ack_id: String::new(),
            kind: Kind::NoResult,
            title: inert(&farewell::headline(node)),
            lines: Some(cause.clone()),
            cause,
            services: Vec::new(),
            is_test: false,
            bookkeeping: Bookkeeping { at: clock::now().millis(), ..Bookkeeping::default() },
            ..sample
        }
    }

    /// The first and the last message of a test for a real service, under the key `id`.
    pub(crate) fn of_test_page(
        TestPage { service, profile, severity, .. }: &TestPage,
        id: &str,
        node: &str,
        link: Option<String>,
    ) -> [Self; 2] {
        let [sample, _] = Self::samples(node, link);
        let what = if *severity == Severity::Critical { "page" } else { "ticket" };
        let about = About::of(Some(profile), &profile.labels);
        let cause = vec!["This is only a test. Nothing is down.".to_owned()];
        let opened = Self {
            key: id.to_owned(),
            severity: *severity,
            title: inert(&format!("Test: this is where a {what} for {service} arrives")),
            lines: Some(cause.iter().cloned().chain(about.lines(service)).collect()),
            cause,
            services: vec![Service::named(service)],
            about,
            ..sample
        };
        let ended = Self {
            event: Event::Ended,
            title: inert(&format!("Test: the {what} for {service} has ended")),
            lines: Some(Vec::new()),
            ..opened.clone()
        };
        [opened, ended]
    }
}
