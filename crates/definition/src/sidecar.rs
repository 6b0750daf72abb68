//! The sidecar proxy that can be registered with a service, with Consul's defaults.

use std::time::Duration;

use serde_json::{Map, Value, json};

use rollcall_model::{InstanceId, ServiceName};

use super::{CheckDefinition, DecodeError, ServiceDefinition, Time, decode_json, same_key};

/// Suffix that turns a service's id into its proxy's.
const SUFFIX: &str = "-sidecar-proxy";

/// How often Consul checks that the proxy is listening.
const INTERVAL: Duration = Duration::from_secs(10);

/// The id of a service's proxy.
pub fn sidecar_id(service: &str) -> String {
    format!("{service}{SUFFIX}")
}

/// The definition of the proxy within a service's mesh settings; `None` if the service wants none.
fn sidecar_of(connect: &Value) -> Option<&Value> {
    let (_, sidecar) =
        connect.as_object()?.iter().find(|(key, _)| same_key(key, "sidecar_service"))?;
    sidecar.is_object().then_some(sidecar)
}

impl ServiceDefinition {
    /// The proxy to register with the service, if it asks for one. Without a port of its own, it
    /// gets the one that `port` returns for its id. Without checks of its own, it gets two: that
    /// the proxy is listening, and that the service is passing.
    pub fn sidecar(
        &self,
        port: impl FnOnce(&str) -> u16,
    ) -> Result<Option<ServiceDefinition>, DecodeError> {
        let (Some(id), Some(name), Some(given)) =
            (self.instance_id(), &self.name, self.connect.as_ref().and_then(sidecar_of))
        else {
            return Ok(None);
        };
        let mut sidecar: ServiceDefinition = decode_json(given.to_string().as_bytes())?;
        let own_id = sidecar_id(id.as_str());
        if sidecar.port == 0 {
            sidecar.port = port(&own_id);
        }
        sidecar.id = own_id.parse().ok();
        sidecar.name = sidecar.name.or_else(|| sidecar_id(name.as_str()).parse().ok());
        sidecar.kind = Some("connect-proxy".to_owned());
        sidecar.connect = None;
        sidecar.address = sidecar.address.or_else(|| self.address.clone());
        if sidecar.tags.is_empty() {
            sidecar.tags.clone_from(&self.tags);
        }
        if sidecar.meta.is_empty() {
            sidecar.meta.clone_from(&self.meta);
        }
        sidecar.proxy = Some(self.proxy_for(&id, sidecar.proxy.take()));
        if sidecar.all_checks().next().is_none() {
            sidecar.checks = sidecar.usual_checks(&id);
        }
        Ok(Some(sidecar))
    }

    /// The proxy's settings, which point to this service by default.
    fn proxy_for(&self, id: &InstanceId, given: Option<Value>) -> Value {
        let mut proxy = match given {
            Some(Value::Object(proxy)) => proxy,
            _ => Map::new(),
        };
        let mut default = |key: &str, value: Value| {
            if !proxy.keys().any(|held| same_key(held, key)) {
                proxy.insert(key.to_owned(), value);
            }
        };
        default("DestinationServiceName", json!(self.name.as_ref().map(ServiceName::as_str)));
        default("DestinationServiceID", json!(id.as_str()));
        if self.port != 0 {
            default("LocalServiceAddress", json!("127.0.0.1"));
            default("LocalServicePort", json!(self.port));
        }
        Value::Object(proxy)
    }

    fn usual_checks(&self, service: &InstanceId) -> Vec<CheckDefinition> {
        let listening = CheckDefinition {
            name: Some("Connect Sidecar Listening".to_owned()),
            tcp: Some(self.endpoint().to_string()),
            interval: Some(Time(INTERVAL)),
            ..CheckDefinition::default()
        };
        let passing = CheckDefinition {
            name: Some(format!("Connect Sidecar Aliasing {service}")),
            alias_service: Some(service.clone()),
            ..CheckDefinition::default()
        };
        vec![listening, passing]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sidecar(definition: &Value) -> Option<Value> {
        let text = definition.to_string();
        let definition: ServiceDefinition = decode_json(text.as_bytes()).unwrap();
        let sidecar = definition.sidecar(|_| 21_000).unwrap();
        sidecar.map(|sidecar| serde_json::to_value(sidecar).unwrap())
    }

    #[test]
    fn a_proxy_is_filled_in_from_its_service() {
        let plain = json!({"Name": "web", "ID": "w", "Port": 80, "Tags": ["a"],
                           "Connect": {"SidecarService": {}}});
        let expected = json!({
            "id": "w-sidecar-proxy", "name": "web-sidecar-proxy", "kind": "connect-proxy",
            "tags": ["a"], "port": 21_000,
            "proxy": {"DestinationServiceName": "web", "DestinationServiceID": "w",
                      "LocalServiceAddress": "127.0.0.1", "LocalServicePort": 80},
            "checks": [
                {"name": "Connect Sidecar Listening", "tcp": "127.0.0.1:21000", "interval": "10s"},
                {"name": "Connect Sidecar Aliasing w", "alias_service": "w"},
            ],
        });
        assert_eq!(sidecar(&plain), Some(expected));
    }

    #[test]
    fn what_a_proxy_says_of_itself_stays() {
        let told = json!({"Name": "web", "connect": {"sidecar_service": {
            "Port": 1, "Tags": ["b"], "Check": {"TTL": "10s"},
            "Proxy": {"DestinationServiceName": "other"}}}});
        let shown = sidecar(&told).unwrap();
        assert_eq!((&shown["port"], &shown["tags"]), (&json!(1), &json!(["b"])));
        assert_eq!(shown["proxy"]["DestinationServiceName"], "other");
        assert_eq!((&shown["check"]["ttl"], &shown["checks"]), (&json!("10s"), &Value::Null));
    }

    #[test]
    fn a_proxy_without_an_address_has_that_of_its_service_and_is_checked_there() {
        for (own, address) in [("", "127.0.0.9"), ("127.0.0.8", "127.0.0.8")] {
            let service = json!({"Name": "web", "Address": "127.0.0.9",
                                 "Connect": {"SidecarService": {"Address": own}}});
            let shown = sidecar(&service).unwrap();
            assert_eq!(shown["address"], address);
            assert_eq!(shown["checks"][0]["tcp"], format!("{address}:21000"));
        }
    }

    #[test]
    fn most_services_have_none() {
        for connect in [json!(null), json!({}), json!({"SidecarService": null})] {
            assert_eq!(sidecar(&json!({"Name": "web", "Connect": connect})), None);
        }
    }
}
