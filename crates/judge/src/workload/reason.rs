//! Words what keeps some pods from serving. Every statement is a fact that Kubernetes or an agent has reported.

use super::{
    MINUTE, Millis, PRECISION, Run, Survey,
    pod::{Exit, LOOP_RUN, Obstacle, Pod},
    warning::{Finding, Inquiry, Topic, Warning},
};
use crate::quote::quoted;

/// What explains most about some pods.
#[derive(Debug, Default)]
pub(super) struct Reason<'a> {
    pub(super) text: String,
    /// The pod that it is said of, and the end of a container whose log says more.
    pub(super) pod: Option<&'a Pod>,
    pub(super) crash: Option<&'a Exit>,
    pub(super) inquiry: Option<Inquiry>,
    /// Whether it is also true of a pod that is merely starting.
    pub(super) is_vague: bool,
}

impl<'a> Reason<'a> {
    /// `None` if nothing is known of these pods. The `warning` answers its last inquiry.
    pub(super) fn of(
        survey: &Survey<'a>,
        out: &[&'a Pod],
        warning: Option<&Warning>,
    ) -> Option<Self> {
        let Survey { controller, pods, tally, .. } = survey;
        let with_exit = |pod: &'a Pod| Some((pod, pod.exit.as_ref()?));
        if let Some(Run { name, failure: Some(failure), .. }) = &controller.run
            && tally.blocked == 0
        {
            let last = pods.iter().filter_map(|it| with_exit(it.0)).max_by_key(|it| it.1.at);
            let last = last.map(|(pod, exit)| Self::of_exit(pod, exit, None)).unwrap_or_default();
            let separator = if last.text.is_empty() { "" } else { "; " };
            let text = format!("Job {name} has failed{}{separator}{}", quoted(failure), last.text);
            return Some(Self { text, inquiry: None, ..last });
        }
        let exits = out.iter().filter(|pod| !pod.may_complete).filter_map(|pod| with_exit(pod));
        let exit = exits.max_by_key(|(pod, it)| (it.is_out_of_memory, it.is_loop(), &pod.name));
        let obstacles = out.iter().filter_map(|pod| Some((*pod, pod.obstacle.as_ref()?)));
        let obstacle = obstacles.min_by_key(|(pod, it)| (*it, &pod.name));
        // It says how a probe fails.
        let reported = out.iter().find_map(|pod| Some((*pod, pod.failure()?)));
        let plain = |pod, text| Self { text, pod, ..Self::default() };
        Some(match (exit, obstacle, &controller.replica_failure, reported) {
            (Some((pod, Exit { container, code: Some(0), is_out_of_memory: false, .. })), ..)
                if survey.is_idle_by_design() =>
            {
                let text = format!(
                    "container {container} has ended with exit code 0, and waits for its restart"
                );
                plain(Some(pod), text)
            }
            (Some((pod, it)), ..) if it.is_out_of_memory || it.has_not_run || it.is_loop() => {
                Self::of_exit(pod, it, warning)
            }
            (_, Some((pod, it)), ..) if !it.lets_run() => Self::of_obstacle(pod, it, warning),
            (_, _, Some((_, message)), _) => {
                plain(None, format!("pods cannot be created{}", quoted(message)))
            }
            (Some((pod, it)), ..) => Self::of_exit(pod, it, warning),
            (.., Some((pod, failure))) => plain(Some(pod), failure.describe()),
            (_, Some((pod, it)), ..) => Self::of_obstacle(pod, it, warning),
            _ => return None,
        })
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
        let kill = warning.filter(|_| exit.may_be_killed).and_then(|it| {
            let probes = [(Finding::LivenessKill, "liveness"), (Finding::StartupKill, "startup")];
            let (_, probe) = probes.iter().find(|(finding, _)| *finding == it.finding)?;
            Some(format!("; its {probe} probe has failed{}", quoted(&it.message)))
        });
        let (container, said) = (container(pod, &exit.container), quoted(&exit.message));
        let inquiry = Inquiry {
            container: Some(exit.container.clone()),
            ..about(pod, Topic::Kill, exit.at - LOOP_RUN)
        };
        Self {
            text: format!("{container} {what}{said}{}", kill.unwrap_or_default()),
            pod: Some(pod),
            crash: Some(exit).filter(|it| !it.has_not_run && !it.is_out_of_memory),
            inquiry: exit.may_be_killed.then_some(inquiry),
            is_vague: false,
        }
    }

    fn of_obstacle(pod: &'a Pod, obstacle: &Obstacle, warning: Option<&Warning>) -> Self {
        let inquiry = inquiry_into(pod, obstacle);
        let warning =
            warning.filter(|it| inquiry.as_ref().is_some_and(|of| of.topic == it.finding.topic()));
        let (what, said) = match obstacle {
            Obstacle::Image(image, why) => (format!("the image {image} cannot be pulled"), &**why),
            Obstacle::Configuration(name, why) => {
                (format!("{} cannot be created", container(pod, name)), &**why)
            }
            Obstacle::Waiting(name, why) => (format!("{} waits", container(pod, name)), &**why),
            Obstacle::Setup => (setup(warning.map(|it| it.finding)).to_owned(), ""),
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
        let text = what + &quoted(warning.map_or(said, |it| &it.message));
        Self { text, pod: Some(pod), crash: None, inquiry, is_vague }
    }
}

/// The inquiry into pods that do not exist, although none that exists holds them up.
pub(super) fn inquiry_into_creation(survey: &Survey<'_>) -> Option<Inquiry> {
    let since = survey.short_since? - PRECISION;
    let inquiry = Inquiry { topic: Topic::Creation, pod: None, container: None, since };
    (survey.tally.serving < survey.tally.wanted).then_some(inquiry)
}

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

/// An earlier pod of a `StatefulSet` has had the same name.
fn about(pod: &Pod, topic: Topic, since: Millis) -> Inquiry {
    Inquiry { topic, pod: Some(pod.name.clone()), container: None, since: since.max(pod.created) }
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
