//! The instances about whose failures nobody is to be notified at present.

use std::sync::Arc;

use arc_swap::ArcSwap;
use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::{Millis, clock, pattern};

use crate::shared_list::{self, SharedList, Storage, encode};

#[cfg(test)]
mod tests;

/// Most bytes of the mutes that operators have asked for: an eighth of what the annotations of a `ConfigMap` may have.
const MAX_SIZE: usize = 32 << 10;

/// An operator's request that nobody be told about a service, while clients go on using it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mute {
    pub service: String,
    pub reason: String,
    /// `None` if it lasts until an operator ends it.
    pub until: Option<Millis>,
}

/// Why a mute is not confirmed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("too many services are muted, or their reasons are too long")]
    Full,
    #[error(transparent)]
    Unstored(#[from] shared_list::Error),
}

/// The instances of a window, by their service and tags. An empty list stands for any.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selector {
    pub window: String,
    /// Names, and patterns such as `shop-*`.
    pub services: Vec<String>,
    pub tags: Vec<String>,
}

/// A handle to the open windows that mute, and to the mutes of operators. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Mutes(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    windows: ArcSwap<Vec<Selector>>,
    /// One that has expired stays until the next change, so that no timer and no daemon has to end it.
    requested: ArcSwap<Vec<Mute>>,
    storage: Storage,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Saved {
    mutes: Vec<Mute>,
}

/// What is muted at one moment.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Windows {
    /// The open windows, and one for the mutes of operators.
    pub(crate) all: Vec<Selector>,
    /// The windows that the status page names.
    pub(crate) announced: Vec<Selector>,
}

impl Mutes {
    /// Replaces the open windows.
    pub fn set(&self, selectors: Vec<Selector>) {
        self.0.windows.store(selectors.into());
    }

    /// The mutes of operators that are in force, by service.
    pub fn requested(&self) -> Vec<Mute> {
        self.0.requested.load().iter().filter(|mute| mute.is_in_force()).cloned().collect()
    }

    /// Mutes a service, in place of any earlier request for it. Returns once that is stored.
    pub async fn request(&self, new: &Mute) -> Result<(), Error> {
        let add = |list: &mut Vec<Mute>| {
            list.retain(|mute| mute.is_in_force() && mute.service != new.service);
            list.push(new.clone());
            list.sort_by(|a, b| a.service.cmp(&b.service));
            if encode(list).len() <= MAX_SIZE { Ok(()) } else { Err(Error::Full) }
        };
        self.change(add).await
    }

    /// Ends the mute of a service. Returns whether it had one.
    pub async fn withdraw(&self, service: &str) -> Result<bool, Error> {
        // Another daemon may just have been given one. Without the keeper, the last list is all there is.
        drop(self.refresh().await);
        if !self.is_requested(service) {
            return Ok(false);
        }
        let remove = |list: &mut Vec<Mute>| {
            list.retain(|mute| mute.is_in_force() && mute.service != service);
            Ok::<_, Error>(())
        };
        self.change(remove).await?;
        Ok(true)
    }

    /// Whether all instances of a service are muted, whatever their tags.
    pub fn cover(&self, service: &str) -> bool {
        self.is_requested(service)
            || self.0.windows.load().iter().any(|selector| selector.covers(service, Vec::new))
    }

    /// `announced` has names and patterns.
    pub(crate) fn open(&self, announced: &[String]) -> Windows {
        let mut all = self.0.windows.load().to_vec();
        let named = all.iter().filter(|window| pattern::any_matches(announced, &window.window));
        let announced = named.cloned().collect();
        let services: Vec<_> =
            self.requested().iter().map(|mute| pattern::escape(&mute.service)).collect();
        // A selector without services would stand for all.
        if !services.is_empty() {
            all.push(Selector { services, ..Selector::default() });
        }
        Windows { all, announced }
    }

    fn is_requested(&self, service: &str) -> bool {
        self.0.requested.load().iter().any(|mute| mute.service == service && mute.is_in_force())
    }
}

impl SharedList for Mutes {
    type Entry = Mute;
    type Saved = Saved;

    const NAME: &str = "mutes";

    fn storage(&self) -> &Storage {
        &self.0.storage
    }

    fn entries(&self) -> Vec<Mute> {
        self.0.requested.load().to_vec()
    }

    fn show(&self, list: &[Mute]) -> bool {
        **self.0.requested.swap(list.to_vec().into()) != *list
    }
}

impl From<Vec<Mute>> for Saved {
    fn from(mutes: Vec<Mute>) -> Self {
        Self { mutes }
    }
}

impl From<Saved> for Vec<Mute> {
    fn from(saved: Saved) -> Self {
        saved.mutes
    }
}

impl Mute {
    fn is_in_force(&self) -> bool {
        self.until.is_none_or(|end| clock::now().millis() < end)
    }
}

impl Selector {
    pub(crate) fn covers(&self, service: &str, tags: impl Fn() -> Vec<ArcStr>) -> bool {
        let is_wanted = |tag: &ArcStr| self.tags.iter().any(|it| it == tag.as_str());
        self.has_service(service) && (self.tags.is_empty() || tags().iter().any(is_wanted))
    }

    fn has_service(&self, service: &str) -> bool {
        self.services.is_empty() || pattern::any_matches(&self.services, service)
    }
}
