//! The seam through which verdicts reach the path of a page without coming from this daemon's probes.
//!
//! An [`Authority`] is to the receivers what [`Population::each_stated`](super::services::population::Population::each_stated)
//! is to the sampler. The Kubernetes hub is the only one.

use std::fmt::Debug;

use arcstr::ArcStr;

use rollcall_judge::alarm::Alarm;
use rollcall_model::{InstanceId, ServiceName};

use super::notices::Latest;

/// Judges some services by other means than probes, and speaks for the daemons that report to it.
pub trait Authority: Debug + Send + Sync {
    /// Tells it apart from other authorities that send to the same receivers. Its successors have the same id.
    fn id(&self) -> ArcStr;

    /// Its rulings on a service, the worst first; none if it does not judge that service.
    fn rulings(&self, service: &str) -> Vec<Ruling>;

    /// Whether its rulings are complete and current, and no other replica is in charge. Only then may it end an alert
    /// that it does not remember.
    fn is_in_charge(&self) -> bool;

    /// The notices of the daemons that it speaks for.
    fn notices(&self) -> Latest;
}

/// A stated verdict on one instance of a service, with the words for its alerts.
#[derive(Debug, Clone)]
pub struct Ruling {
    pub service: ServiceName,
    pub instance: InstanceId,
    /// `None` if it is fine. A page still has to open.
    pub alarm: Option<Alarm>,
    /// Whether it is about a node, which has alerts of another name.
    pub is_node: bool,
    /// The labels of its alerts that say where it is. They stay the same, since another label would page again.
    pub labels: Vec<(&'static str, ArcStr)>,
    /// One sentence that says what fails, and why.
    pub description: String,
    /// Some of the pods that do not serve.
    pub pods: Vec<ArcStr>,
    /// Where to look next; it may be empty.
    pub hint: String,
}
