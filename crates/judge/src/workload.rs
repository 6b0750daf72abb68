//! How a Kubernetes workload is doing, from summaries of its objects, its last verdict and the time.
//!
//! [`Tracker::judge`] takes what `input` and [`pod`] describe, and yields a [`Verdict`]. On the way, `roster` and
//! `tracker::clocks` classify the pods into a `survey`. `docs/reference/hub.md` has the tables of both steps.
//! `baseline` keeps what a loss is measured against, and [`probe`] weighs what agents report. [`target`] judges the
//! Services, Ingresses and routes in front of workloads. `cause` and `reason` word the evidence.

mod baseline;
mod cause;
mod circumstances;
mod handover;
mod input;
pub mod node;
pub mod pod;
pub mod probe;
mod reason;
mod roster;
mod stopwatch;
mod survey;
pub mod target;
#[cfg(test)]
mod tests;
mod timing;
mod tracker;
mod verdict;
pub mod warning;

pub use self::{
    circumstances::{Need, Ties},
    input::{Context, Controller, Demand, Kind, ReplicaFailure, Run},
    timing::{FAILED_JOB, LAG, MINUTE, STEADY},
    tracker::Tracker,
    verdict::{Condition, Evidence, Example, Link, Log, Tally, Verdict},
};
