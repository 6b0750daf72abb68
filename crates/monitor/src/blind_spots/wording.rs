//! The words for each blind spot.

use arcstr::ArcStr;

use rollcall_judge::incident::list;

use super::Cause;
use crate::notices::Notice;

/// Most agents that are named.
const MAX_NAMED: usize = 3;

/// What is said of one blind spot. The texts are sentences without their full stops.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    pub cause: Cause,
    pub(crate) is_page: bool,
    /// What rollcall cannot see.
    pub headline: String,
    /// What has been found. It may be empty, and may name any service.
    pub detail: String,
}

impl Statement {
    /// `None` if the notice is about something else. The `place` is empty, or such as ` on node-1`.
    pub fn of(notice: &Notice, place: &str) -> Option<Self> {
        let cause = Cause::of(&notice.topic).filter(|_| notice.is_blind_spot)?;
        let agents: Vec<ArcStr> = notice.agents.iter().cloned().collect();
        let who = match &agents[..] {
            [] => format!("rollcall{place}"),
            agents => format!("rollcall on {}", list(agents, MAX_NAMED)),
        };
        let headline = match cause {
            Cause::CutOff => format!("{who} is cut off from the network"),
            Cause::Abstaining => format!("{who} doubts itself, and cannot notice outages"),
            Cause::Resolver => format!("{who} cannot resolve names: its name servers fail"),
            Cause::ApiServer => "rollcall's hub cannot reach the Kubernetes API server".to_owned(),
            Cause::Watches => "rollcall's hub cannot watch the cluster's objects".to_owned(),
            Cause::Reload => format!("{who} has refused its new configuration"),
        };
        Some(Self { cause, is_page: notice.is_urgent, headline, detail: notice.example.clone() })
    }

    /// As the value of a label.
    pub const fn severity(&self) -> &'static str {
        if self.is_page { "critical" } else { "warning" }
    }

    /// The headline, and what rollcall does meanwhile.
    pub fn summary(&self) -> String {
        format!("{}. {}.", self.headline, self.cause.meanwhile())
    }
}

impl Cause {
    /// What rollcall does while it lasts.
    pub const fn meanwhile(self) -> &'static str {
        match self {
            Self::CutOff => {
                "Meanwhile the silence of remote targets and jobs does not count, so their outages go unnoticed"
            }
            Self::Abstaining => {
                "Meanwhile failed probes do not count, and every check keeps the status that it had"
            }
            Self::Resolver => {
                "Meanwhile checks use the last known addresses for ten minutes, and then have no result. Whoever uses the same name servers may be unable to reach the services"
            }
            Self::ApiServer | Self::Watches => {
                "Meanwhile open pages stay open, and no failure or recovery of a workload, node or probed target is told"
            }
            Self::Reload => {
                "Meanwhile the previous configuration stays in force. Mend the new one soon, since a start with invalid files fails"
            }
        }
    }

    /// What is said when it is over. It is also true if the checks or the agents that had it are gone.
    pub fn end(self, place: &str) -> String {
        match self {
            Self::CutOff => format!("rollcall{place} is no longer cut off from the network"),
            Self::Abstaining => format!("rollcall{place} no longer ignores failed probes"),
            Self::Resolver => format!("rollcall{place} no longer fails to resolve names"),
            Self::ApiServer => "rollcall's hub reaches the Kubernetes API server again".to_owned(),
            Self::Watches => "rollcall's hub watches the cluster's objects again".to_owned(),
            Self::Reload => format!("rollcall{place} no longer reports a refused configuration"),
        }
    }
}
