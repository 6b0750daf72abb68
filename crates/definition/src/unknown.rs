//! The keys of a request body that mean nothing, here or in Consul, and are probably misspelt.

use rollcall_model::spelling;

use super::json::same_key;

/// Keys that Consul's clients send in registrations, and that have no effect here.
const IGNORED: &[&str] = &[
    "ContentHash",
    "CreateIndex",
    "Datacenter",
    "EnterpriseMeta",
    "ExposedPort",
    "Locality",
    "LocallyRegisteredAsSidecar",
    "ModifyIndex",
    "Namespace",
    "Partition",
    "PeerName",
    "Ports",
    "ProxyDestination",
    "RaftIndex",
    "ServiceName",
    "ServiceTags",
    "SessionName",
    "Token",
    "WriteRequest",
];

/// Most characters of a key that are kept.
const MAX_KEY: usize = 64;

/// A key that is no field of the object that it is in.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct UnknownKey {
    /// As it was written, but cut if it is long.
    pub key: String,
    fields: &'static [&'static str],
}

impl UnknownKey {
    /// `None` if the key is one of the fields, or is ignored on purpose.
    pub(super) fn among(key: &str, fields: &'static [&'static str]) -> Option<Self> {
        let is_known = fields.iter().chain(IGNORED).any(|known| same_key(key, known));
        (!is_known).then(|| Self { key: key.chars().take(MAX_KEY).collect(), fields })
    }

    /// The field that was probably meant.
    pub fn likely(&self) -> Option<&'static str> {
        // Neither case nor underscores tell keys apart, so they must not count as slips.
        let letters = |key: &str| key.replace('_', "").to_lowercase();
        let candidates: Vec<_> = self.fields.iter().copied().map(letters).collect();
        let nearest =
            spelling::nearest(&letters(&self.key), candidates.iter().map(String::as_str))?;
        self.fields.iter().copied().find(|field| same_key(field, nearest))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{Decoded, ServiceDefinition};

    fn unknown_keys(body: &Value) -> Vec<UnknownKey> {
        Decoded::<ServiceDefinition>::from_json(body.to_string().as_bytes()).unwrap().unknown_keys
    }

    #[test]
    fn a_misspelt_key_is_found_at_any_depth_with_the_likely_one() {
        let body = json!({"Name": "web", "Adress": "a", "Colour": "red", "Meta": {"any": "key"},
            "Check": {"TTL": "1s", "DeregisterCriticalServicesAfter": "1m"},
            "Checks": [{"TTL": "1s", "time_uot": "1s"}]});
        let found = unknown_keys(&body);
        let found: Vec<_> = found.iter().map(|unknown| (&*unknown.key, unknown.likely())).collect();
        let expected = [
            ("Adress", Some("address")),
            ("Colour", None),
            ("DeregisterCriticalServicesAfter", Some("deregister_critical_service_after")),
            ("time_uot", Some("timeout")),
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn what_consuls_clients_send_is_not_unknown() {
        let body = json!({"Name": "web", "name": "web", "Namespace": "default", "Partition": "",
            "Token": "t", "Absent": null,
            "Check": {"ID": "a", "CheckID": "a", "ScriptArgs": [], "TTL": "1s", "Namespace": ""}});
        assert_eq!(unknown_keys(&body), []);
    }

    #[test]
    fn few_and_short_keys_are_kept_of_a_large_body() {
        let keys = (0..500).map(|number| (format!("{number:x<200}"), json!(1)));
        let found = unknown_keys(&Value::Object(keys.collect()));
        assert_eq!(found.len(), 16);
        assert!(found.iter().all(|unknown| unknown.key.len() == MAX_KEY));
    }
}
