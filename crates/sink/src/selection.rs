//! Which services a webhook hears of.

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use rollcall_judge::incident::Incident;
use rollcall_model::{compact::Pairs, hash, pattern};

use super::WebhookConfig;

/// Stands between the id of an incident and the [`Selection::tag`] in the id of a receiver's part of it. A double
/// click selects the whole.
const SEPARATOR: char = '_';

/// A value or a pattern, or a list of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "a text, or a list of texts")]
#[schemars(inline)]
pub enum Patterns {
    One(String),
    Any(Vec<String>),
}

/// By default, all services.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    own: Filter,
    /// For a fallback, the filters of the webhooks whose services it leaves out.
    others: Option<Vec<Filter>>,
}

/// A service must meet all its conditions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
struct Filter {
    services: Vec<String>,
    labels: BTreeMap<String, Vec<String>>,
}

impl Patterns {
    pub fn all(&self) -> &[String] {
        match self {
            Self::One(only) => std::slice::from_ref(only),
            Self::Any(all) => all,
        }
    }
}

impl Filter {
    fn of(webhook: &WebhookConfig) -> Self {
        let labels = webhook.labels.iter().map(|(name, it)| (name.clone(), it.all().to_vec()));
        Self { services: webhook.services.clone(), labels: labels.collect() }
    }

    fn is_empty(&self) -> bool {
        self.services.is_empty() && self.labels.is_empty()
    }

    fn takes(&self, service: &str, labels: &Pairs) -> bool {
        let has = |(name, patterns): (&String, &Vec<String>)| {
            labels.get(name).is_some_and(|value| pattern::any_matches(patterns, value))
        };
        (self.services.is_empty() || pattern::any_matches(&self.services, service))
            && self.labels.iter().all(has)
    }
}

impl Selection {
    /// That of one among `all` webhooks. A fallback defers to those that tell people of chosen services. One that hears
    /// of everything would leave it nothing, and a program that gets transitions wakes nobody.
    pub fn of(webhook: &WebhookConfig, all: &[WebhookConfig]) -> Self {
        let owners = all.iter().filter(|it| it.is_for_people() && !it.fallback);
        let owners = owners.map(Filter::of).filter(|it| !it.is_empty());
        Self { own: Filter::of(webhook), others: webhook.fallback.then(|| owners.collect()) }
    }

    pub(crate) fn takes(&self, service: &str, labels: &Pairs) -> bool {
        self.own.takes(service, labels)
            && !self.others.iter().flatten().any(|it| it.takes(service, labels))
    }

    /// Whether it chooses some services by their names or labels, and is no fallback.
    pub(crate) fn is_of_team(&self) -> bool {
        !self.own.is_empty() && self.others.is_none()
    }

    /// Whether a webhook is a team's, and another that is nobody's gets pages, or else tickets, as it does.
    pub fn has_general_peer(webhook: &WebhookConfig, all: &[WebhookConfig]) -> bool {
        let is_of_team = |it| Self::of(it, all).is_of_team();
        let mut general = all.iter().filter(|it| it.is_for_people() && !is_of_team(it));
        is_of_team(webhook)
            && general.any(|it| {
                it.min_notice_severity() == webhook.min_notice_severity()
                    && it.delay() <= webhook.delay()
            })
    }

    /// Those of an incident's services that it takes.
    pub fn services_in(&self, incident: &Incident) -> BTreeSet<ArcStr> {
        let own =
            incident.services.iter().filter(|(name, member)| self.takes(name, &member.labels));
        own.map(|(name, _)| name.clone()).collect()
    }

    /// The id under which its receiver knows an incident. An acknowledgement under it covers only its services.
    pub(crate) fn id_of(&self, incident: &str) -> String {
        self.tag().map_or_else(|| incident.to_owned(), |tag| format!("{incident}{SEPARATOR}{tag}"))
    }

    /// The id of the incident in such an id, and which of `all` has made it. `None` if it is not the id of a part.
    pub fn read_id<'a>(
        id: &'a str,
        all: impl IntoIterator<Item = &'a Self>,
    ) -> Option<(&'a str, Option<&'a Self>)> {
        let (incident, tag) = id.split_once(SEPARATOR)?;
        Some((incident, all.into_iter().find(|it| it.tag().as_deref() == Some(tag))))
    }

    /// The same for webhooks that choose by the same labels. `None` if none does.
    pub fn routing<'a>(all: impl IntoIterator<Item = &'a Self>) -> Option<u64> {
        let labels = all.into_iter().map(|it| &it.own.labels).filter(|it| !it.is_empty());
        let labels: BTreeSet<_> = labels.collect();
        (!labels.is_empty()).then(|| hash::check(&serde_json::json!(labels).to_string(), ""))
    }

    /// The id of the same receiver's part of another incident.
    pub fn id_like(id: &str, incident: &str) -> String {
        format!("{incident}{}", id.find(SEPARATOR).map_or("", |at| &id[at..]))
    }

    /// The same for webhooks that choose alike, at every daemon. `None` if it takes all services.
    fn tag(&self) -> Option<String> {
        let own = serde_json::json!([self.own, self.others.is_some()]).to_string();
        (*self != Self::default()).then(|| format!("{:06x}", hash::check(&own, "") >> 40))
    }
}

#[cfg(test)]
impl Selection {
    /// That of the first of these webhooks, which are written without their addresses.
    pub(crate) fn among(webhooks: &serde_json::Value) -> Self {
        let read = |it: &serde_json::Value| {
            let mut all = serde_json::json!({ "format": "slack" });
            all.as_object_mut().unwrap().extend(it.as_object().unwrap().clone());
            WebhookConfig::deserialize(all).unwrap()
        };
        let all: Vec<_> = webhooks.as_array().unwrap().iter().map(read).collect();
        Self::of(&all[0], &all)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Which of four services the first webhook hears of.
    fn taken(webhooks: &Value) -> Vec<&'static str> {
        let pairs =
            |all: &[(&str, &str)]| all.iter().map(|it| (it.0.into(), it.1.into())).collect();
        let all: [(_, Pairs); 4] = [
            ("web", pairs(&[("team", "shop"), ("env", "prod")])),
            ("preview", pairs(&[("team", "shop"), ("env", "dev-7")])),
            ("db", pairs(&[("team", "data")])),
            ("mail", pairs(&[])),
        ];
        let selection = Selection::among(webhooks);
        all.iter().filter(|(name, labels)| selection.takes(name, labels)).map(|it| it.0).collect()
    }

    #[test]
    fn a_service_must_match_the_names_and_every_label() {
        assert_eq!(taken(&json!([{}])), ["web", "preview", "db", "mail"]);
        assert_eq!(taken(&json!([{ "labels": { "team": "*" } }])), ["web", "preview", "db"]);
        assert_eq!(taken(&json!([{ "labels": { "team": "shop", "env": "dev-*" } }])), ["preview"]);
        let both =
            json!([{ "labels": { "team": ["shop", "data"] }, "services": ["web", "db", "mail"] }]);
        assert_eq!(taken(&both), ["web", "db"]);
    }

    #[test]
    fn a_fallback_takes_what_no_team_does() {
        let others = json!([
            { "fallback": true },
            { "labels": { "team": "shop", "env": "prod" } },
            { "services": ["db"] },
            {},
            { "fallback": true, "services": ["mail"] },
            { "format": "transitions", "services": ["mail"] },
        ]);
        assert_eq!(taken(&others), ["preview", "mail"]);
    }

    #[test]
    fn an_id_leads_back_to_the_selection_of_its_receiver() {
        let all = [json!([{}]), json!([{ "services": ["web"] }]), json!([{ "fallback": true }])];
        let all = all.map(|it| Selection::among(&it));
        assert_eq!(all[0].id_of("a1"), "a1");
        for selection in &all[1..] {
            let id = selection.id_of("a1");
            assert_eq!(Selection::read_id(&id, &all), Some(("a1", Some(selection))));
            assert_eq!(Selection::read_id(&id, &all[..1]), Some(("a1", None)));
        }
    }
}
