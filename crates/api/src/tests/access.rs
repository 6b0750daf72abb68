//! Access control, over a registry that two teams share.
//!
//! The token `web` is a service's. All names of the other team contain `vault`, and all its contents
//! `hush`.

use serde_json::json;
use tokio::time::timeout;

use super::*;
use crate::auth::{Access, Digest, Policy};

mod browser;
mod identity;
mod incidents;
mod indirect;
mod reload;
mod table;

/// A rig with one router, so that what that remembers is shared between callers.
struct Guarded {
    rig: Rig,
    router: Router,
    /// The other team's session.
    session: String,
    _sessions: tokio::task::JoinSet<()>,
}

/// The section `auth`. The token of `NAME` is `NAME-token`.
fn settings() -> Value {
    let token = |name: &str, role: &str| {
        let hash = Digest::of(format!("{name}-token").as_bytes()).to_string();
        json!({"name": name, "role": role, "sha256": hash})
    };
    json!({
        "roles": {"web": {
            "services": {"web*": "write"},
            "nodes": {"node-1": "read"},
            "keys": {"web/*": "write", "web/fixed": "read"},
            "sessions": {"node-1": "write"},
            "events": {"web": "write"},
            "probes": {"web": "write"},
        }},
        "tokens": [
            token("admin", "admin"),
            token("reader", "reader"),
            token("web", "web"),
            token("twin", "web"),
        ],
        "certificates": [{"name": "web.example", "role": "web"}],
    })
}

fn policy(settings: &Value) -> Policy {
    Policy::new(&serde_json::from_value(settings.clone()).unwrap()).unwrap()
}

/// A request with the token of `who`, or with none if that is empty.
fn request(who: &str, method: &str, uri: &str, body: &Value) -> Request<Body> {
    let mut request = Request::builder().method(method).uri(uri);
    if !who.is_empty() {
        request = request.header("x-consul-token", format!("{who}-token"));
    }
    let body = if body.is_null() { Body::empty() } else { body.to_string().into() };
    request.body(body).unwrap()
}

impl Guarded {
    async fn new() -> Self {
        Self::with(&settings()).await
    }

    async fn with(settings: &Value) -> Self {
        let probed = ["web web-2 http http://10.0.0.1/", "vault vault-2 http http://10.0.0.2/"];
        let mut rig = Rig::new(&probed).await;
        rig.view.access = Access::new(Some(&policy(settings)), &[]);
        rig.fail("web-2");
        rig.fail("vault-2");
        rig.sample();
        let (sessions, router) = (rig.keep_sessions(), rig.router());
        let mut guarded = Self { rig, router, session: String::new(), _sessions: sessions };
        let local = |name: &str, notes: &str| {
            json!({"Name": name, "ID": format!("{name}-1"), "Port": 80, "Meta": {"notes": notes},
                   "Check": {"CheckID": format!("{name}-ttl"), "TTL": "1h", "Notes": notes}})
        };
        let external = json!({
            "Node": "vault-node", "Address": "10.0.0.3", "NodeMeta": {"notes": "hush"},
            "ID": "40e4a748-2192-161a-0510-9bf59fe950b5",
            "Service": {"Service": "vault", "ID": "vault-3", "Tags": ["hush"]},
            "Check": {"CheckID": "vault-disk", "Output": "hush", "Status": "passing"},
        });
        for (uri, body) in [
            ("/v1/agent/service/register", local("web", "plain")),
            ("/v1/agent/service/register", local("vault", "hush")),
            ("/v1/catalog/register", external),
            ("/v1/coordinate/update", json!({"Node": "vault-node", "Coord": {"Vec": vec![0; 8]}})),
            ("/v1/kv/web/key", json!("plain")),
            ("/v1/kv/vault/key", json!("hush")),
            ("/v1/event/fire/vault", json!("hush")),
        ] {
            guarded.must("admin", uri, &body).await;
        }
        let session = json!({"Name": "hush", "Node": "vault-node", "NodeChecks": []});
        guarded.session = guarded.session("admin", &session).await;
        guarded
    }

    async fn send(&self, request: Request<Body>) -> Answered {
        answered(self.router.clone(), request).await
    }

    async fn get(&self, who: &str, uri: &str) -> Answered {
        self.send(request(who, "GET", uri, &Value::Null)).await
    }

    async fn put(&self, who: &str, uri: &str, body: &Value) -> Answered {
        self.send(request(who, "PUT", uri, body)).await
    }

    /// A write that must succeed.
    async fn must(&self, who: &str, uri: &str, body: &Value) -> Answered {
        let answer = self.put(who, uri, body).await;
        assert_eq!(answer.status, 200, "{uri} {body}: {}", answer.body);
        answer
    }

    /// A write of `web` that must be refused, and leave no trace.
    async fn must_not(&self, uri: &str, body: &Value) {
        let before = self.rig.index();
        let answer = self.put("web", uri, body).await;
        assert_eq!(answer.status, 403, "{uri} {body}: {}", answer.body);
        assert!(answer.body.starts_with("Permission denied"), "{uri} {body}: {}", answer.body);
        assert!(!answer.body.contains("vault"), "{uri} {body}: {}", answer.body);
        assert_eq!(self.rig.index(), before, "{uri} {body}");
    }

    async fn session(&self, who: &str, wanted: &Value) -> String {
        let made = self.must(who, "/v1/session/create", wanted).await.json();
        made["ID"].as_str().unwrap().to_owned()
    }

    fn reload(&self, settings: &Value) {
        self.rig.view.access.reload(Some(&policy(settings)), &[]);
    }
}
