//! etcd in the three roles, by its JSON gateway.

use std::io::BufRead as _;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::{Backend, Change, Gone, Revision, Rows, Transaction};
use crate::{
    http::{connect, post_json},
    support::{etcd::Etcd, http::Request},
};

/// All keys: from the lowest, without an end.
const ALL: &str = "AA==";

pub(super) struct Gateway(Etcd);

fn encoded(text: &str) -> String {
    STANDARD.encode(text)
}

fn decoded(value: &Value) -> String {
    let bytes = STANDARD.decode(value.as_str().unwrap_or_default()).unwrap();
    String::from_utf8(bytes).unwrap()
}

/// Numbers are strings, and zeros are left out.
fn number(value: &Value) -> Revision {
    value.as_str().map_or(0, |text| text.parse().unwrap())
}

impl Gateway {
    pub(super) fn start() -> Self {
        Self(Etcd::start(1))
    }

    #[track_caller]
    fn ask(&self, path: &str, body: &Value) -> Value {
        let answer = post_json(self.0.port(0), path, body);
        assert_eq!(answer.status, 200, "{path} {body}: {}", answer.text());
        answer.json().unwrap()
    }

    fn transact(&self, compare: &Value, success: &Value) -> Option<Revision> {
        let done = self.ask("/v3/kv/txn", &json!({ "compare": compare, "success": success }));
        (done["succeeded"] == true).then(|| number(&done["header"]["revision"]))
    }
}

fn is_at(key: &str, revision: Revision) -> Value {
    json!({ "key": encoded(key), "target": "MOD", "mod_revision": revision.to_string() })
}

impl Backend for Gateway {
    fn list(&mut self) -> (Rows, Revision) {
        let all = self.ask("/v3/kv/range", &json!({ "key": ALL, "range_end": ALL }));
        let rows = all["kvs"].as_array().into_iter().flatten().map(|row| {
            let stamps = (number(&row["create_revision"]), number(&row["mod_revision"]));
            (decoded(&row["key"]), (decoded(&row["value"]), stamps.0, stamps.1))
        });
        (rows.collect(), number(&all["header"]["revision"]))
    }

    fn follow(&mut self, after: Revision) -> Result<Vec<Change>, Gone> {
        let (_, last) = self.list();
        let from = (after + 1).to_string();
        let wish = json!({ "key": ALL, "range_end": ALL, "start_revision": from });
        let body = json!({ "create_request": wish }).to_string();
        let request = Request::new("POST", "/v3/watch").body(&body);
        let stream = connect(self.0.port(0)).unwrap().stream(request).unwrap();
        let mut changes = Vec::new();
        let lines = stream.lines().map(Result::unwrap);
        for line in lines.filter(|line| line.starts_with('{')) {
            let told = &serde_json::from_str::<Value>(&line).unwrap()["result"];
            if told["canceled"] == true {
                assert!(number(&told["compact_revision"]) > after, "{told}");
                return Err(Gone);
            }
            for event in told["events"].as_array().into_iter().flatten() {
                let row = &event["kv"];
                let value = (event["type"] != "DELETE").then(|| decoded(&row["value"]));
                changes.push((number(&row["mod_revision"]), decoded(&row["key"]), value));
            }
            if after == last || changes.last().is_some_and(|change| change.0 == last) {
                break;
            }
        }
        Ok(changes)
    }

    fn forget(&mut self) {
        let put = json!([{ "request_put": { "key": encoded("z"), "value": "" } }]);
        // The change at which the history is cut off remains known.
        self.transact(&json!([]), &put).unwrap();
        let last = self.transact(&json!([]), &put).unwrap();
        self.ask("/v3/kv/compaction", &json!({ "revision": last.to_string() }));
    }

    fn commit(&mut self, transaction: &Transaction<'_>) -> Option<Revision> {
        let compare = transaction.expected.iter().map(|(key, at)| is_at(key, *at)).collect();
        let puts = transaction.puts.iter().map(|(key, value)| {
            json!({ "request_put": { "key": encoded(key), "value": encoded(value) } })
        });
        let deletes = transaction.deletes.iter();
        let deletes = deletes.map(|key| json!({ "request_delete_range": { "key": encoded(key) } }));
        self.transact(&compare, &puts.chain(deletes).collect())
    }

    fn join(&mut self) -> String {
        let lease = self.ask("/v3/lease/grant", &json!({ "TTL": "60" }));
        lease["ID"].as_str().unwrap().to_owned()
    }

    fn claim(&mut self, lease: &str, key: &str) -> Option<Revision> {
        let put = json!({ "key": encoded(key), "value": "", "lease": lease });
        self.transact(&json!([is_at(key, 0)]), &json!([{ "request_put": put }]))
    }

    fn leave(&mut self, lease: &str) {
        self.ask("/v3/lease/revoke", &json!({ "ID": lease }));
    }

    fn restart(&mut self) {
        self.0.restart(0);
        self.0.wait_ready();
    }
}
