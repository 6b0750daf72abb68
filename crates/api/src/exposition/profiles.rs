//! The labels, descriptions and runbooks of services, for the alerts of the rules.

use arcstr::ArcStr;

use rollcall_monitor::incidents::IncidentState;
use rollcall_runtime::metrics::{
    catalogue,
    text::{Writer, push_label},
};

use super::failures::{MAX_SERVICES, write};

pub(super) fn write_all(to: &mut Writer, present: &IncidentState) {
    let is_unwell = |name: &ArcStr| {
        present
            .services
            .get(name)
            .is_some_and(|state| state.failure.is_some() || state.page.is_firing())
    };
    // These come first, in case there are too many.
    let (unwell, well): (Vec<_>, Vec<_>) = present.profiles.iter().partition(|it| is_unwell(it.0));
    let all = || unwell.iter().chain(&well);
    let labelled = all().filter(|(_, it)| !it.labels.is_empty());
    for (nth, (service, profile)) in labelled.take(MAX_SERVICES).enumerate() {
        if nth == 0 {
            to.family(&catalogue::SERVICE_LABELS);
        }
        let mut labels = String::new();
        push_label(&mut labels, "service_name", service);
        profile.labels.iter().for_each(|(name, value)| push_label(&mut labels, name, value));
        to.count(catalogue::SERVICE_LABELS.name, &[&labels], 1);
    }
    let described =
        unwell.iter().filter(|(_, it)| it.description.is_some() || it.runbook_url.is_some());
    let described = described.map(|(service, it)| {
        let values = [Some(*service), it.description.as_ref(), it.runbook_url.as_ref()];
        (values.map(|it| it.map(ToString::to_string).unwrap_or_default()).into(), 1)
    });
    write(to, &catalogue::SERVICE_INFO, described);
    let minor = all().filter(|(_, it)| it.never_pages);
    write(
        to,
        &catalogue::SERVICE_NEVER_PAGES,
        minor.map(|(service, _)| (vec![service.to_string()], 1)),
    );
}
