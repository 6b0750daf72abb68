//! Requests to the servers of a stage, which are known by their ports on loopback.

use std::{io, time::Duration};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use crate::support::http::{Client, Request, Response};

const TIMEOUT: Duration = Duration::from_secs(120);

/// Asks a server on loopback; says why not if there is no answer.
pub(crate) fn try_get(port: u16, path: &str) -> Result<Response, String> {
    ask(port, "GET", path, "").map_err(|error| format!("GET :{port}{path}: {error}"))
}

/// Asks a server on loopback that must answer.
#[track_caller]
pub(crate) fn get(port: u16, path: &str) -> Response {
    try_get(port, path).unwrap_or_else(|error| panic!("{error}"))
}

/// Asks for JSON with status 200.
#[track_caller]
pub(crate) fn get_json(port: u16, path: &str) -> Value {
    let answer = get(port, path);
    assert_eq!(answer.status, 200, "GET :{port}{path}: {}", answer.text());
    answer.json().unwrap_or_else(|error| {
        panic!("GET :{port}{path} is not JSON ({error}): {}", answer.text())
    })
}

/// Sends JSON that must be taken.
#[track_caller]
pub(crate) fn put_json(port: u16, path: &str, body: &Value) -> Response {
    let answer = ask(port, "PUT", path, &body.to_string());
    let answer = answer.unwrap_or_else(|error| panic!("PUT :{port}{path}: {error}"));
    assert_eq!(answer.status, 200, "PUT :{port}{path}: {}", answer.text());
    answer
}

/// Sends JSON to a server that must answer, whatever it says.
#[track_caller]
pub(crate) fn post_json(port: u16, path: &str, body: &Value) -> Response {
    let answer = ask(port, "POST", path, &body.to_string());
    answer.unwrap_or_else(|error| panic!("POST :{port}{path}: {error}"))
}

/// Whether a server says that all is well.
pub(crate) fn answers_ok(port: u16, path: &str) -> bool {
    try_get(port, path).is_ok_and(|answer| answer.status == 200)
}

/// Whether a connection is accepted.
pub(crate) fn accepts(port: u16) -> bool {
    connect(port).is_ok()
}

/// A text as part of a query string.
pub(crate) fn encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

pub(crate) fn connect(port: u16) -> io::Result<Client> {
    Client::connect(([127, 0, 0, 1], port).into(), TIMEOUT)
}

fn ask(port: u16, method: &str, path: &str, body: &str) -> io::Result<Response> {
    connect(port)?.send_once(Request::new(method, path).body(body))
}
