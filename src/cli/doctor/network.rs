//! What the daemon needs of the network: a resolver, its targets and its back ends.

use std::{collections::HashSet, sync::Arc, time::Duration};

use futures_util::future::join_all;

use rollcall_api::native::Report;
use rollcall_probe::{Host, Network, Probe, Prober as _, Target, egress::Policy, parse_short};
use rollcall_source::sd::Origin;

use super::{Finding, many};
use crate::daemon::config::Settings;

/// Most targets that are probed, all at once, and most failures that are listed of each kind.
const MAX_TARGETS: usize = 50;
const MAX_LISTED: usize = 5;

/// The longest that anything is waited for.
const PATIENCE: Duration = Duration::from_secs(10);

/// A probe that has been made.
struct Probed {
    report: Report,
    has_name: bool,
}

pub(super) async fn examine(config: &Settings) -> Vec<Finding> {
    let network = Network::new(Policy::new(&config.egress));
    let (targets, all) = targets(config);
    let anchors = config.self_health.anchors.iter();
    let anchors = anchors.map(|anchor| (anchor.target(), config.self_health.timeout.get()));
    let unrestricted = Network::new(Policy::unrestricted());
    let (targets, anchors, back_ends) = tokio::join!(
        probe(&network, targets),
        probe(&network, anchors.collect()),
        probe(&unrestricted, back_ends(config))
    );

    let named: Vec<_> =
        targets.iter().chain(&anchors).chain(&back_ends).filter(|it| it.has_name).collect();
    let help = "correct the name, or the servers and search domains in /etc/resolv.conf";
    let unresolved =
        failures("resolver", named.iter().copied().filter(|it| it.is_unresolved()), help);
    let mut findings = or_ok(unresolved, "resolver", named.len(), "names resolved");

    let help = "start it, or correct its address or the firewall; `rollcall probe URL` shows more";
    let mut failed = failures("targets", targets.iter().filter(|it| it.is_unhealthy()), help);
    let healthy = targets.iter().filter(|it| it.report.attempt.outcome == "success").count();
    if healthy > 0 {
        let rest = if all > targets.len() { format!(", out of {all}") } else { String::new() };
        let text = format!("{healthy} healthy of {} probed{rest}", targets.len());
        failed.insert(0, Finding::ok("targets", text));
    }
    findings.append(&mut failed);

    let help =
        "while no anchor answers, failures of targets are ignored; see `self_health.anchors`";
    let silent = anchors.iter().filter(|it| it.report.attempt.outcome != "success");
    findings.extend(or_ok(failures("anchors", silent, help), "anchors", anchors.len(), "answered"));
    let help = "start it, or correct the firewall or its URL in `alertmanagers`, `webhooks`, `consul` or \
                `discovery`";
    let closed = back_ends.iter().filter(|it| it.report.attempt.outcome != "success");
    let closed = failures("back ends", closed, help);
    findings.extend(or_ok(closed, "back ends", back_ends.len(), "accept connections"));
    #[cfg(feature = "kubernetes")]
    if config.kubernetes.enabled {
        findings.push(Box::pin(kubernetes()).await);
    }
    findings
}

/// The first checks that go to different places, with their timeouts, and how many places there are.
/// Programs are not run, and the daemon's own ports are not open yet.
fn targets(config: &Settings) -> (Vec<(Target, Duration)>, usize) {
    let (mut targets, mut seen) = (Vec::new(), HashSet::new());
    let listen = &config.listen;
    let own =
        [Some(listen.http), Some(listen.grpc), listen.dns.address(), listen.metrics.address()];
    for registration in &config.registrations {
        for check in &registration.checks {
            let (probe, schedule) = (&check.definition.probe, &check.definition.schedule);
            let endpoint = check.endpoint.as_ref().unwrap_or(&registration.instance.endpoint);
            let Some(destination) = probe.destination(endpoint) else { continue };
            if let Host::Ip(ip) = destination.host
                && own.contains(&Some((ip, destination.port).into()))
            {
                continue;
            }
            if probe.pushed().is_none() && seen.insert(destination) && targets.len() < MAX_TARGETS {
                targets.push((Target::new(Arc::clone(probe), endpoint.clone()), schedule.timeout));
            }
        }
    }
    (targets, seen.len())
}

/// The ports that the daemon sends to or reads from. They get no request, which would notify people.
fn back_ends(config: &Settings) -> Vec<(Target, Duration)> {
    let alertmanagers = config.alertmanagers.iter().map(|entry| config.alerting.destination(entry));
    let webhooks = config.webhooks.iter().map(|webhook| Ok(webhook.read()?.destination));
    let consul = config.consul.iter().map(rollcall_source::consul::Config::destination);
    let lists = config.discovery.iter().flat_map(|list| match &list.origin {
        Origin::Url(destination) => vec![destination.address()],
        Origin::Etcd(source) => source.etcd.addresses(),
        Origin::Files(_) => Vec::new(),
    });
    let addresses =
        alertmanagers.chain(webhooks).chain(consul).flatten().map(|to| to.address()).chain(lists);
    let target = |address: String| {
        let (spec, endpoint) = parse_short(&format!("tcp://{address}")).ok()?;
        Some((Target::new(Arc::new(Probe::new(&spec).ok()?), endpoint), PATIENCE))
    };
    addresses.filter_map(target).collect()
}

async fn probe(network: &Network, targets: Vec<(Target, Duration)>) -> Vec<Probed> {
    let probe = async |(target, timeout): &(Target, Duration)| {
        let observation = network.probe(target, PATIENCE.min(*timeout)).await;
        let has_name = target.destination().is_some_and(|to| matches!(to.host, Host::Name(_)));
        Probed { report: Report::of(target, &observation), has_name }
    };
    join_all(targets.iter().map(probe)).await
}

impl Probed {
    fn is_unresolved(&self) -> bool {
        let attempt = &self.report.attempt;
        let is_denied = attempt.reason.as_deref() == Some("denied");
        self.has_name && attempt.outcome != "success" && attempt.probe.peer.is_none() && !is_denied
    }

    fn is_unhealthy(&self) -> bool {
        self.report.attempt.outcome != "success" && !self.is_unresolved()
    }
}

/// Warnings of failed probes, with the help after the last.
fn failures<'a>(
    subject: &'static str,
    mut failed: impl Iterator<Item = &'a Probed>,
    help: &str,
) -> Vec<Finding> {
    let line = |Probed { report, .. }: &Probed| {
        let attempt = &report.attempt;
        let why = attempt.detail.as_ref().or(attempt.reason.as_ref()).unwrap_or(&attempt.outcome);
        let why = why.lines().next().unwrap_or_default();
        if why.contains(&report.target) {
            why.to_owned()
        } else {
            format!("{}: {why}", report.target)
        }
    };
    let mut lines: Vec<_> = failed.by_ref().take(MAX_LISTED).map(line).collect();
    lines.extend(Some(failed.count()).filter(|n| *n > 0).map(|n| many(n, "more failure")));
    let mut findings: Vec<_> =
        lines.into_iter().map(|it| Finding::warning(subject, it, help)).collect();
    findings.iter_mut().rev().skip(1).for_each(|finding| finding.help = None);
    findings
}

/// The failures, or else a line that all is well, if anything was tried.
fn or_ok(failed: Vec<Finding>, subject: &'static str, tried: usize, what: &str) -> Vec<Finding> {
    if failed.is_empty() && tried > 0 {
        return vec![Finding::ok(subject, format!("{tried} of {tried} {what}"))];
    }
    failed
}

#[cfg(feature = "kubernetes")]
async fn kubernetes() -> Finding {
    const SUBJECT: &str = "kubernetes";
    let client = match rollcall_kubernetes::discovery::client().await {
        Ok((client, _)) => client,
        Err(error) => {
            let help = "set KUBECONFIG, run in a pod with a service account, or turn off \
                        `kubernetes.enabled`";
            return Finding::error(SUBJECT, format!("no cluster was found: {error}"), help);
        }
    };
    let why = match tokio::time::timeout(PATIENCE, client.apiserver_version()).await {
        Ok(Ok(version)) => {
            return Finding::ok(SUBJECT, format!("the API server is {}", version.git_version));
        }
        Ok(Err(error)) => format!("{:#}", anyhow::Error::from(error)),
        Err(_) => format!("no answer within {PATIENCE:?}"),
    };
    let help = "correct its address or the credentials, or the network policy";
    Finding::error(SUBJECT, format!("cannot use the API server: {why}"), help)
}
