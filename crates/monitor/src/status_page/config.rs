//! The section `status_page` of the configuration file.

use std::{
    collections::{BTreeMap, HashSet},
    iter,
};

use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_model::{
    ServiceName, pattern,
    section::{Flaw, Section, flaws},
};

use super::logo::Logo;
use crate::availability::Availability;

pub const MAX_GROUPS: usize = 100;

/// Most sites that may frame the page. They are all in one header.
const MAX_FRAME_ANCESTORS: usize = 16;

/// The public [status page](../status-page.md) at `/ui/status/`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
// Tests in other crates write it as a literal.
#[cfg_attr(not(feature = "testing"), non_exhaustive)]
pub struct StatusPage {
    /// The heading of the page.
    pub title: String,
    /// An image beside the heading: a `.png`, `.jpg`, `.gif`, `.webp` or `.svg` file. Default: none.
    #[schemars(with = "Option<String>")]
    #[doc(hidden)]
    pub logo_file: Option<Logo>,
    /// The address of the page for the public, which the feed links to. Default: none, so that its
    /// links are relative.
    #[doc(hidden)]
    pub url: Option<String>,
    /// The services that it shows, in this order, by name or by a pattern such as `shop-*`.
    /// Whoever can reach `listen.http` or `listen.metrics` sees their names, statuses and
    /// availability. Without these and `groups`, there is no status page.
    pub services: Vec<String>,
    /// Further services under headings, before those of `services`.
    #[doc(hidden)]
    pub groups: Vec<Group>,
    /// What the public reads in place of a service's name.
    #[doc(hidden)]
    pub display_names: BTreeMap<String, String>,
    /// A service that still has a usable instance reads "degraded" only if at least this percentage of
    /// its instances is not passing, and otherwise "up". With 50, one bad instance of three is not shown.
    #[schemars(range(max = 100))]
    #[doc(hidden)]
    pub degraded_percent: u8,
    /// The `maintenance_windows` that it announces, by name or by a pattern.
    #[doc(hidden)]
    pub maintenance_windows: Vec<String>,
    /// What it tells of an outage besides its times: `cause`, `instances`, `output`. Each of them may
    /// contain addresses.
    #[schemars(with = "Vec<String>")]
    #[doc(hidden)]
    pub reveal: Vec<Detail>,
    /// The sites that may show the page in a frame, such as `https://example.com` or
    /// `https://*.example.com`.
    #[schemars(with = "Vec<String>")]
    #[doc(hidden)]
    pub frame_ancestors: Vec<Origin>,
}

/// Services under one heading of the status page.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "StatusGroup")]
pub struct Group {
    /// The heading. Required.
    pub name: String,
    /// Its services, in this order, by name or by a pattern. A service belongs to the first group that
    /// has it. Required.
    pub services: Vec<String>,
}

/// What the page tells of an outage only if it is asked to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Detail {
    Cause,
    Instances,
    Output,
}

/// A site, as a Content-Security-Policy names it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Origin(pub String);

impl TryFrom<String> for Origin {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let text = text.strip_suffix('/').unwrap_or(&text);
        let site = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
        let is_label = |label: &str| {
            !label.is_empty() && label.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-')
        };
        let is_valid = site.is_some_and(|site| {
            let (host, port) = site.split_once(':').unwrap_or((site, "80"));
            host.len() <= 253
                && host.strip_prefix("*.").unwrap_or(host).split('.').all(is_label)
                && is_label(port)
                && port.parse::<u16>().is_ok()
        });
        is_valid.then(|| Self(text.to_owned())).ok_or(
            "expected a site without a path, such as `https://example.com` or `https://*.example.com`",
        )
    }
}

impl Default for StatusPage {
    fn default() -> Self {
        Self {
            title: "Service status".to_owned(),
            logo_file: None,
            url: None,
            services: Vec::new(),
            groups: Vec::new(),
            display_names: BTreeMap::new(),
            degraded_percent: 0,
            maintenance_windows: Vec::new(),
            reveal: Vec::new(),
            frame_ancestors: Vec::new(),
        }
    }
}

impl Section for StatusPage {
    fn problems(&self) -> Vec<Flaw> {
        let (percent, url) = (self.degraded_percent, self.url.as_deref());
        let is_web = |text: &str| {
            url::Url::parse(text).is_ok_and(|url| {
                matches!(url.scheme(), "http" | "https")
                    && (url.username(), url.password()) == ("", None)
                    && (url.query(), url.fragment()) == (None, None)
            })
        };
        let at_most = |key: &str, count: usize, most: usize| {
            let text = || format!("too many `{key}`: {count}; the limit is {most}");
            (count > most).then(|| Flaw::error(key, text()))
        };
        let is_empty = |group: &Group| group.name.trim().is_empty() || group.services.is_empty();
        let mut all = flaws([
            Flaw::unless(percent <= 100, "degraded_percent", percent, "be at most 100"),
            (!url.is_none_or(is_web)).then(|| {
                Flaw::error("url", "`url` must be a URL such as `https://status.example.com/`")
            }),
            at_most("groups", self.groups.len(), MAX_GROUPS),
            at_most("frame_ancestors", self.frame_ancestors.len(), MAX_FRAME_ANCESTORS),
            (self.groups.iter().any(is_empty))
                .then(|| Flaw::error("groups", "every group needs a `name` and `services`")),
        ]);
        for (service, name) in &self.display_names {
            let flaw = |text: String| Flaw::error("display_names", text);
            if name.trim().is_empty() {
                all.push(flaw(format!("the display name of `{service}` is empty")));
            } else if !self.shows(service) {
                let text = format!("`{service}` has a display name, but is not on the status page");
                all.push(Flaw { is_warning: true, ..flaw(text) });
            }
        }
        all
    }
}

impl StatusPage {
    #[doc(hidden)]
    pub const fn is_enabled(&self) -> bool {
        !self.services.is_empty() || !self.groups.is_empty()
    }

    /// The patterns of each group with its index, then those without a group.
    fn lists(&self) -> impl Iterator<Item = (Option<usize>, &[String])> {
        let grouped = self.groups.iter().enumerate().map(|(at, it)| (Some(at), &it.services[..]));
        grouped.chain(iter::once((None, &self.services[..])))
    }

    #[doc(hidden)]
    pub fn shows(&self, service: &str) -> bool {
        self.lists().any(|(_, patterns)| pattern::any_matches(patterns, service))
    }

    #[doc(hidden)]
    pub fn display_name<'a>(&'a self, service: &'a str) -> &'a str {
        self.display_names.get(service).map_or(service, String::as_str)
    }

    /// The services with the indexes of their groups. One that is named in full is listed even if it has
    /// no instance.
    pub(super) fn list(&self, availability: &Availability) -> Vec<(Option<usize>, ServiceName)> {
        let expand = |chosen: &String| -> Vec<ServiceName> {
            if !pattern::has_wildcard(chosen) {
                return chosen.parse().into_iter().collect();
            }
            let prefix = chosen.split(['*', '?', '[']).next().unwrap_or_default();
            let mut all = availability.services(prefix);
            all.retain(|name| {
                name.as_str() != crate::checks::NODE_INSTANCE
                    && pattern::matches(chosen, name.as_str())
            });
            all
        };
        let (mut all, mut seen) = (Vec::new(), HashSet::new());
        for (group, patterns) in self.lists() {
            let new = patterns.iter().flat_map(expand).filter(|name| seen.insert(name.clone()));
            all.extend(new.map(|name| (group, name)));
        }
        all
    }
}
