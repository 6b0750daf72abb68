//! Puts together why a workload is not fine: how many pods serve, and the reasons of the others.

use std::time::Duration;

use rollcall_model::duration::Period;

use super::{
    node::Nodes,
    pod::{Eviction, Pod, Readiness, State},
    reason::{Reason, inquiry_into_creation},
    survey::Survey,
    timing::{MINUTE, STEADY},
    verdict::{Evidence, Example, Log},
    warning::{Inquiry, Topic},
};
use crate::quote::{quoted, without_quotes};

/// Most pods that are named.
const MAX_PODS: usize = 10;

/// The reason for a failure, with what the comparison of revisions has shown.
struct Explanation<'a> {
    reason: Reason<'a>,
    /// Whether the newest revision fails in another way than an older one.
    has_failed_fix: bool,
}

/// Why a workload is degraded or down.
pub(super) fn evidence(survey: &Survey<'_>, nodes: &Nodes) -> Evidence {
    let tally = survey.tally;
    let troubled: Vec<_> = survey.pods_where(State::is_trouble).collect();
    let out: Vec<_> = troubled.iter().copied().chain(survey.having(State::Starting)).collect();
    // Kubernetes cannot finish deleting the pods of a lost node, and a StatefulSet waits for that.
    let lost = if out.is_empty() && !survey.is_batch {
        survey.having(State::Ignored).find_map(|pod| Some((pod, pod.lost_node(nodes)?)))
    } else {
        troubled.iter().find_map(|pod| Some((*pod, pod.lost_node(nodes)?)))
    };
    let back = troubled.iter().find_map(|pod| Some((*pod, pod.awaited_node(nodes)?)));
    let Explanation { reason, has_failed_fix } = if let Some((pod, node)) = lost {
        let text = format!("node {node} is lost");
        Explanation { reason: Reason::plain(pod, text), has_failed_fix: false }
    } else if let Some((pod, node)) = back {
        let text = format!("node {node} is back, but has not called its pods ready yet");
        Explanation { reason: Reason::plain(pod, text), has_failed_fix: false }
    } else {
        of_revisions(survey, &out, &troubled)
    };
    let Reason { text: why, pod, crash, inquiry, .. } = reason;
    let cause = match (tally.serving, tally.wanted) {
        _ if survey.is_batch => why,
        (0, 1) => format!("the only pod does not serve; {why}"),
        (1, wanted) => format!("1 of {wanted} pods serves; {why}"),
        (serving, wanted) => format!("{serving} of {wanted} pods serve; {why}"),
    };
    let starting = if survey.is_batch { 0 } else { tally.starting };
    Evidence {
        cause,
        node: lost.map(|(_, node)| node.clone()),
        serving: tally.serving,
        failing: (tally.troubled() + starting).max(1),
        is_reported: out.iter().any(|pod| pod.failure().is_some()),
        has_failed_fix,
        may_follow: lost.is_none() && pod.is_some_and(Pod::fails_while_running),
        example: pod.map(|pod| Example {
            pod: pod.name.clone(),
            node: pod.node.clone(),
            log: crash.map(|exit| Log {
                container: exit.container.clone(),
                is_previous: exit.restarts > 0,
            }),
        }),
        inquiry,
        ..naming(&out)
    }
}

/// What the pods wait for while none serves, as far as that is known.
pub(super) fn of_start(survey: &Survey<'_>) -> Evidence {
    let out: Vec<_> = survey.pods_where(State::is_out).collect();
    let reason = Reason::of(survey, &out, survey.controller.warning.as_ref()).unwrap_or_default();
    let inquiry = inquiry_into_start(survey, reason.inquiry);
    Evidence { cause: reason.text, inquiry, ..naming(&out) }
}

/// The inquiry that is worth a request while pods are starting. Only those into setup and creation can change the
/// verdict.
fn inquiry_into_start(survey: &Survey<'_>, proposed: Option<Inquiry>) -> Option<Inquiry> {
    let inquiry = match proposed {
        Some(inquiry) if inquiry.topic == Topic::Setup => inquiry,
        _ if survey.pods.iter().all(|classified| classified.state == State::Excused) => {
            inquiry_into_creation(survey)?
        }
        _ => return None,
    };
    // A usual start is over by then.
    (survey.now - inquiry.since >= STEADY).then_some(inquiry)
}

/// Evidence that only names the first of the pods, and their nodes.
fn naming(out: &[&Pod]) -> Evidence {
    let named = out.iter().take(MAX_PODS);
    Evidence {
        pods: named.clone().map(|pod| pod.name.clone()).collect(),
        nodes: named.filter_map(|pod| Some((pod.name.clone(), pod.node.clone()?))).collect(),
        ..Evidence::default()
    }
}

/// The reason of the pods that are `out`. It tells revisions apart if only the newest fails, or fails in another way.
fn of_revisions<'a>(survey: &Survey<'a>, out: &[&'a Pod], troubled: &[&Pod]) -> Explanation<'a> {
    let newest = survey.all_pods().max_by_key(|pod| pod.created);
    let is_newest = |pod: &Pod| newest.is_some_and(|newest| newest.revision == pod.revision);
    let (new, old): (Vec<_>, Vec<_>) = out.iter().copied().partition(|pod| is_newest(pod));
    let has_newest_failed = troubled.iter().any(|pod| is_newest(pod))
        || new.iter().any(|pod| pod.is_stuck() || pod.exit.is_some());
    let own_words = |pods| Some(without_quotes(&Reason::of(survey, pods, None)?.text));
    if has_newest_failed
        && troubled.iter().any(|pod| !is_newest(pod))
        && let Some(older) = Reason::of(survey, &old, None)
        && own_words(&new).is_some_and(|words| words != without_quotes(&older.text))
    {
        let newer = of_pods(survey, &new);
        let text = format!("{}; the newest revision fails too: {}", older.text, newer.text);
        return Explanation { reason: Reason { text, ..newer }, has_failed_fix: true };
    }
    let mut reason = of_pods(survey, out);
    let older_serves = survey.having(State::Serving).any(|pod| !is_newest(pod));
    if older_serves && !troubled.is_empty() && troubled.iter().all(|pod| is_newest(pod)) {
        reason.text.push_str("; only the newest revision fails");
    }
    Explanation { reason, has_failed_fix: false }
}

/// The reason of the pods that are `out`, also if nothing is known of them, with the eviction that came before.
fn of_pods<'a>(survey: &Survey<'a>, out: &[&'a Pod]) -> Reason<'a> {
    let time = Period::from(Duration::from_millis(survey.allowance.unsigned_abs()));
    let known = Reason::of(survey, out, survey.controller.warning.as_ref());
    let mut reason = known.unwrap_or_else(|| {
        let text = if survey.tally.troubled() == 0 {
            // Nothing else degrades a workload whose pods are neither failing nor blocked.
            "the rollout has exceeded its progress deadline".to_owned()
        } else if out.is_empty() {
            format!("pods have not been created within {time}")
        } else {
            "kubelet does not call them ready".to_owned()
        };
        Reason { text, pod: out.first().copied(), is_vague: true, ..Reason::default() }
    });
    if out.is_empty() {
        reason.inquiry = inquiry_into_creation(survey);
    }
    if let Some(Eviction { pod, message, .. }) = &survey.eviction {
        let evicted = format!("pod {pod} was evicted{}", quoted(message));
        let own = &reason.text;
        let is_new =
            |pod: &Pod| pod.readiness == Readiness::Never && survey.now - pod.created < MINUTE;
        reason.text = if !reason.is_vague {
            format!("{own}; {evicted}")
        } else if reason.pod.is_some_and(is_new) {
            // A vague reason is true of any pod that is merely starting.
            evicted
        } else {
            format!("{evicted}; {own}")
        };
    }
    reason
}
