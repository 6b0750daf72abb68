//! The table of a hub: workloads, nodes and what agents probe, with the failures first.

use rollcall_api::native::{Instance, Workload};
use rollcall_model::clock::Timestamp;
use rollcall_runtime::printable;

use super::{current, painted};
use crate::cli::{
    columns::{aligned, or_dash},
    text::age,
};

const ORDER: [&str; 5] = ["critical", "warning", "unknown", "maintenance", "passing"];

/// The pods that do not serve stand below the cause, which is not cut.
pub(super) fn table(mut all: Vec<(Instance, Workload)>, now: Timestamp, colour: bool) -> String {
    all.sort_by_key(|(instance, _)| ORDER.iter().position(|it| *it == status(instance)));
    let mut rows = Vec::new();
    for (instance, workload) in &all {
        let since = instance.checks.first().and_then(|it| age(it.since.as_deref()?, now));
        let cause = [instance.maintenance.as_ref(), Some(&workload.cause)];
        let cause: Vec<_> =
            cause.into_iter().flatten().filter(|it| !it.is_empty()).cloned().collect();
        rows.push([
            status(instance).to_owned(),
            instance.id.clone(),
            workload.kind.clone(),
            or_dash(workload.pods, |it| format!("{}/{}", it.serving, it.wanted)),
            or_dash(since, String::from),
            cause.join("; "),
        ]);
        if let pods @ [_, ..] = &workload.failing_pods()[..] {
            let mut below = <[String; 6]>::default();
            below[5] = format!("not serving: {}", pods.join(", "));
            rows.push(below);
        }
    }
    let statuses: Vec<_> = rows.iter().map(|it| it[0].clone()).collect();
    let rows = rows.into_iter().map(|row| row.map(|it| printable::line(&it).into_owned()));
    let table = aligned(["STATUS", "INSTANCE", "KIND", "PODS", "SINCE", "CAUSE"], rows, 0..0);
    let counts = ORDER.iter().filter_map(|wanted| {
        let count = all.iter().filter(|it| status(&it.0) == *wanted).count();
        (count > 0).then(|| format!("{count} {wanted}"))
    });
    format!("{}\n{}\n", painted(&table, &statuses, colour), counts.collect::<Vec<_>>().join(", "))
}

fn status(instance: &Instance) -> &str {
    instance.checks.first().map_or(&instance.status, current)
}
