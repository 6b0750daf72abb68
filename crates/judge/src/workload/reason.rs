//! Words what keeps some pods from serving. Every statement is a fact that Kubernetes or an agent has reported.

use rollcall_model::Millis;

use super::{
    input::Run,
    pod::{Exit, LOOP_RUN, Obstacle, Pod},
    survey::Survey,
    timing::{MINUTE, PRECISION},
    warning::{Finding, Inquiry, Topic, Warning},
};
use crate::quote::quoted;

/// What explains most about some pods.
#[derive(Debug, Default)]
pub(super) struct Reason<'a> {
    pub(super) text: String,
    /// The pod that it is said of.
    pub(super) pod: Option<&'a Pod>,
    /// The end of a container whose log says more.
    pub(super) crash: Option<&'a Exit>,
    /// The Event that would explain more.
    pub(super) inquiry: Option<Inquiry>,
    /// Whether it is also true of a pod that is merely starting.
    pub(super) is_vague: bool,
}

impl<'a> Reason<'a> {
    /// The reason that explains most about the pods that are `out`; `None` if nothing is known of them. The `warning`
    /// answers its last inquiry.
    pub(super) fn of(
        survey: &Survey<'a>,
        out: &[&'a Pod],
        warning: Option<&Warning>,
    ) -> Option<Self> {
        let Survey { controller, tally, .. } = survey;
        if let Some(Run { name, failure: Some(failure), .. }) = &controller.run
            && tally.blocked == 0
        {
            return Some(Self::of_failed_job(survey, name, failure));
        }
        // The pods of a Job are meant to exit.
        let exits = out.iter().filter(|pod| !pod.may_complete);
        let exits = exits.filter_map(|pod| Some((*pod, pod.exit.as_ref()?)));
        let worst_exit =
            exits.max_by_key(|(pod, exit)| (exit.is_out_of_memory, exit.is_loop(), &pod.name));
        let obstacles = out.iter().filter_map(|pod| Some((*pod, pod.obstacle.as_ref()?)));
        let worst_obstacle = obstacles.min_by_key(|(pod, obstacle)| (*obstacle, &pod.name));

        if let Some((pod, exit)) = worst_exit {
            if exit.code == Some(0) && !exit.is_out_of_memory && survey.is_idle_by_design() {
                let container = &exit.container;
                let text = format!(
                    "container {container} has ended with exit code 0, and waits for its restart"
                );
                return Some(Self::plain(pod, text));
            }
            if exit.is_out_of_memory || exit.has_not_run || exit.is_loop() {
                return Some(Self::of_exit(pod, exit, warning));
            }
        }
        if let Some((pod, obstacle)) = worst_obstacle
            && !obstacle.lets_run()
        {
            return Some(Self::of_obstacle(pod, obstacle, warning));
        }
        if let Some(refusal) = &controller.replica_failure {
            let text = format!("pods cannot be created{}", quoted(&refusal.reason));
            return Some(Self { text, ..Self::default() });
        }
        if let Some((pod, exit)) = worst_exit {
            return Some(Self::of_exit(pod, exit, warning));
        }
        // An agent's report comes before the remaining obstacles, since it says how a probe fails.
        if let Some((pod, failure)) = out.iter().find_map(|pod| Some((*pod, pod.failure()?))) {
            return Some(Self::plain(pod, failure.describe()));
        }
        let (pod, obstacle) = worst_obstacle?;
        Some(Self::of_obstacle(pod, obstacle, warning))
    }

    /// A statement about a pod, to which neither a log nor an Event adds anything.
    pub(super) fn plain(pod: &'a Pod, text: String) -> Self {
        Self { text, pod: Some(pod), ..Self::default() }
    }

    /// The failure of a Job, with the last exit among its pods.
    fn of_failed_job(survey: &Survey<'a>, name: &str, failure: &str) -> Self {
        let exits = survey.all_pods().filter_map(|pod| Some((pod, pod.exit.as_ref()?)));
        let last = exits.max_by_key(|(_, exit)| exit.at);
        let last = last.map(|(pod, exit)| Self::of_exit(pod, exit, None)).unwrap_or_default();
        let separator = if last.text.is_empty() { "" } else { "; " };
        let text = format!("Job {name} has failed{}{separator}{}", quoted(failure), last.text);
        Self { text, inquiry: None, ..last }
    }

    fn of_exit(pod: &'a Pod, exit: &'a Exit, warning: Option<&Warning>) -> Self {
        // The retries of a Job are meant to be.
        let is_loop = exit.is_loop() && !pod.may_complete;
        let what = match (exit.code, &exit.memory_limit) {
            (_, Some(limit)) if exit.is_out_of_memory => {
                format!("has run out of memory, with a limit of {limit}")
            }
            _ if exit.is_out_of_memory => "has run out of memory".to_owned(),
            _ if exit.has_not_run => "cannot be started".to_owned(),
            (Some(code), _) if is_loop => {
                format!("is in a crash loop, with exit code {code}")
            }
            (None, _) if is_loop => "is in a crash loop".to_owned(),
            (Some(code), _) => format!("has ended with exit code {code}"),
            (None, _) => "has not been ready since its restart".to_owned(),
        };
        let kill = if exit.may_be_killed { warning.and_then(kill_by_probe) } else { None };
        let container = container(pod, &exit.container);
        let said = quoted(&exit.message);
        let has_crashed = !exit.has_not_run && !exit.is_out_of_memory;
        let inquiry = Inquiry {
            container: Some(exit.container.clone()),
            ..about(pod, Topic::Kill, exit.at - LOOP_RUN)
        };
        Self {
            text: format!("{container} {what}{said}{}", kill.unwrap_or_default()),
            pod: Some(pod),
            crash: has_crashed.then_some(exit),
            inquiry: exit.may_be_killed.then_some(inquiry),
            is_vague: false,
        }
    }

    fn of_obstacle(pod: &'a Pod, obstacle: &Obstacle, warning: Option<&Warning>) -> Self {
        let inquiry = inquiry_into(pod, obstacle);
        // The warning answers the last inquiry, which may have been into something else.
        let topic = inquiry.as_ref().map(|inquiry| inquiry.topic);
        let warning = warning.filter(|warning| topic == Some(warning.finding.topic()));
        let (what, said) = match obstacle {
            Obstacle::Image(image, why) => (format!("the image {image} cannot be pulled"), &**why),
            Obstacle::Configuration(name, why) => {
                (format!("{} cannot be created", container(pod, name)), &**why)
            }
            Obstacle::Waiting(name, why) => (format!("{} waits", container(pod, name)), &**why),
            Obstacle::Setup => (setup(warning.map(|warning| warning.finding)).to_owned(), ""),
            Obstacle::NoClaim(why) | Obstacle::NoSuchNode(why) | Obstacle::Unschedulable(why) => {
                ("no node takes the pod".to_owned(), &**why)
            }
            Obstacle::StartupProbe(name) => {
                (format!("the startup probe of container {name} fails"), "")
            }
            Obstacle::ReadinessProbe(name) => {
                (format!("the readiness probe of container {name} fails"), "")
            }
            Obstacle::Init(name) => (format!("the init container {name} has not finished"), ""),
            Obstacle::Gate(name) => (format!("the readiness gate {name} is closed"), ""),
        };
        let is_vague = obstacle.lets_run() || (*obstacle == Obstacle::Setup && warning.is_none());
        let text = what + &quoted(warning.map_or(said, |warning| &warning.message));
        Self { text, pod: Some(pod), crash: None, inquiry, is_vague }
    }
}

/// The inquiry into pods that do not exist, although none that exists holds them up.
pub(super) fn inquiry_into_creation(survey: &Survey<'_>) -> Option<Inquiry> {
    let since = survey.short_since? - PRECISION;
    let inquiry = Inquiry { topic: Topic::Creation, pod: None, container: None, since };
    (survey.tally.serving < survey.tally.wanted).then_some(inquiry)
}

/// The inquiry into an obstacle about which Events say more than the status of the pod.
fn inquiry_into(pod: &Pod, obstacle: &Obstacle) -> Option<Inquiry> {
    match obstacle {
        Obstacle::Image(_, why) if why.is_empty() => Some(about(pod, Topic::Pull, pod.created)),
        Obstacle::Setup => Some(about(pod, Topic::Setup, pod.created)),
        Obstacle::StartupProbe(name) | Obstacle::ReadinessProbe(name) => Some(Inquiry {
            container: Some(name.clone()),
            ..about(pod, Topic::Probe, pod.out_since() - MINUTE)
        }),
        Obstacle::Image(..)
        | Obstacle::Configuration(..)
        | Obstacle::Waiting(..)
        | Obstacle::NoClaim(_)
        | Obstacle::NoSuchNode(_)
        | Obstacle::Unschedulable(_)
        | Obstacle::Init(_)
        | Obstacle::Gate(_) => None,
    }
}

/// An inquiry into a pod, back to its creation at most: an earlier pod of a `StatefulSet` has had the same name.
fn about(pod: &Pod, topic: Topic, since: Millis) -> Inquiry {
    Inquiry { topic, pod: Some(pod.name.clone()), container: None, since: since.max(pod.created) }
}

/// What to add to an exit, if the warning says that a probe has had the container killed.
fn kill_by_probe(warning: &Warning) -> Option<String> {
    let probe = if warning.finding == Finding::LivenessKill {
        "liveness"
    } else if warning.finding == Finding::StartupKill {
        "startup"
    } else {
        return None;
    };
    Some(format!("; its {probe} probe has failed{}", quoted(&warning.message)))
}

const fn setup(finding: Option<Finding>) -> &'static str {
    match finding {
        Some(Finding::MissingVolume | Finding::Mount) => "a volume cannot be mounted",
        Some(Finding::Sandbox) => "the pod's network or sandbox cannot be set up",
        Some(_) => "no container has started",
        None => "no container has started, because volumes, network or images are not ready",
    }
}

fn container(pod: &Pod, name: &str) -> String {
    let kind = if pod.pending_init.as_deref() == Some(name) { "init " } else { "" };
    format!("{kind}container {name}")
}
