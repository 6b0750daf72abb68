//! Validates `alertmanagers`, `alerting`, `webhooks` and `traces`.

use std::{ops::RangeInclusive, time::Duration};

use super::{File, diagnostic::Problem, read::Reader, setting::Setting, tree::Node};

const RESEND: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(3600);

/// The labels that tell alerts apart.
const OWN_LABELS: [&str; 6] =
    ["alertname", "severity", "service_name", "check", "protocol", "target"];

pub(super) fn validate(reader: &mut Reader<'_>, root: &Node, file: &File) {
    let mut report = |section, key, problem: String| {
        let setting = Setting { root, path: [section, key], flag: false };
        setting.blame(reader, Problem::error(problem), "set here");
    };
    let alerting = &file.alerting;
    for (number, url) in (1..).zip(&file.alertmanagers) {
        if let Err(problem) = alerting.destination(url) {
            report("alertmanagers", "", format!("cannot use Alertmanager {number}: {problem}"));
        }
    }
    for (number, webhook) in (1..).zip(&file.webhooks) {
        if let Err(problem) = webhook.destination() {
            report("webhooks", "", format!("cannot use webhook {number}: {problem}"));
        }
    }
    if file.traces.endpoint.is_some()
        && let Err(problem) = file.traces.settings()
    {
        report("traces", "endpoint", format!("cannot send traces: {problem}"));
    }
    if !RESEND.contains(&alerting.resend_interval.get()) {
        report("alerting", "resend_interval", "`resend_interval` must be between 1s and 1h".into());
    }
    for name in alerting.labels.keys() {
        let is_valid = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        if !is_valid {
            let problem = format!("`{name}` is not a label name: use letters, digits and `_`");
            report("alerting", "labels", problem);
        } else if OWN_LABELS.contains(&name.as_str()) {
            report("alerting", "labels", format!("the label `{name}` is set by rollcall"));
        }
    }
    let is_link = |url: &String| url::Url::parse(url).is_ok_and(|url| url.has_host());
    if !alerting.external_url.as_ref().is_none_or(is_link) {
        let problem = "`external_url` must be a URL such as `https://rollcall.example.org`";
        report("alerting", "external_url", problem.into());
    }
}
