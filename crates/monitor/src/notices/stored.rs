//! The form in which a topic is stored.
//!
//! Earlier releases know two kinds, and drop a whole Lease, outbox or proclamation that has a third. So a warning is
//! stored as a further reason for a missing result, of which they accept any.

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_judge::incident::Millis;

/// What the reason of a warning has before the name of its service.
const WARNING: &str = "warning/";

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Topic {
    Certificate(Millis),
    NoResult(ArcStr),
}

impl From<super::Topic> for Topic {
    fn from(topic: super::Topic) -> Self {
        match topic {
            super::Topic::Certificate(expiry) => Self::Certificate(expiry),
            super::Topic::NoResult(reason) => Self::NoResult(reason),
            super::Topic::Warning(service) => Self::NoResult(format!("{WARNING}{service}").into()),
        }
    }
}

impl From<Topic> for super::Topic {
    fn from(stored: Topic) -> Self {
        match stored {
            Topic::Certificate(expiry) => Self::Certificate(expiry),
            Topic::NoResult(reason) => match reason.strip_prefix(WARNING) {
                Some(service) => Self::Warning(service.into()),
                None => Self::NoResult(reason),
            },
        }
    }
}
