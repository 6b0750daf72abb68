//! The formats that have no word for the overall status, or none for that of a component.
//!
//! Little sets them apart from any other JSON, so each reader first looks for what only its library
//! writes, and returns `None` without it.

use serde::Deserialize;
use serde_json::value::RawValue;

use super::{
    Component, Severity,
    object::{Object, parse},
};

/// The failing components of a body that is an object.
pub(super) fn of_object(root: &Object<'_>) -> Option<Vec<Component>> {
    of_health_report(root)
        .or_else(|| of_health_go(root))
        .or_else(|| of_laravel(root))
        .or_else(|| of_dropwizard_admin(root))
        .or_else(|| of_django(root))
}

/// Dropwizard's `/health-check?name=all`, whose body is an array. Critical checks come first.
pub(super) fn of_array(text: &str) -> Option<Vec<Component>> {
    #[derive(Deserialize)]
    struct View {
        name: String,
        healthy: bool,
        critical: bool,
    }
    let mut views: Vec<View> = serde_json::from_str(text).ok()?;
    views.retain(|view| !view.healthy);
    views.sort_by_key(|view| !view.critical);
    Some(views.iter().filter_map(|view| Component::named(&view.name, "unhealthy", None)).collect())
}

/// ASP.NET Core's `HealthReport`, serialised with numbers for its statuses.
fn of_health_report(root: &Object<'_>) -> Option<Vec<Component>> {
    let bad_status = |object: &Object<'_>| match object.get::<u8>("status")? {
        0 => Some("Unhealthy"),
        1 => Some("Degraded"),
        _ => None,
    };
    root.raw("totalDuration").and(bad_status(root))?;
    let entries = root.object("entries");
    let found = entries.members().filter_map(|(name, entry)| {
        let entry: Object<'_> = parse(entry)?;
        Component::named(name, bad_status(&entry)?, entry.message().as_deref())
    });
    Some(found.collect())
}

/// `hellofresh/health-go` lists only what has failed, each with its error.
fn of_health_go(root: &Object<'_>) -> Option<Vec<Component>> {
    let is_bad = |status: &String| matches!(status.as_str(), "Unavailable" | "Partially Available");
    root.raw("timestamp").and(root.text("status").filter(is_bad))?;
    let failures: Object<'_> = root.get("failures")?;
    let found = failures.members().filter_map(|(name, error)| {
        Component::named(name, "failed", Some(parse::<String>(error)?.as_str()))
    });
    Some(found.collect())
}

/// `spatie/laravel-health`. PHP writes a list whose indexes are out of order as an object.
fn of_laravel(root: &Object<'_>) -> Option<Vec<Component>> {
    let results = root.raw("finishedAt").and(root.raw("checkResults"))?;
    let results: Vec<&RawValue> = parse(results)
        .or_else(|| Some(parse::<Object<'_>>(results)?.members().map(|(_, it)| it).collect()))?;
    let found = results.into_iter().filter_map(|result| {
        let result: Object<'_> = parse(result)?;
        let message = result.text("notificationMessage").or_else(|| result.text("shortSummary"));
        Component::named(&result.text("name")?, &result.bad_status()?, message.as_deref())
    });
    Some(found.collect())
}

/// Dropwizard's `/healthcheck` on the admin port: every member says whether it is `healthy`. A single
/// one could be any envelope, unless it has the `timestamp` that newer versions write.
fn of_dropwizard_admin(root: &Object<'_>) -> Option<Vec<Component>> {
    let has_several = root.members().count() > 1;
    let mut found = Vec::new();
    for (name, result) in root.members() {
        let result: Object<'_> = parse(result)?;
        let is_healthy: bool = result.get("healthy")?;
        if !is_healthy && (has_several || result.raw("timestamp").is_some()) {
            found.extend(Component::named(name, "unhealthy", result.message().as_deref()));
        }
    }
    Some(found)
}

/// `django-health-check`: a text for each check, which is `working` (`OK` from version 4 on), or the kind
/// of an error and its message. Only the names of its checks give it away.
fn of_django(root: &Object<'_>) -> Option<Vec<Component>> {
    let checks = root.members().map(|(name, text)| Some((name, parse::<String>(text)?)));
    let checks: Vec<(&str, String)> = checks.collect::<Option<_>>()?;
    let is_typical = |(name, text): &(&str, String)| {
        let is_class = name.ends_with("Backend") || name.contains("HealthCheck");
        name.starts_with(|first: char| first.is_ascii_uppercase())
            && (is_class || name.ends_with(')') || name.contains("backend: ") || text == "working")
    };
    let found = checks.iter().filter_map(|(name, text)| {
        let (status, message) = text.split_once(": ")?;
        Severity::of(status)?;
        Component::named(&django_name(name), status, Some(message))
    });
    checks.iter().any(is_typical).then(|| found.collect())
}

/// `Database/main` for `Database(alias='main')`, and `Cache backend/main` for `Cache backend: main`. Other
/// arguments are left out: they are long, and some differ between the instances of a service.
fn django_name(written: &str) -> String {
    let Some((class, arguments)) = written.split_once('(') else {
        return written.replace(": ", "/");
    };
    match arguments.strip_prefix("alias='").and_then(|rest| rest.split_once('\'')) {
        Some((alias, _)) => format!("{class}/{alias}"),
        None => class.to_owned(),
    }
}
