//! Converts an endpoint of Gatus to a service with one instance.

mod certificate;

use std::{net::IpAddr, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use hickory_proto::rr::Name;
use serde_json::{Map, Value, json};

use rollcall_model::duration::Period;

pub(super) use self::certificate::Certificate;
use super::{
    Client, Endpoint, Kind, Settings, Switch, alerting::Alerts, condition::Conditions, set,
    status_page, tags, texts, variable, variables,
};
use crate::cli::import::{Check, Entry, Service};

/// The defaults of Gatus, and of Go's HTTP client.
const INTERVAL: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(10);
const REDIRECTS: u8 = 10;

/// Certificates change slowly.
const CERTIFICATE_INTERVAL: Duration = Duration::from_secs(3600);

/// One conversion.
struct Converter<'a> {
    endpoint: &'a Endpoint,
    client: Client,
    kind: Kind,
    url: String,
    notes: Vec<String>,
    changes: Vec<String>,
}

/// An endpoint as a step of a suite.
pub(super) struct Step {
    pub(super) http: Settings,
    pub(super) instance: Option<Value>,
    pub(super) certificate: Option<Certificate>,
    pub(super) timeout: Duration,
    pub(super) notes: Vec<String>,
    pub(super) changes: Vec<String>,
}

pub(super) fn convert(name: String, endpoint: &Endpoint, alerts: &Alerts) -> Entry {
    let converted = Converter::new(endpoint)
        .and_then(|mut converter| Ok((converter.service(&name, alerts)?, converter)));
    match converted {
        Ok((service, Converter { notes, changes, .. })) => {
            Entry { name, service: Some(service), job: None, is_active: true, notes, changes }
        }
        Err(why) => Entry::left_out(name, &why),
    }
}

/// Converts a step of the suite whose instance has this id.
pub(super) fn step(id: &str, endpoint: &Endpoint) -> Result<Step, String> {
    let mut converter = Converter::new(endpoint)?;
    if !matches!(converter.kind, Kind::Http | Kind::Https) {
        return Err("only HTTP requests can be steps".to_owned());
    }
    let conditions = converter.conditions()?;
    let mut http = converter.http();
    http.extend(conditions.settings());
    set(&mut http, "cookies", Some(false));
    let lost = [
        (conditions.latency.is_some(), "[RESPONSE_TIME] of a step"),
        (converter.dial().is_some(), "`client.dns-resolver` and `client.network` of a step"),
    ];
    converter.notes.extend(lost.iter().filter(|it| it.0).map(|it| it.1.to_owned()));
    converter.note_others();
    let instance = converter.instance(id);
    let certificate = conditions.certificate.and_then(|left| converter.certificate(left));
    let Converter { client, mut notes, changes, .. } = converter;
    let timeout = duration("client.timeout", client.timeout.as_deref(), &mut notes);
    Ok(Step { http, instance, certificate, timeout: timeout.unwrap_or(TIMEOUT), notes, changes })
}

fn kind(endpoint: &Endpoint, url: &str) -> Result<Kind, String> {
    if endpoint.dns.is_some() {
        return Ok(Kind::Dns);
    }
    let asks_for_status = || endpoint.conditions.iter().flatten().any(|it| it.contains("[STATUS]"));
    Ok(match url.split_once("://").map(|(scheme, _)| scheme) {
        Some("http") => Kind::Http,
        Some("https") => Kind::Https,
        Some("tcp") => Kind::Tcp,
        Some("tls") => Kind::Tls,
        Some("starttls") => Kind::Starttls,
        Some("udp") => Kind::Udp,
        Some("icmp") => Kind::Icmp,
        Some("grpc") => Kind::Grpc,
        Some("grpcs") => Kind::Grpcs,
        Some("ssh") => Kind::Ssh,
        Some("ws" | "wss") => Kind::Websocket,
        Some(scheme) => return Err(format!("there is no check for {scheme}://")),
        // Only HTTP has a status to ask about.
        None if url.starts_with("${") && asks_for_status() => Kind::Https,
        None if url.starts_with("${") => {
            return Err("its `url` starts with a variable; write the scheme out".to_owned());
        }
        None => return Err("it has no `url` with a scheme".to_owned()),
    })
}

pub(super) fn period(duration: Duration) -> Value {
    Period::from(duration).to_string().into()
}

/// Reads a duration other than zero. Notes a text that is none.
pub(super) fn duration(key: &str, text: Option<&str>, notes: &mut Vec<String>) -> Option<Duration> {
    let text = text?;
    let parsed = text.parse::<Period>().inspect_err(|_| notes.push(format!("`{key}: {text}`")));
    parsed.ok().map(Period::get).filter(|time| !time.is_zero())
}

/// The address of an instance that has no port, if it has a variable.
fn variable_authority(instance: &Value) -> Option<&str> {
    instance["address"].as_str().filter(|it| it.contains("${") && instance["port"].is_null())
}

impl<'a> Converter<'a> {
    fn new(endpoint: &'a Endpoint) -> Result<Self, String> {
        let url = variables(endpoint.url.as_deref().unwrap_or_default().trim());
        let (client, kind) = (endpoint.client.clone().unwrap_or_default(), kind(endpoint, &url)?);
        let converter =
            Self { endpoint, client, kind, url, notes: Vec::new(), changes: Vec::new() };
        converter.require_same_route()?;
        Ok(converter)
    }

    /// Refuses an endpoint whose check would go around its proxy or tunnel. Where that is the only way
    /// to the target, the check would page for a healthy service.
    fn require_same_route(&self) -> Result<(), String> {
        if self.client.others.contains_key("tunnel") {
            return Err("no check can go through `client.tunnel`".to_owned());
        }
        // For the other protocols besides HTTP, Gatus ignores the proxy too.
        if self.kind == Kind::Websocket && self.proxy().is_some() {
            return Err("a WebSocket check cannot go through `client.proxy-url`".to_owned());
        }
        Ok(())
    }

    fn conditions(&mut self) -> Result<Conditions, String> {
        let conditions = self.endpoint.conditions.iter().flatten().map(|text| variables(text));
        let conditions = Conditions::of(self.kind, conditions)?;
        self.notes.extend_from_slice(&conditions.notes);
        self.changes.extend(conditions.changes());
        Ok(conditions)
    }

    fn service(&mut self, name: &str, alerts: &Alerts) -> Result<Service, String> {
        let (endpoint, conditions) = (self.endpoint, self.conditions()?);
        let (mut settings, interval) = self.schedule(conditions.latency);
        settings.extend(alerts.pace());
        set(&mut settings, "dial", self.dial());
        let mut instance = self.instance(name);
        let (key, mut probe) = self.probe();
        probe.extend(conditions.settings());
        self.await_answer(&mut probe);
        let probe = match instance.as_ref().and_then(variable_authority) {
            Some(authority) if self.kind != Kind::Icmp => {
                let short = self.short_form(authority, &probe)?;
                instance = None;
                short
            }
            Some(_) | None => probe.into(),
        };
        let title = endpoint.name.as_deref().map_or_else(|| name.to_owned(), variables);
        let probe = Map::from_iter([(key.to_owned(), probe)]);
        let mut checks = vec![Check { name: title.clone(), probe, settings: settings.clone() }];
        if let Some(certificate) = conditions.certificate.and_then(|left| self.certificate(left)) {
            settings.remove("critical_latency");
            // It fails in an outage too, so it must alert and recover with the other check.
            if alerts.is_empty() {
                set(&mut settings, "interval", Some(period(interval.max(CERTIFICATE_INTERVAL))));
            }
            checks.push(certificate.check(title, settings, instance.as_ref()));
        }
        self.note_others();
        let labels = texts(endpoint.extra_labels.as_ref());
        Ok(Service {
            name: name.to_owned(),
            description: None,
            tags: tags(endpoint.group.as_deref()),
            meta: labels.map(|(key, value)| (key.clone(), variables(value).into())).collect(),
            instances: instance.into_iter().collect(),
            checks,
        })
    }

    /// The check as a URL, which is the only way to take a host and its port from one variable.
    fn short_form(&self, authority: &str, probe: &Settings) -> Result<Value, String> {
        if probe.iter().any(|(key, value)| key != "tls" || *value != json!({})) {
            return Err("a variable stands for its host and port; give each its own".to_owned());
        }
        let scheme = self.url.split_once("://").map_or("tcp", |(scheme, _)| scheme);
        Ok(format!("{scheme}://{authority}").into())
    }

    /// Gatus waits for an answer to what it has sent.
    fn await_answer(&mut self, probe: &mut Settings) {
        let expects = ["expect", "expect_matches"].iter().any(|key| probe.contains_key(*key));
        match (self.kind, probe.contains_key("send")) {
            _ if expects => {}
            (Kind::Udp, true) => set(probe, "require_answer", Some(true)),
            (_, true) => set(probe, "expect_matches", Some("(?s-u:.)")),
            (Kind::Udp, false) => self.changes.push("a refused datagram is a failure".to_owned()),
            (Kind::Websocket, false) => {
                self.changes.push("without a `body`, only the handshake is checked".to_owned());
            }
            (_, false) => {}
        }
    }

    /// Whether a switch is on that decides how the rest is converted.
    fn is_on(&mut self, key: &str, switch: Option<&Switch>) -> bool {
        if let Some(Switch::Variable(text)) = switch {
            self.changes.push(variable::assumed(key, text, false));
        }
        switch == Some(&Switch::On)
    }

    /// The host and port of the URL; `None` if an HTTP check has to find them in its URL.
    fn instance(&self, id: &str) -> Option<Value> {
        let has_url = matches!(self.kind, Kind::Http | Kind::Https | Kind::Websocket);
        if has_url && self.authority().contains("${") {
            return None;
        }
        let mut instance = Settings::from_iter([("id".to_owned(), id.into())]);
        instance.extend(self.place());
        Some(instance.into())
    }

    fn authority(&self) -> &str {
        let rest = self.url.split_once("://").map_or(&*self.url, |(_, rest)| rest);
        let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
        authority.rsplit('@').next().unwrap_or_default()
    }

    /// The `address` of the URL, and its `port` if that is known.
    fn place(&self) -> Settings {
        let authority = self.authority();
        let is_bare = authority.ends_with(']') || authority.parse::<IpAddr>().is_ok();
        let split = authority.rsplit_once(':').filter(|_| !is_bare);
        let (host, port) = split.map_or((authority, None), |(host, port)| (host, Some(port)));
        let port = port.map(|port| port.parse::<u16>().map_or_else(|_| json!(port), Value::from));
        let default = match self.kind {
            Kind::Websocket if self.url.starts_with("ws:") => Some(80),
            Kind::Http => Some(80),
            Kind::Https | Kind::Websocket => Some(443),
            Kind::Dns => Some(53),
            Kind::Ssh => Some(22),
            Kind::Tcp
            | Kind::Tls
            | Kind::Starttls
            | Kind::Udp
            | Kind::Icmp
            | Kind::Grpc
            | Kind::Grpcs => None,
        };
        let mut place = Settings::new();
        set(&mut place, "address", Some(host.trim_matches(['[', ']'])));
        set(&mut place, "port", port.or(default.map(Value::from)));
        place
    }

    /// The settings of time, and the interval.
    fn schedule(&mut self, latency: Option<Duration>) -> (Settings, Duration) {
        let mut settings = Settings::new();
        let mut read = |key: &str, ours: &str, text: Option<&str>| {
            let variable = text.map(variables).filter(|text| text.contains("${"));
            let text = text.filter(|_| variable.is_none());
            set(&mut settings, ours, variable);
            duration(key, text, &mut self.notes)
        };
        let interval = read("interval", "interval", self.endpoint.interval.as_deref());
        let given = read("client.timeout", "timeout", self.client.timeout.as_deref());
        let (interval, mut timeout) = (interval.unwrap_or(INTERVAL), given.unwrap_or(TIMEOUT));
        if timeout >= interval {
            timeout = interval * 4 / 5;
            let shorter = "`client.timeout`: shortened to fit into the interval";
            self.changes.extend(given.map(|_| shorter.to_owned()));
        }
        // A slower probe runs into its timeout.
        let latency = latency.filter(|it| *it < timeout || settings.contains_key("timeout"));
        set(&mut settings, "critical_latency", latency.map(period));
        settings.entry("interval").or_insert(period(interval));
        settings.entry("timeout").or_insert(period(timeout));
        (settings, interval)
    }

    fn dial(&self) -> Option<Settings> {
        let mut dial = Settings::new();
        let resolver = self.client.dns_resolver.as_deref().filter(|it| !it.is_empty());
        let resolver = resolver.map(|url| variables(url.rsplit("://").next().unwrap_or(url)));
        set(&mut dial, "resolver", resolver);
        let family = match self.client.network.as_deref() {
            Some("ip4") => Some("ipv4"),
            Some("ip6") => Some("ipv6"),
            _ => None,
        };
        set(&mut dial, "family", family);
        Some(dial).filter(|dial| !dial.is_empty())
    }

    fn tls(&self) -> Settings {
        let mut tls = Settings::new();
        set(
            &mut tls,
            "insecure_skip_verify",
            self.client.insecure.as_ref().and_then(Switch::value),
        );
        for (theirs, ours) in [
            ("certificate-file", "cert_file"),
            ("private-key-file", "key_file"),
            ("server-name-indication", "server_name"),
        ] {
            let value = self.client.tls.as_ref().and_then(|tls| tls.get(theirs));
            set(&mut tls, ours, value.map(|value| variables(value)));
        }
        tls
    }

    /// The protocol's key and its settings, without what conditions add.
    fn probe(&mut self) -> (&'static str, Settings) {
        let mut probe = Settings::new();
        if matches!(self.kind, Kind::Tls | Kind::Starttls | Kind::Grpcs) {
            set(&mut probe, "tls", Some(self.tls()));
        }
        let key = match self.kind {
            Kind::Http | Kind::Https => return ("http", self.http()),
            Kind::Websocket => return ("websocket", self.websocket()),
            Kind::Dns => return ("dns", self.dns()),
            Kind::Tcp | Kind::Tls | Kind::Udp => {
                set(&mut probe, "send", self.body().map(|body| body.replace('\\', r"\\")));
                if self.kind == Kind::Udp { "udp" } else { "tcp" }
            }
            Kind::Starttls => {
                set(&mut probe, "starttls", Some("smtp"));
                "tcp"
            }
            Kind::Ssh => {
                if texts(self.endpoint.ssh.as_ref()).any(|(_, value)| !value.is_empty()) {
                    self.notes.push("`ssh`: only the greeting is checked, without a login".into());
                }
                set(&mut probe, "expect", Some("SSH-"));
                "tcp"
            }
            Kind::Icmp => "icmp",
            Kind::Grpc | Kind::Grpcs => "grpc",
        };
        (key, probe)
    }

    /// What HTTP and WebSocket have in common, and the headers.
    fn request(&self) -> (Settings, Settings) {
        let (endpoint, mut http, mut headers) = (self.endpoint, Settings::new(), Settings::new());
        let mut url = self.url.clone();
        if let Ok(mut parsed) = url::Url::parse(&url)
            && !parsed.username().is_empty()
            && !url.contains("${")
        {
            let login = format!("{}:{}", parsed.username(), parsed.password().unwrap_or_default());
            let login: Vec<u8> = percent_encoding::percent_decode_str(&login).collect();
            let login = format!("Basic {}", BASE64_STANDARD.encode(login));
            set(&mut headers, "Authorization", Some(login));
            if parsed.set_username("").and_then(|()| parsed.set_password(None)).is_ok() {
                url = parsed.into();
            }
        }
        // Fragments are never sent.
        set(&mut http, "url", url.split('#').next());
        for (name, value) in texts(endpoint.headers.as_ref()) {
            if name.eq_ignore_ascii_case("host") {
                set(&mut http, "host", Some(variables(value)));
            } else {
                set(&mut headers, name, Some(variables(value)));
            }
        }
        let is_plain = ["http:", "ws:"].iter().any(|scheme| self.url.starts_with(scheme));
        set(&mut http, "tls", Some(self.tls()).filter(|tls| !is_plain && !tls.is_empty()));
        (http, headers)
    }

    fn websocket(&mut self) -> Settings {
        let (mut socket, headers) = self.request();
        set(&mut socket, "headers", Some(headers).filter(|headers| !headers.is_empty()));
        set(&mut socket, "send", self.body());
        socket
    }

    fn http(&mut self) -> Settings {
        let (endpoint, (mut http, mut headers)) = (self.endpoint, self.request());
        let method = endpoint.method.as_deref().filter(|it| !matches!(*it, "" | "GET"));
        set(&mut http, "method", method.map(variables));
        let mut body = self.body();
        if self.is_on("graphql", endpoint.graphql.as_ref()) {
            body = Some(json!({ "query": body.unwrap_or_default() }).to_string());
            if !headers.keys().any(|name| name.eq_ignore_ascii_case("content-type")) {
                set(&mut headers, "Content-Type", Some("application/json"));
            }
        }
        set(&mut http, "body", body);
        set(&mut http, "headers", Some(headers).filter(|headers| !headers.is_empty()));
        let ignores = endpoint.client.as_ref().and_then(|client| client.ignore_redirect.as_ref());
        let follows = !self.is_on("client.ignore-redirect", ignores);
        set(&mut http, "follow_redirects", follows.then_some(REDIRECTS));
        set(&mut http, "proxy", self.proxy());
        set(&mut http, "oauth2", self.oauth2());
        http
    }

    fn proxy(&self) -> Option<Value> {
        let url = self.client.proxy_url.as_deref().filter(|url| !url.is_empty())?;
        Some(json!({ "url": variables(url), "resolve": "proxy" }))
    }

    /// Gatus asks the token server with the endpoint's own client.
    fn oauth2(&self) -> Option<Settings> {
        let (theirs, mut ours) = (self.client.oauth2.as_ref()?, Settings::new());
        let url = theirs.token_url.as_deref().map(variables);
        let is_plain = url.as_ref().is_some_and(|url| url.starts_with("http:"));
        set(&mut ours, "token_url", url);
        set(&mut ours, "client_id", theirs.client_id.as_deref().map(variables));
        set(&mut ours, "client_secret", theirs.client_secret.as_deref().map(variables));
        let scopes = theirs.scopes.as_ref();
        let scopes = scopes.map(|all| all.iter().map(|it| variables(it)).collect::<Vec<_>>());
        set(&mut ours, "scopes", scopes);
        set(&mut ours, "tls", Some(self.tls()).filter(|tls| !is_plain && !tls.is_empty()));
        set(&mut ours, "proxy", self.proxy());
        Some(ours)
    }

    fn body(&mut self) -> Option<String> {
        let Endpoint { name, group, body, .. } = self.endpoint;
        let body = body.as_deref().filter(|body| !body.is_empty())?;
        for placeholder in ["[RANDOM_STRING_", "[LOCAL_ADDRESS]"] {
            if body.contains(placeholder) {
                let name = placeholder.trim_matches(['[', ']', '_']);
                self.notes.push(format!("the placeholder {name} in `body`: it is sent as written"));
            }
        }
        let body = body.replace("[ENDPOINT_NAME]", name.as_deref().unwrap_or_default());
        let body = body.replace("[ENDPOINT_GROUP]", group.as_deref().unwrap_or_default());
        Some(variables(&body).replace("[ENDPOINT_URL]", &self.url))
    }

    fn dns(&self) -> Settings {
        let mut dns = Settings::new();
        if let Some(query) = &self.endpoint.dns {
            let address = query.query_name.trim_end_matches('.').parse::<IpAddr>();
            let reverse = address.ok().filter(|_| query.query_type == "PTR");
            let name = reverse.map(|address| Name::from(address).to_ascii());
            set(&mut dns, "name", name.or_else(|| Some(variables(&query.query_name))));
            set(&mut dns, "type", Some(variables(&query.query_type)));
        }
        dns
    }

    fn note_others(&mut self) {
        if let Some(ui) = &self.endpoint.ui {
            status_page::report(ui, &mut self.notes, &mut self.changes);
        }
        if self.client.oauth2.is_some() && !matches!(self.kind, Kind::Http | Kind::Https) {
            self.notes.push("`client.oauth2`".to_owned());
        }
        let own = self.endpoint.others.keys().map(|key| format!("`{key}`"));
        let client = self.client.others.keys().map(|key| format!("`client.{key}`"));
        let tls = self.client.tls.iter().flatten().filter(|(key, _)| *key == "renegotiation");
        self.notes
            .extend(own.chain(client).chain(tls.map(|(key, _)| format!("`client.tls.{key}`"))));
    }
}
