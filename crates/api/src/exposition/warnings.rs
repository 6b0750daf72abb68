//! The series from which the rules make the ticket for a service that is slow or warns.

use rollcall_monitor::{
    checks::{CheckTable, discovered},
    incidents::Incidents,
};
use rollcall_runtime::metrics::{catalogue, text::Writer};

use super::failures::{MAX_SERVICES, write};

/// The values of the labels of each series, and its own.
#[derive(Debug, Default)]
pub(super) struct Series(Vec<(Vec<String>, u64)>);

impl Series {
    pub(super) fn new(check_table: &CheckTable, incidents: &Incidents) -> Self {
        let warnings = check_table.warnings();
        let each = warnings.iter().take(MAX_SERVICES).map(|(service, symptom)| {
            let is_due = symptom.is_some() && !incidents.withholds_warning(service);
            let sentence = symptom.as_ref().map(|it| it.sentence(service)).unwrap_or_default();
            let namespace = namespace(check_table, service).unwrap_or_default();
            (vec![service.to_string(), namespace, sentence], u64::from(is_due))
        });
        Self(each.collect())
    }

    pub(super) fn write(&self, to: &mut Writer) {
        write(to, &catalogue::SERVICE_WARNING, self.0.iter().cloned());
    }
}

/// The namespace of a service that has been discovered in Kubernetes.
fn namespace(check_table: &CheckTable, service: &str) -> Option<String> {
    let instances = check_table.service(service);
    let meta = &instances.first()?.instance.meta;
    discovered::source(meta).and(meta.get(discovered::NAMESPACE)).map(ToString::to_string)
}
