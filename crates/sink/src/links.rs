//! Links to the daemon's pages, for alerts and messages.

use url::Url;

/// Where people reach the daemon, if that is known.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Links(Option<Url>);

impl Links {
    pub(super) fn new(external_url: Option<&str>) -> Self {
        Self(external_url.and_then(|url| url.parse().ok()))
    }

    pub(crate) fn overview(&self) -> Option<String> {
        self.page("").map(String::from)
    }

    pub fn service(&self, name: &str) -> Option<String> {
        self.page_of("service", &[("name", name)])
    }

    /// The page that has the button to acknowledge it. A daemon that knows it by another id finds it by the service.
    pub(crate) fn incident(&self, id: &str, service: &str) -> Option<String> {
        self.page_of("incident", &[("id", id), ("service", service)])
    }

    fn page_of(&self, page: &str, query: &[(&str, &str)]) -> Option<String> {
        let mut url = self.page(page)?;
        url.query_pairs_mut().extend_pairs(query);
        Some(url.into())
    }

    fn page(&self, name: &str) -> Option<Url> {
        let mut url = self.0.clone()?;
        url.path_segments_mut().ok()?.pop_if_empty().extend(["ui", name]);
        Some(url)
    }
}
