//! Entry points of `fuzz/` for what clients send. Each panics if it finds a fault.

#![allow(clippy::missing_panics_doc, reason = "that is how a fault is reported")]

use std::fmt::Debug;

use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;

use rollcall_definition::{CheckDefinition, Programs, ServiceDefinition, decode_json};

use super::filter::{Filter, field};

/// A filter expression.
pub fn filter(data: &[u8]) {
    let Ok(text) = str::from_utf8(data) else { return };
    let service = json!({ "ID": "web:1", "Tags": ["a", "ü"], "Port": 80, "Meta": { "k": "v" } });
    let check = json!({ "CheckID": "a", "Status": "passing", "ServiceTags": [] });
    let entry = json!({ "Node": { "Node": "n" }, "Service": service, "Checks": [check] });
    for (fields, object) in
        [(field::SERVICE, &service), (field::CHECK, &check), (field::SERVICE_ENTRY, &entry)]
    {
        if let Ok(filter) = Filter::parse(text, fields) {
            filter.matches(object);
        }
    }
}

/// The body of a registration, of a service or of a check.
pub fn consul_json(data: &[u8]) {
    if let Ok(service) = decode_json::<ServiceDefinition>(data)
        && service.assigned(Programs::Refused).is_ok()
    {
        is_stored_whole(&service);
    }
    if let Ok(check) = decode_json::<CheckDefinition>(data)
        && check.validate().is_ok()
    {
        is_stored_whole(&check);
    }
}

/// What is accepted must be read again after a restart.
fn is_stored_whole<T: Serialize + DeserializeOwned + PartialEq + Debug>(definition: &T) {
    let stored = serde_json::to_vec(definition).expect("a definition is JSON");
    let read: T = serde_json::from_slice(&stored).expect("what is stored can be read");
    assert_eq!(read, *definition);
}

#[cfg(test)]
mod tests {
    use rollcall_testing::run_seeds;

    #[test]
    fn the_seeds_of_the_fuzzer_find_no_fault() {
        run_seeds("filter", super::filter);
        run_seeds("consul_json", super::consul_json);
    }
}
