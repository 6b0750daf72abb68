//! The series of scheduled jobs that report when they begin.

use arcstr::ArcStr;

use rollcall_agent::jobs::Timing;
use rollcall_runtime::metrics::{
    catalogue::{self, Family},
    text::{Value, Writer, push_label},
};

pub(super) fn write(to: &mut Writer, timings: &[(ArcStr, Timing)]) {
    let mut write = |family: &'static Family, value: fn(Timing) -> Option<Value>| {
        let all = timings.iter().filter_map(|(name, timing)| Some((name, value(*timing)?)));
        for (nth, (name, value)) in all.enumerate() {
            if nth == 0 {
                to.family(family);
            }
            let mut label = String::new();
            push_label(&mut label, "service_name", name);
            to.sample(family.name, &[&label], value);
        }
    };
    write(&catalogue::JOB_DURATION, |it| it.took().map(Value::Took));
    write(&catalogue::JOB_START, |it| it.started().map(Value::At));
}
