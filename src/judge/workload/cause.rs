//! Words why a workload is not fine. Every statement is a fact that Kubernetes or an agent has reported.

use std::time::Duration;

use super::{
    Evidence, Run, Survey,
    node::Nodes,
    pod::{Exit, Obstacle, Pod, State},
    probe::Failure,
};
use crate::model::duration::Period;

/// Most pods that are named.
const MAX_PODS: usize = 10;

pub(super) fn evidence(survey: &Survey<'_>, nodes: &Nodes) -> Evidence {
    let Survey { pods, tally, .. } = survey;
    let having =
        |wanted: fn(State) -> bool| pods.iter().filter(move |it| wanted(it.1)).map(|it| it.0);
    let troubled: Vec<_> = having(State::is_trouble).collect();
    let out: Vec<_> = troubled.iter().copied().chain(having(|it| it == State::Starting)).collect();
    // Kubernetes cannot finish deleting the pods of a lost node, and a StatefulSet waits for that.
    let awaited = having(|it| it == State::Ignored).filter(|_| out.is_empty() && !survey.is_batch);
    let node =
        (troubled.iter().copied().chain(awaited)).find_map(|pod| pod.lost_node(nodes).cloned());
    let why = match (&node, troubled.iter().find_map(|pod| pod.awaited_node(nodes))) {
        (Some(node), _) => format!("node {node} is lost"),
        (None, Some(node)) => format!("node {node} is back, but has not called its pods ready yet"),
        (None, None) => reason(survey, &out) + &revision(survey, &troubled),
    };
    let cause = match (tally.serving, tally.wanted) {
        _ if survey.is_batch => why,
        (0, 1) => format!("the only pod does not serve; {why}"),
        (1, wanted) => format!("1 of {wanted} pods serves; {why}"),
        (serving, wanted) => format!("{serving} of {wanted} pods serve; {why}"),
    };
    Evidence {
        cause,
        pods: out.iter().take(MAX_PODS).map(|pod| pod.name.clone()).collect(),
        node,
        serving: tally.serving,
        failing: (tally.troubled() + if survey.is_batch { 0 } else { tally.starting }).max(1),
        is_reported: out.iter().any(|pod| pod.failure().is_some()),
    }
}

/// What the pods that are starting wait for, if that is known.
pub(super) fn of_start(survey: &Survey<'_>) -> Option<String> {
    let out = survey.pods.iter().filter(|it| it.1.is_trouble() || it.1 == State::Starting);
    known_reason(survey, &out.map(|it| it.0).collect::<Vec<_>>())
}

fn reason(survey: &Survey<'_>, out: &[&Pod]) -> String {
    let time = Period::from(Duration::from_millis(survey.allowance.unsigned_abs()));
    known_reason(survey, out).unwrap_or_else(|| match out {
        _ if survey.tally.troubled() == 0 => {
            "the rollout has exceeded its progress deadline".to_owned()
        }
        [] => format!("pods have not been created within {time}"),
        _ => "kubelet does not call them ready".to_owned(),
    })
}

/// What explains most about the pods that do not serve.
fn known_reason(survey: &Survey<'_>, out: &[&Pod]) -> Option<String> {
    let Survey { controller, pods, tally, .. } = survey;
    if let Some(Run { name, failure: Some(failure), .. }) = &controller.run
        && tally.blocked == 0
    {
        let last = pods.iter().filter_map(|it| it.0.exit.as_ref()).max_by_key(|exit| exit.at);
        let how = last.map(|exit| format!("; {}", ended(exit))).unwrap_or_default();
        return Some(format!("Job {name} has failed: {failure}{how}"));
    }
    let exits = out.iter().filter(|pod| !pod.may_complete).filter_map(|pod| pod.exit.as_ref());
    let exit = exits.max_by_key(|exit| (exit.is_out_of_memory, exit.is_loop()));
    let obstacle = out.iter().filter_map(|pod| pod.obstacle.as_ref()).min();
    let is_probe = |it: &Obstacle| *it >= Obstacle::StartupProbe(arcstr::literal!(""));
    // It says how a probe fails.
    let reported = out.iter().find_map(|pod| pod.failure()).map(Failure::describe);
    Some(match (exit, obstacle, &controller.replica_failure) {
        (Some(exit), ..) if exit.is_out_of_memory => ended(exit),
        (Some(Exit { container, code: Some(0), .. }), ..) if survey.is_idle_by_design() => {
            format!("container {container} has ended with exit code 0, and waits for its restart")
        }
        (Some(exit @ Exit { container, code, .. }), ..) if exit.is_loop() => {
            let how = code.map(|code| format!(", with exit code {code}")).unwrap_or_default();
            format!("container {container} is in a crash loop{how}")
        }
        (_, Some(obstacle), _) if !is_probe(obstacle) => hindered(obstacle),
        (.., Some((_, message))) => format!("pods cannot be created: {message}"),
        (Some(exit), ..) => ended(exit),
        _ if reported.is_some() => reported.unwrap_or_default(),
        (_, Some(obstacle), _) => hindered(obstacle),
        _ => return None,
    })
}

fn ended(Exit { container, code, is_out_of_memory, .. }: &Exit) -> String {
    match code {
        _ if *is_out_of_memory => format!("container {container} has run out of memory"),
        Some(code) => format!("container {container} has ended with exit code {code}"),
        None => format!("container {container} has not been ready since its restart"),
    }
}

fn hindered(obstacle: &Obstacle) -> String {
    match obstacle {
        Obstacle::Image(image) => format!("the image {image} cannot be pulled"),
        Obstacle::Configuration(container, message) => {
            format!("container {container} cannot be created: {message}")
        }
        Obstacle::Waiting(container, reason) => format!("container {container} waits: {reason}"),
        Obstacle::NoClaim(message)
        | Obstacle::NoSuchNode(message)
        | Obstacle::Unschedulable(message) => format!("no node takes the pod: {message}"),
        Obstacle::StartupProbe(container) => {
            format!("the startup probe of container {container} fails")
        }
        Obstacle::ReadinessProbe(container) => {
            format!("the readiness probe of container {container} fails")
        }
        Obstacle::Init(container) => format!("the init container {container} has not finished"),
        Obstacle::Gate(name) => format!("the readiness gate {name} is closed"),
    }
}

/// Says so if only pods of the newest revision fail, and those of another serve.
fn revision(survey: &Survey<'_>, troubled: &[&Pod]) -> String {
    let newest = survey.pods.iter().map(|it| it.0).max_by_key(|pod| pod.created);
    let is_newest = |pod: &Pod| newest.is_some_and(|it| it.revision == pod.revision);
    let older_serves = survey.pods.iter().any(|(pod, it)| *it == State::Serving && !is_newest(pod));
    let is_so = older_serves && !troubled.is_empty() && troubled.iter().all(|pod| is_newest(pod));
    if is_so { "; only the newest revision fails".to_owned() } else { String::new() }
}
