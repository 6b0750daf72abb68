//! Logs the unknown keys of registrations, each once.
//!
//! They are accepted, since clients of a newer Consul may send more than is known here. But a
//! misspelt key would then be a setting that silently has no effect.

use std::collections::HashSet;

use serde::de::DeserializeOwned;
use tracing::warn;

use rollcall_definition::{DecodeError, Decoded, UnknownKey};
use rollcall_model::sync::Mutex;

/// Most keys that are logged. Forgetting the oldest instead would let a client flood the log.
const MAX_LOGGED: usize = 256;

/// The keys that have been logged.
#[derive(Debug, Default)]
pub(super) struct UnknownKeys(Mutex<HashSet<UnknownKey>>);

impl UnknownKeys {
    /// Decodes a registration, and logs those of its unknown keys that are new.
    pub(super) fn decode<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, DecodeError> {
        let Decoded { value, unknown_keys } = Decoded::from_json(body)?;
        for unknown in unknown_keys.iter().filter(|unknown| self.is_new(unknown)) {
            warn!(
                key = unknown.key,
                likely = unknown.likely(),
                "A registration has an unknown key, which is ignored"
            );
        }
        Ok(value)
    }

    fn is_new(&self, key: &UnknownKey) -> bool {
        let mut logged = self.0.lock();
        logged.len() < MAX_LOGGED && logged.insert(key.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_definition::CheckDefinition;

    #[test]
    fn ever_new_keys_take_no_more_memory() {
        let keys = UnknownKeys::default();
        for number in 0..2 * MAX_LOGGED {
            keys.decode::<CheckDefinition>(format!(r#"{{"key{number}": 1}}"#).as_bytes()).unwrap();
        }
        assert_eq!(keys.0.lock().len(), MAX_LOGGED);
    }
}
