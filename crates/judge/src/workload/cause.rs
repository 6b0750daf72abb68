//! Puts together why a workload is not fine: how many pods serve, and the reasons of the others.

use std::time::Duration;

use rollcall_model::duration::Period;

use super::{
    Evidence, Example, MINUTE, STEADY, Survey,
    node::Nodes,
    pod::{Eviction, Pod, Readiness, State},
    reason::{Reason, inquiry_into_creation},
    warning::Topic,
};
use crate::quote::{quoted, without_quotes};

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
    let lost = (troubled.iter().copied().chain(awaited))
        .find_map(|pod| Some((pod, pod.lost_node(nodes)?)));
    let back = troubled.iter().find_map(|pod| Some((*pod, pod.awaited_node(nodes)?)));
    let plain = |pod, text| (Reason { text, pod: Some(pod), ..Reason::default() }, false);
    let (reason, has_failed_fix) = match (lost, back) {
        (Some((pod, node)), _) => plain(pod, format!("node {node} is lost")),
        (None, Some((pod, node))) => {
            plain(pod, format!("node {node} is back, but has not called its pods ready yet"))
        }
        (None, None) => of_revisions(survey, &out, &troubled),
    };
    let Reason { text: why, pod, crash, inquiry, .. } = reason;
    let cause = match (tally.serving, tally.wanted) {
        _ if survey.is_batch => why,
        (0, 1) => format!("the only pod does not serve; {why}"),
        (1, wanted) => format!("1 of {wanted} pods serves; {why}"),
        (serving, wanted) => format!("{serving} of {wanted} pods serve; {why}"),
    };
    Evidence {
        cause,
        node: lost.map(|it| it.1.clone()),
        serving: tally.serving,
        failing: (tally.troubled() + if survey.is_batch { 0 } else { tally.starting }).max(1),
        is_reported: out.iter().any(|pod| pod.failure().is_some()),
        has_failed_fix,
        may_follow: lost.is_none() && pod.is_some_and(Pod::fails_while_running),
        example: pod.map(|pod| Example {
            pod: pod.name.clone(),
            node: pod.node.clone(),
            log: crash.map(|it| (it.container.clone(), it.restarts > 0)),
        }),
        inquiry,
        ..naming(&out)
    }
}

/// What the pods wait for while none serves, as far as that is known.
pub(super) fn of_start(survey: &Survey<'_>) -> Evidence {
    let out = survey.pods.iter().filter(|it| it.1.is_trouble() || it.1 == State::Starting);
    let out: Vec<_> = out.map(|it| it.0).collect();
    let reason = Reason::of(survey, &out, survey.controller.warning.as_ref()).unwrap_or_default();
    // Only these two can change the verdict, and a usual start is over before they are worth a request.
    let setup = reason.inquiry.filter(|it| it.topic == Topic::Setup);
    let creation = inquiry_into_creation(survey)
        .filter(|_| survey.pods.iter().all(|it| it.1 == State::Excused));
    let inquiry = setup.or(creation).filter(|it| survey.now - it.since >= STEADY);
    Evidence { cause: reason.text, inquiry, ..naming(&out) }
}

fn naming(out: &[&Pod]) -> Evidence {
    let named = out.iter().take(MAX_PODS);
    Evidence {
        pods: named.clone().map(|pod| pod.name.clone()).collect(),
        nodes: named.filter_map(|pod| Some((pod.name.clone(), pod.node.clone()?))).collect(),
        ..Evidence::default()
    }
}

/// Also returns whether the newest revision fails in another way than an older one.
fn of_revisions<'a>(survey: &Survey<'a>, out: &[&'a Pod], troubled: &[&Pod]) -> (Reason<'a>, bool) {
    let newest = survey.pods.iter().map(|it| it.0).max_by_key(|pod| pod.created);
    let is_newest = |pod: &Pod| newest.is_some_and(|it| it.revision == pod.revision);
    let (new, old): (Vec<_>, Vec<_>) = out.iter().copied().partition(|pod| is_newest(pod));
    let has_failed = troubled.iter().any(|pod| is_newest(pod))
        || new.iter().any(|pod| pod.is_stuck() || pod.exit.is_some());
    let own_words = |pods| Some(without_quotes(&Reason::of(survey, pods, None)?.text));
    if has_failed
        && troubled.iter().any(|pod| !is_newest(pod))
        && let Some(older) = Reason::of(survey, &old, None)
        && own_words(&new).is_some_and(|it| it != without_quotes(&older.text))
    {
        let newer = of_pods(survey, &new);
        let text = format!("{}; the newest revision fails too: {}", older.text, newer.text);
        return (Reason { text, ..newer }, true);
    }
    let mut reason = of_pods(survey, out);
    let older_serves = survey.pods.iter().any(|(pod, it)| *it == State::Serving && !is_newest(pod));
    if older_serves && !troubled.is_empty() && troubled.iter().all(|pod| is_newest(pod)) {
        reason.text.push_str("; only the newest revision fails");
    }
    (reason, false)
}

fn of_pods<'a>(survey: &Survey<'a>, out: &[&'a Pod]) -> Reason<'a> {
    let time = Period::from(Duration::from_millis(survey.allowance.unsigned_abs()));
    let known = Reason::of(survey, out, survey.controller.warning.as_ref());
    let mut reason = known.unwrap_or_else(|| {
        let text = match out {
            _ if survey.tally.troubled() == 0 => {
                "the rollout has exceeded its progress deadline".to_owned()
            }
            [] => format!("pods have not been created within {time}"),
            _ => "kubelet does not call them ready".to_owned(),
        };
        Reason { text, pod: out.first().copied(), is_vague: true, ..Reason::default() }
    });
    if out.is_empty() {
        reason.inquiry = inquiry_into_creation(survey);
    }
    if let Some(Eviction { pod, message, .. }) = &survey.eviction {
        let (evicted, own) = (format!("pod {pod} was evicted{}", quoted(message)), &reason.text);
        let is_new =
            |it: &Pod| it.readiness == Readiness::Never && survey.now - it.created < MINUTE;
        reason.text = match (reason.is_vague, reason.pod.is_some_and(is_new)) {
            (true, true) => evicted,
            (true, false) => format!("{evicted}; {own}"),
            (false, _) => format!("{own}; {evicted}"),
        };
    }
    reason
}
