//! The names that methods had in version 0.1.0.

#![allow(missing_docs, reason = "a deprecated method names its successor")]

use std::time::Duration;

use super::{Schedule, TimeError};

impl Schedule {
    #[deprecated = "use `validate`"]
    pub fn vet(time: Duration) -> Result<(), TimeError> {
        Self::validate(time)
    }
}
