//! Makes `status_page` from the groups and `ui`, in the order of Gatus's grouped view.
//!
//! It announces no maintenance window: Gatus shows none, and an outage in an announced one would
//! not count as downtime.
//!
//! The title is `ui.header`, or else `ui.dashboard-heading`, or else `ui.title`. Services of groups
//! after the first 100 are shown below the groups, as "group / name".

use std::{
    collections::{BTreeSet, HashSet},
    path::{self, Path},
};

use serde::Deserialize;
use serde_json::{Value, json};

use rollcall_monitor::status_page::{MAX_GROUPS, StatusPage};

use super::{Entry, File, Import, Others, Settings, set, variables};

#[cfg(test)]
mod tests;

const PUBLIC: &str = "the status page is at /ui/status/, and needs no token";
const PRIVATE: &str = "`status_page` is only a comment: Gatus's page was behind `security`, and \
                       this one needs no token";
const NO_LOGO: &str = "`ui.logo`: it is no local image; save it, and set `status_page.logo_file`";

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", expecting = "the settings of the dashboard")]
pub(super) struct Ui {
    header: Option<String>,
    dashboard_heading: Option<String>,
    title: Option<String>,
    logo: Option<String>,
    default_sort_by: Option<String>,
    #[serde(flatten)]
    others: Others,
}

/// The page, until it is known which services the daemon takes.
#[derive(Debug)]
pub(in crate::cli::import) struct Page {
    title: Option<String>,
    logo: Option<String>,
    is_private: bool,
    rows: Vec<Row>,
    notes: Vec<String>,
}

#[derive(Debug)]
struct Row {
    /// A slug, which as a pattern matches only itself.
    service: String,
    /// What Gatus shows.
    label: String,
    group: Option<String>,
}

impl Page {
    pub(super) fn new(files: &[File]) -> Self {
        let all: Vec<_> = files.iter().filter_map(|file| file.ui.as_ref()).collect();
        let mut notes = Vec::new();
        let mut merged = |key: &'static str, of: fn(&Ui) -> Option<&str>| {
            let mut values = all.iter().copied().filter_map(|ui| filled(of(ui)));
            let first = values.next()?;
            if values.any(|other| other != first) {
                notes.push(format!("`ui.{key}`: it has several values; the first is taken"));
            }
            Some((key, first))
        };
        let titles = [
            merged("header", |ui| ui.header.as_deref()),
            merged("dashboard-heading", |ui| ui.dashboard_heading.as_deref()),
            merged("title", |ui| ui.title.as_deref()),
        ];
        let logo = merged("logo", |ui| ui.logo.as_deref()).map(|(_, logo)| logo);
        let order = merged("default-sort-by", |ui| ui.default_sort_by.as_deref());
        let mut titles = titles.into_iter().flatten();
        let title = titles.next();
        if let Some((taken, text)) = &title {
            let lost = titles.filter(|(_, other)| other != text);
            notes.extend(lost.map(|(key, _)| format!("`ui.{key}`: the title is `ui.{taken}`")));
        }
        if order.is_some_and(|(_, by)| by != "group") {
            notes.push("`ui.default-sort-by`: the page is sorted by group, then by name".into());
        }
        let others: BTreeSet<_> = all.iter().flat_map(|ui| ui.others.keys()).collect();
        let lost = |key: &String| format!("`ui.{key}`: the page has no such setting");
        notes.extend(others.into_iter().map(lost));
        let is_private = files.iter().any(|it| matches!(it.others.get("security"), Some(Some(_))));
        Self { title: title.map(|(_, text)| text), logo, is_private, rows: Vec::new(), notes }
    }

    pub(super) fn add(&mut self, entry: &Entry, name: Option<&str>, group: Option<&str>) {
        let label = filled(name).unwrap_or_else(|| entry.name.clone());
        self.rows.push(Row { service: entry.name.clone(), label, group: filled(group) });
    }

    /// Adds the page to the result, with the entries that are still active. `source` is the file or
    /// directory that was converted.
    pub(in crate::cli::import) fn finish(mut self, import: &mut Import, source: &Path) {
        import.notes.append(&mut self.notes);
        let active = import.entries.iter().filter(|entry| entry.is_active);
        let active: HashSet<_> = active.map(|entry| entry.name.as_str()).collect();
        self.rows.retain(|row| active.contains(row.service.as_str()));
        if self.rows.is_empty() {
            import.notes.push("the status page: it would show no service".to_owned());
            return;
        }
        let mut page = lists(self.rows, &mut import.changes);
        set(&mut page, "title", self.title);
        if let Some(logo) = &self.logo {
            let file = logo_file(logo, source);
            import.notes.extend(file.is_none().then(|| NO_LOGO.to_owned()));
            set(&mut page, "logo_file", file);
        }
        if self.is_private {
            import.notes.push(PRIVATE.to_owned());
            set(&mut import.commented, "status_page", Some(page));
        } else {
            import.changes.push(PUBLIC.to_owned());
            set(&mut import.sections, "status_page", Some(page));
        }
    }
}

/// Reports the `ui` of an endpoint.
pub(super) fn report(ui: &Settings, notes: &mut Vec<String>, changes: &mut Vec<String>) {
    for (key, _) in ui.iter().filter(|(_, it)| !matches!(it, Value::Null | Value::Bool(false))) {
        if key.starts_with("hide-") {
            changes.push(format!("`ui.{key}` holds only for the status page"));
        } else {
            notes.push(format!("`ui.{key}`"));
        }
    }
}

fn filled(text: Option<&str>) -> Option<String> {
    text.map(str::trim).filter(|text| !text.is_empty()).map(variables)
}

/// The settings `groups`, `services` and `display_names`.
fn lists(mut rows: Vec<Row>, changes: &mut Vec<String>) -> Settings {
    rows.sort_by_cached_key(|row| {
        let group = row.group.clone().map(|group| (group.to_lowercase(), group));
        (group.is_none(), group, row.label.to_lowercase())
    });
    let (mut groups, mut rest, mut labels) =
        (Vec::<Value>::new(), Vec::<&str>::new(), Settings::new());
    let mut surplus = 0_usize;
    for members in rows.chunk_by(|one, other| one.group == other.group) {
        let services = members.iter().map(|row| row.service.as_str());
        let mut prefix = String::new();
        match &members[0].group {
            Some(name) if groups.len() < MAX_GROUPS => {
                let services: Vec<_> = services.collect();
                groups.push(json!({ "name": name, "services": services }));
            }
            Some(name) => {
                surplus += 1;
                prefix = format!("{name} / ");
                rest.extend(services);
            }
            None => rest.extend(services),
        }
        for row in members {
            let label = format!("{prefix}{}", row.label);
            set(&mut labels, &row.service, Some(label).filter(|label| *label != row.service));
        }
    }
    if surplus > 0 {
        changes.push(format!(
            "the status page takes {MAX_GROUPS} groups; the services of {surplus} more have no heading"
        ));
    }
    let mut page = Settings::new();
    set(&mut page, "groups", Some(groups).filter(|all| !all.is_empty()));
    set(&mut page, "services", Some(rest).filter(|all| !all.is_empty()));
    set(&mut page, "display_names", Some(labels).filter(|all| !all.is_empty()));
    page
}

/// The full path of the logo, if it names a file that the page takes. To Gatus it is a URL.
fn logo_file(logo: &str, source: &Path) -> Option<String> {
    let folder = if source.is_dir() { source } else { source.parent()? };
    let file = path::absolute(folder.join(logo)).ok()?.into_os_string().into_string().ok()?;
    serde_json::from_value::<StatusPage>(json!({ "logo_file": file })).is_ok().then_some(file)
}
