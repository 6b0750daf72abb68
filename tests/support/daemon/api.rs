//! Requests to a daemon that must answer. Each has a connection of its own, and panics on failure.

use serde_json::Value;

use super::Daemon;
use crate::support::{
    http::{Client, Request, Response},
    wait::TIMEOUT,
};

impl Daemon {
    pub(crate) fn get(&self, path: &str) -> Response {
        self.request("GET", path)
    }

    pub(crate) fn request(&self, method: &str, path: &str) -> Response {
        self.send(method, path, "")
    }

    pub(crate) fn send(&self, method: &str, path: &str, body: &str) -> Response {
        Client::connect(self.http, TIMEOUT)
            .and_then(|client| client.send_once(Request::new(method, path).body(body)))
            .unwrap_or_else(|error| panic!("{method} {path}: {error}"))
    }

    /// The JSON of a GET, which must have status 200.
    pub(crate) fn json(&self, path: &str) -> Value {
        let response = self.get(path);
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        response.json().unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    /// The `X-Consul-Index` of a GET.
    pub(crate) fn index(&self, path: &str) -> u64 {
        let response = self.get(path);
        response.index.unwrap_or_else(|| panic!("{path}: {response:?}"))
    }

    /// Registers a service, which must be accepted.
    pub(crate) fn register(&self, service: &Value) {
        let response = self.send("PUT", "/v1/agent/service/register", &service.to_string());
        assert_eq!((response.status, response.text()), (200, String::new()));
    }

    /// The transitions so far, as `instance check from to reason`.
    pub(crate) fn transitions(&self) -> Vec<String> {
        let line = |event: &Value| {
            let keys = ["instance", "check", "from", "to", "reason"];
            keys.map(|key| event[key].as_str().expect("a string")).join(" ")
        };
        self.json("/v1/rollcall/events").as_array().expect("an array").iter().map(line).collect()
    }

    /// The value of a series, given with its labels as `/metrics` writes them.
    pub(crate) fn metric(&self, series: &str) -> Option<f64> {
        let text = self.get("/metrics").text();
        let value = text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '))?;
        value.parse().ok()
    }
}
