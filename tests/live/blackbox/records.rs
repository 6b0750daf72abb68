//! A DNS server with a record of each type in `records.txt`, and modules that expect their texts.

use std::{net::UdpSocket, thread};

use data_encoding::HEXLOWER;
use serde_json::{Map, Value, json};

/// The name, number, data and text of each record.
fn records() -> impl Iterator<Item = [&'static str; 4]> {
    let lines = include_str!("records.txt").lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| line.splitn(4, ' ').collect::<Vec<_>>().try_into().unwrap())
}

/// A module for each type, by the type's name.
pub(super) fn modules() -> Map<String, Value> {
    let module = |[name, _, _, text]: [&str; 4]| {
        let (kind, class) = if name.starts_with("TYPE") { ("ANY", "CLASS1") } else { (name, "IN") };
        let line = regex::escape(&format!("a.test.\t60\t{class}\t{name}\t{text}"));
        let rules = json!({ "fail_if_not_matches_regexp": [format!("^{line}$")] });
        let dns =
            json!({ "query_name": "a.test", "query_type": kind, "validate_answer_rrs": rules });
        (name.to_owned(), json!({ "prober": "dns", "timeout": "30s", "dns": dns }))
    };
    records().map(module).collect()
}

/// Answers with the record of the type that is asked for, or else the last one. Returns the port.
pub(super) fn serve() -> u16 {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let port = socket.local_addr().unwrap().port();
    thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((_, peer)) = socket.recv_from(&mut query) {
            // After the head and the name.
            let asked = u16::from_be_bytes([query[20], query[21]]).to_string();
            let found = records().find(|record| record[1] == asked).or_else(|| records().last());
            let [_, number, data, _] = found.unwrap();
            let (number, length) = (number.parse::<u16>().unwrap(), data.len() / 2);
            let record = format!("c00c{number:04x}00010000003c{length:04x}{data}");
            let record = HEXLOWER.decode(record.as_bytes()).unwrap();
            let head = [0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0];
            let response = [&query[..2], &head[..], &query[12..24], &record[..]].concat();
            socket.send_to(&response, peer).unwrap();
        }
    });
    port
}
