//! Warns of settings that would leave an outage untold: services that no receiver covers, names that no service has,
//! and a chat without its format.
//!
//! A file does not show the services that register later, nor Prometheus' rules. So some of these warnings are guesses,
//! for which there may be nothing to mend. The running daemon repeats them with all that it knows.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use arcstr::ArcStr;

use rollcall_judge::incident::list;
use rollcall_model::pattern;
use rollcall_monitor::{
    checks::{Instance, NODE_INSTANCE},
    profiles::Profile,
};
use rollcall_sink::{WebhookConfig, recipients::Recipient};

use super::{
    Settings,
    check::head,
    diagnostic::{Location, Problem, Source},
    slips,
    tree::{Node, Span},
};

/// The last help of a guess.
const MAY_BE_MEANT: &str = "this may be meant, so `--strict` lets it pass";

/// Most services that a warning names.
const MAX_NAMED: usize = 10;

/// Most names and patterns that are compared with those of all services.
const MAX_COMPARED: usize = 1000;

/// Whether a warning may be about a configuration that is right.
pub(crate) fn is_guess(problem: &Problem) -> bool {
    problem.help.last().is_some_and(|help| help == MAY_BE_MEANT)
}

/// The services of a valid configuration, for comparing its filters with them.
struct Review<'a> {
    source: &'a Arc<Source>,
    services: BTreeMap<ArcStr, Profile>,
    /// Whether the configuration has services, and names no source of further ones.
    seems_complete: bool,
}

/// The warnings for a configuration that has been read from `root`.
pub(super) fn warnings(source: &Arc<Source>, root: &Node, config: &Settings) -> Vec<Problem> {
    let has_sources = config.kubernetes.enabled
        || config.cluster.is_some()
        || config.consul.is_some()
        || config.remote_config.is_some()
        || !config.discovery.is_empty();
    let lists = || name_lists(root).into_iter().flat_map(Node::items);
    if config.webhooks.is_empty() && lists().next().is_none() {
        return Vec::new();
    }
    let services = profiles(config);
    let review = Review { source, seems_complete: !has_sources && !services.is_empty(), services };
    let mut all: Vec<_> =
        lists().take(MAX_COMPARED).filter_map(|name| review.unknown_service(name)).collect();

    let (recipients, nodes) = (config.recipients(), items(root, "webhooks"));
    let idle: BTreeSet<_> = recipients.idle(review.services.iter()).map(|to| to.number).collect();
    for ((recipient, webhook), node) in recipients.webhooks.iter().zip(&config.webhooks).zip(nodes)
    {
        all.extend(review.missing_format(recipient, webhook, node));
        let labels = review.unknown_labels(node);
        let is_explained = !labels.is_empty()
            || webhook.services.iter().any(|name| name == NODE_INSTANCE)
            || items(node, "services").iter().any(|name| review.unknown_service(name).is_some());
        all.extend(labels);
        if review.seems_complete && idle.contains(&recipient.number) && !is_explained {
            all.push(review.idle(recipient, node));
        }
    }
    all.extend(near_misses(config));
    // In Kubernetes, the agents' file lacks webhooks that their hub has.
    let uncovered = recipients.uncovered(review.services.iter());
    if let Some(webhooks) = root.entry("webhooks")
        && !uncovered.is_empty()
        && !config.kubernetes.enabled
    {
        all.push(nobody_is_told(&uncovered, review.place(&webhooks.key_span)));
    }
    all
}

fn items<'a>(node: &'a Node, key: &str) -> &'a [Node] {
    node.get(key).map_or(&[], Node::items)
}

/// The lists with names and patterns of services.
fn name_lists(root: &Node) -> Vec<&Node> {
    let status_page = root.get("status_page");
    let groups = status_page.into_iter().flat_map(|page| items(page, "groups"));
    let owners = items(root, "webhooks").iter().chain(items(root, "maintenance_windows"));
    owners.chain(status_page).chain(groups).filter_map(|owner| owner.get("services")).collect()
}

fn profiles(config: &Settings) -> BTreeMap<ArcStr, Profile> {
    let mut all = BTreeMap::<ArcStr, Profile>::new();
    for instance in config.registrations.iter().map(|registration| &registration.instance) {
        let own = Profile::of(&instance.meta, &config.alerting.service_labels);
        all.entry(instance.service.shared())
            .and_modify(|known| *known = known.merged(&own))
            .or_insert(own);
    }
    all
}

/// The metadata that nearly gives a service to a team. A fallback would hear of the service, but not the team's pager.
fn near_misses(config: &Settings) -> Vec<Problem> {
    let mut chosen = BTreeMap::<&str, Vec<&str>>::new();
    for (label, patterns) in config.webhooks.iter().flat_map(|webhook| &webhook.labels) {
        chosen.entry(label).or_default().extend(patterns.all().iter().map(String::as_str));
    }
    let instances = config.registrations.iter().map(|registration| &registration.instance);
    let mut services = BTreeSet::new();
    // The instances of a service mostly share their metadata, so the first stands for all.
    let firsts = instances.filter(|instance| services.insert(instance.service.as_str()));
    let mut all = Vec::new();
    for Instance { service, meta, .. } in firsts.take(MAX_COMPARED) {
        let labels = Profile::of(meta, &config.alerting.service_labels).labels;
        for (label, values) in &chosen {
            let slip = match labels.get(label) {
                Some(own) if values.iter().any(|value| pattern::matches(value, own)) => None,
                Some(own) => slips::meant(own, values.iter().copied())
                    .map(|value| format!("has `{label}: {own}`, but webhooks choose `{value}`")),
                None => slips::meant(label, meta.iter().map(|(key, _)| key.as_str()))
                    .map(|key| format!("has the key `{key}`, but webhooks choose by `{label}`")),
            };
            let problem =
                slip.map(|slip| Problem::warning(format!("the service `{service}` {slip}")));
            all.extend(problem.map(|problem| problem.help(MAY_BE_MEANT)));
        }
    }
    all
}

fn nobody_is_told(services: &[ArcStr], at: Location) -> Problem {
    let names: Vec<_> = services.iter().map(|name| arcstr::format!("`{name}`")).collect();
    Problem::warning(format!("nobody would be told of an outage of {}", list(&names, MAX_NAMED)))
        .at(at, "no chat or pager among these is")
        .help("add a webhook with `fallback: true`, or correct the `services` and `labels` of one")
        .help("Prometheus' rules would still tell of it, if you have loaded them")
        .help(MAY_BE_MEANT)
}

impl Review<'_> {
    fn place(&self, span: &Span) -> Location {
        Location::new(self.source, span.clone())
    }

    fn unknown_service(&self, node: &Node) -> Option<Problem> {
        // The checks of the node need not be in a file.
        let name = node.as_str().filter(|name| *name != NODE_INSTANCE)?;
        let message = if pattern::has_wildcard(name) {
            format!("no service of the configuration matches `{name}`")
        } else {
            format!("the configuration has no service `{name}`")
        };
        self.unknown(node, &self.services.keys().map(ArcStr::as_str), message)
    }

    fn unknown_labels(&self, webhook: &Node) -> Vec<Problem> {
        let mut all = Vec::new();
        for label in webhook.get("labels").map_or(&[][..], Node::entries) {
            let name = label.key.as_str();
            let known = self.services.values().filter_map(|service| service.labels.get(name));
            for node in std::iter::once(&label.value).chain(label.value.items()) {
                let Some(value) = node.as_str() else { continue };
                let message =
                    format!("no service of the configuration has the label `{name}: {value}`");
                all.extend(self.unknown(node, &known.clone().map(ArcStr::as_str), message));
            }
        }
        all
    }

    /// The warning for a text that matches none of the `known` ones.
    fn unknown<'a>(
        &self,
        node: &Node,
        known: &(impl Iterator<Item = &'a str> + Clone),
        message: String,
    ) -> Option<Problem> {
        let text = node.as_str()?;
        if known.clone().any(|name| pattern::matches(text, name)) {
            return None;
        }
        let problem = Problem::warning(message).at(self.place(&node.span), "named here");
        match slips::meant(text, known.clone()).filter(|_| !pattern::has_wildcard(text)) {
            Some(meant) => {
                let problem = problem.help(format!("did you mean `{meant}`?"));
                Some(if self.seems_complete { problem } else { may_register_later(problem) })
            }
            None => self.seems_complete.then(|| may_register_later(problem)),
        }
    }

    fn idle(&self, webhook: &Recipient, node: &Node) -> Problem {
        let problem =
            Problem::warning(format!("{webhook} matches no service of the configuration"))
                .at(self.place(&head(node)), "is told of nothing")
                .help(
                    "a service must meet all its conditions, those of `services` and of `labels`",
                );
        may_register_later(problem)
    }

    fn missing_format(
        &self,
        recipient: &Recipient,
        webhook: &WebhookConfig,
        node: &Node,
    ) -> Option<Problem> {
        let format = node.get("format").is_none().then(|| webhook.expected_format())??;
        let number = recipient.number;
        let problem = Problem::warning(format!(
            "webhook {number} goes to a chat or a pager, but has no `format`"
        ))
        .at(self.place(&head(node)), "gets JSON that is meant for a program")
        .help(format!("add `format: {format}`, or `format: transitions` if a program reads it"));
        Some(problem)
    }
}

fn may_register_later(problem: Problem) -> Problem {
    problem.help("a service that registers itself later is not known here").help(MAY_BE_MEANT)
}
