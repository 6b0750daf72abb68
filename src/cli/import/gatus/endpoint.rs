//! Converts an endpoint of Gatus to a service with one instance.

use std::{net::IpAddr, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use hickory_proto::rr::Name;
use serde_json::{Map, Value, json};

use super::{Client, Endpoint, Kind, Texts, condition::Conditions, variables};
use crate::{
    cli::import::{Check, Entry, Service},
    model::duration::Period,
};

/// The defaults of Gatus, and of Go's HTTP client.
const INTERVAL: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(10);
const REDIRECTS: u8 = 10;

/// Certificates change slowly.
const CERTIFICATE_INTERVAL: Duration = Duration::from_secs(3600);

type Settings = Map<String, Value>;

/// One conversion.
struct Converter<'a> {
    endpoint: &'a Endpoint,
    client: &'a Client,
    kind: Kind,
    url: String,
    notes: Vec<String>,
}

pub(super) fn convert(name: String, endpoint: &Endpoint) -> Entry {
    let url = variables(endpoint.url.as_deref().unwrap_or_default().trim());
    let client = Client::default();
    let client = endpoint.client.as_ref().unwrap_or(&client);
    let converted = kind(endpoint, &url).and_then(|kind| {
        let mut converter = Converter { endpoint, client, kind, url, notes: Vec::new() };
        Ok((converter.service(&name)?, converter.notes))
    });
    match converted {
        Ok((service, mut notes)) => {
            let is_active = endpoint.enabled != Some(false);
            notes.extend((!is_active).then(|| "left out: it is not enabled".to_owned()));
            Entry { name, service: Some(service), is_active, notes }
        }
        Err(why) => {
            Entry { name, service: None, is_active: false, notes: vec![format!("left out: {why}")] }
        }
    }
}

fn kind(endpoint: &Endpoint, url: &str) -> Result<Kind, String> {
    if endpoint.dns.is_some() {
        return Ok(Kind::Dns);
    }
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
        Some(scheme) => return Err(format!("there is no check for {scheme}://")),
        None if url.starts_with("${") => {
            return Err("its `url` starts with a variable; write the scheme out".to_owned());
        }
        None => return Err("it has no `url` with a scheme".to_owned()),
    })
}

fn set(settings: &mut Settings, key: &str, value: Option<impl Into<Value>>) {
    settings.extend(value.map(|value| (key.to_owned(), value.into())));
}

fn texts(all: Option<&Texts>) -> impl Iterator<Item = (&String, &str)> {
    all.into_iter().flatten().map(|(key, value)| (key, value.as_deref().unwrap_or_default()))
}

fn period(duration: Duration) -> Value {
    Period::from(duration).to_string().into()
}

impl Converter<'_> {
    fn service(&mut self, name: &str) -> Result<Service, String> {
        let endpoint = self.endpoint;
        let conditions = endpoint.conditions.iter().flatten().map(|text| variables(text));
        let conditions = Conditions::of(self.kind, conditions)?;
        self.notes.extend_from_slice(&conditions.notes);
        let (mut settings, interval) = self.schedule(conditions.latency);
        set(&mut settings, "dial", self.dial());
        let instance = self.instance(name);
        let (key, mut probe) = self.probe();
        probe.extend(conditions.settings());
        let title = endpoint.name.as_deref().map_or_else(|| name.to_owned(), variables);
        let check = |key: &str, probe: Settings, settings| Check {
            name: title.clone(),
            probe: Map::from_iter([(key.to_owned(), probe.into())]),
            settings,
        };
        let mut checks = vec![check(key, probe, settings.clone())];
        match conditions.certificate {
            Some(left) if instance.is_some() => {
                settings.retain(|key, _| ["dial", "timeout"].contains(&key.as_str()));
                set(&mut settings, "interval", Some(period(interval.max(CERTIFICATE_INTERVAL))));
                checks.push(check("certificate", self.certificate(left), settings));
            }
            Some(_) => self.notes.push("[CERTIFICATE_EXPIRATION] of a variable host".to_owned()),
            None => {}
        }
        self.note_others();
        let group = endpoint.group.as_deref().filter(|group| !group.is_empty()).map(variables);
        let labels = texts(endpoint.extra_labels.as_ref());
        Ok(Service {
            name: name.to_owned(),
            tags: group.into_iter().collect(),
            meta: labels.map(|(key, value)| (key.clone(), variables(value).into())).collect(),
            instances: instance.into_iter().collect(),
            checks,
        })
    }

    /// The host and port of the URL; `None` if an HTTP check has to find them in its URL.
    fn instance(&self, id: &str) -> Option<Value> {
        let rest = self.url.split_once("://").map_or(&*self.url, |(_, rest)| rest);
        let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
        let authority = authority.rsplit('@').next().unwrap_or_default();
        if matches!(self.kind, Kind::Http | Kind::Https) && authority.contains("${") {
            return None;
        }
        let is_bare = authority.ends_with(']') || authority.parse::<IpAddr>().is_ok();
        let split = authority.rsplit_once(':').filter(|_| !is_bare);
        let (host, port) = split.map_or((authority, None), |(host, port)| (host, Some(port)));
        let port = port.map(|port| port.parse::<u16>().map_or_else(|_| json!(port), Value::from));
        let default = match self.kind {
            Kind::Http => Some(80),
            Kind::Https => Some(443),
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
        let mut instance = Settings::new();
        set(&mut instance, "id", Some(id));
        set(&mut instance, "address", Some(host.trim_matches(['[', ']'])));
        set(&mut instance, "port", port.or(default.map(Value::from)));
        Some(instance.into())
    }

    /// The settings of time and thresholds, and the interval.
    fn schedule(&mut self, latency: Option<Duration>) -> (Settings, Duration) {
        let mut read = |key: &str, text: Option<&String>| {
            let parsed = text?.parse::<Period>();
            let unread = |_: &_| self.notes.push(format!("`{key}: {}`", text.map_or("", |it| it)));
            parsed.inspect_err(unread).ok().map(Period::get).filter(|time| !time.is_zero())
        };
        let interval = read("interval", self.endpoint.interval.as_ref()).unwrap_or(INTERVAL);
        let given = read("client.timeout", self.client.timeout.as_ref());
        let mut timeout = given.unwrap_or(TIMEOUT);
        if timeout >= interval {
            timeout = interval * 4 / 5;
            let shorter = "`client.timeout`: shortened to fit into the interval";
            self.notes.extend(given.map(|_| shorter.to_owned()));
        }
        let mut settings = Settings::new();
        set(&mut settings, "interval", Some(period(interval)));
        set(&mut settings, "timeout", Some(period(timeout)));
        // A slower probe runs into its timeout.
        set(&mut settings, "critical_latency", latency.filter(|it| *it < timeout).map(period));
        let alerts =
            || self.endpoint.alerts.iter().flatten().filter(|it| it.enabled != Some(false));
        let least = |threshold: fn(&super::Alert) -> Option<u32>| {
            alerts().filter_map(threshold).filter(|n| *n > 0).min()
        };
        set(&mut settings, "failures_before_critical", least(|alert| alert.failure_threshold));
        set(&mut settings, "success_before_passing", least(|alert| alert.success_threshold));
        if alerts().next().is_some() {
            self.notes.push("`alerts`: see `alertmanagers` and `webhooks`".to_owned());
        }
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
        set(&mut tls, "insecure_skip_verify", self.client.insecure.filter(|is_on| *is_on));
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

    fn http(&mut self) -> Settings {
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
        let method = endpoint.method.as_deref().filter(|it| !matches!(*it, "" | "GET"));
        set(&mut http, "method", method.map(variables));
        for (name, value) in texts(endpoint.headers.as_ref()) {
            if name.eq_ignore_ascii_case("host") {
                set(&mut http, "host", Some(variables(value)));
            } else {
                set(&mut headers, name, Some(variables(value)));
            }
        }
        let mut body = self.body();
        if endpoint.graphql == Some(true) {
            body = Some(json!({ "query": body.unwrap_or_default() }).to_string());
            if !headers.keys().any(|name| name.eq_ignore_ascii_case("content-type")) {
                set(&mut headers, "Content-Type", Some("application/json"));
            }
        }
        set(&mut http, "body", body);
        set(&mut http, "headers", Some(headers).filter(|headers| !headers.is_empty()));
        let follows = self.client.ignore_redirect != Some(true);
        set(&mut http, "follow_redirects", follows.then_some(REDIRECTS));
        let tls = Some(self.tls()).filter(|tls| self.kind == Kind::Https && !tls.is_empty());
        set(&mut http, "tls", tls);
        let proxy = self.client.proxy_url.as_deref().filter(|url| !url.is_empty());
        set(
            &mut http,
            "proxy",
            proxy.map(|url| json!({ "url": variables(url), "resolve": "proxy" })),
        );
        http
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

    fn certificate(&self, left: Duration) -> Settings {
        let mut certificate = Settings::new();
        set(&mut certificate, "warning_before", Some(period(left)));
        set(&mut certificate, "critical_before", Some(period(left)));
        set(&mut certificate, "starttls", (self.kind == Kind::Starttls).then_some("smtp"));
        set(&mut certificate, "tls", Some(self.tls()).filter(|tls| !tls.is_empty()));
        certificate
    }

    fn note_others(&mut self) {
        let own = self.endpoint.others.keys().map(|key| format!("`{key}`"));
        let client = self.client.others.keys().map(|key| format!("`client.{key}`"));
        let tls = self.client.tls.iter().flatten().filter(|(key, _)| *key == "renegotiation");
        self.notes
            .extend(own.chain(client).chain(tls.map(|(key, _)| format!("`client.tls.{key}`"))));
    }
}
