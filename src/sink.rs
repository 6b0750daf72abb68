//! Sinks: tasks that tell other systems what is published.

pub(crate) mod readiness_gate;
