//! Follows redirects, and decides what is sent along.
//!
//! In rollcall's own form, what the configuration sends to one origin is not sent to another, and
//! https is never left for http. Checks in Consul's form trust the whole host, on any port and with
//! either scheme, as Go's client does. In both, a redirect (307, 308) that would send a body elsewhere
//! is not followed, because the request would not be the same without it. The modules of
//! `blackbox_exporter` trust a whole [`Site`].
//!
//! Consul's form differs in three more ways: 301 and 302 turn every method but HEAD into GET, not
//! only POST; the configured TLS server name applies to every host; and cookies are ignored.

use std::borrow::Cow;

use url::Url;

use rollcall_model::Reason;

use super::{
    Authority, CredentialSource, HttpSpec, Probe, User,
    body::After,
    cookies::Jar,
    exchange::{Origin, Received, Route},
    head::{Body, Redirect},
    request::{self, Headers, Request},
    session::{self, Outgoing, Rendering},
    verdict,
};
use crate::{
    endpoint::{Endpoint, Host},
    fault::Fault,
    secrets,
    trace::{Clue, Trace},
    url::{HttpUrl, Scheme, UrlError},
};

/// Where redirects may lead. One that is not followed is judged by its own status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Redirects {
    #[default]
    Anywhere,
    /// Only to the same scheme, host and port.
    SameOrigin,
    /// To the same host, on any port, with either scheme and any certificate. One more than is
    /// allowed is a failure.
    Kubelet,
}

/// Hosts that get what is configured, like the names below them, even after a detour to others.
pub(super) struct Site {
    /// The target's own is the last.
    pub(super) hosts: Vec<Host>,
    /// The credentials in the current URL. A location that names a host replaces them by its own.
    pub(super) user: Option<User>,
}

impl Site {
    fn has(&self, host: &Host) -> bool {
        self.hosts.iter().any(|own| match (own, host) {
            (Host::Name(own), Host::Name(name)) => {
                let (own, name) = (own.to_ascii_lowercase(), name.to_ascii_lowercase());
                name.strip_suffix(&own).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
            }
            (own, host) => own == host,
        })
    }
}

/// The current request while redirects are followed.
pub(super) struct Walk<'a> {
    spec: &'a HttpSpec,
    at: HttpUrl,
    headers: &'a Headers,
    host: Option<&'a Authority>,
    method: &'a str,
    body: &'a str,
    origin: Origin,
    site: Option<Box<Site>>,
    /// Whether the configured `Host` header still applies.
    has_host: bool,
    pub(super) jar: Jar,
}

/// Follows the redirect in `answer` and further ones, as many as allowed, and judges the last
/// response.
pub(super) async fn follow(
    probe: &Probe,
    instance: &Endpoint,
    answer: Received,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let spec = &*probe.spec;
    let at = HttpUrl {
        scheme: probe.scheme,
        endpoint: spec.endpoint(instance).clone(),
        path: spec.path().clone(),
    };
    let mut walk = Walk::new(spec, at, spec.request(None));
    let result = walk.run(probe, answer, trace).await;
    result.map_err(|fault| Fault { detail: walk.jar.secrets.hide(&fault.detail), ..fault })
}

/// The headers that go to the current URL.
pub(super) struct Fields<'a> {
    headers: Cow<'a, Headers>,
    /// Replaces the configured cookies, if redirects have set some.
    cookie: Option<String>,
}

impl<'a> Walk<'a> {
    /// Begins at a URL, with the method, headers and body of `first`.
    pub(super) fn new(spec: &'a HttpSpec, at: HttpUrl, first: Request<'a>) -> Self {
        let Request { method, headers, host, body, .. } = first;
        Self {
            spec,
            at,
            headers,
            host,
            method,
            body,
            origin: Origin::Own,
            site: None,
            has_host: true,
            jar: Jar::default(),
        }
    }

    /// Trusts a site instead of the origin or host.
    pub(super) fn stay_within(&mut self, site: Site) {
        self.site = Some(Box::new(site));
    }

    async fn run(
        &mut self,
        probe: &Probe,
        mut answer: Received,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        let spec = self.spec;
        for _ in 0..spec.follow_redirects.min(trace.gate.egress.most_redirects()) {
            let Some(redirect) = &answer.head.redirect else { break };
            if let Err(refusal) = self.step(redirect, answer.head.status) {
                return verdict::judge(spec, &answer, trace)
                    .map_err(|fault| note(fault, &format!("; not followed: {refusal}")));
            }
            let hop = |fault| note(fault, &format!("; after a redirect to {}", shown(&self.at)));
            answer = self.ask(probe, trace).await.map_err(hop)?;
        }
        if let (Redirects::Kubelet, Some(redirect)) = (spec.redirects, &answer.head.redirect)
            && self.step(redirect, answer.head.status).is_ok()
        {
            let (count, to) = (u16::from(spec.follow_redirects) + 1, shown(&self.at));
            let detail = format!("stopped after {count} redirects, the last to {to}");
            return Err(Fault::new(Reason::Status, detail));
        }
        let left = if answer.head.redirect.is_some() { "the last allowed" } else { "a" };
        verdict::judge(spec, &answer, trace).map_err(|fault| {
            note(fault, &format!("; after {left} redirect, to {}", shown(&self.at)))
        })
    }

    /// Moves on to where a response points, or explains why not.
    pub(super) fn step(&mut self, redirect: &Redirect, status: u16) -> Result<(), String> {
        let like_go = self.spec.form.is_consuls() || self.spec.redirects == Redirects::Kubelet;
        let mut next = resolve(&self.at, &redirect.location).map_err(|error| error.to_string())?;
        let user = self.site.as_ref().and_then(|_| User::take(&mut next));
        let next = HttpUrl::try_from(&next).map_err(|error| error.to_string())?;
        if self.at.scheme == Scheme::Https && next.scheme == Scheme::Http && !like_go {
            return Err(format!("{} does not use https", shown(&next)));
        }
        let is_same = next.scheme == self.at.scheme && next.endpoint.is_at(&self.at.endpoint);
        let is_trusted = match &self.site {
            Some(site) => site.has(&next.endpoint.host),
            None => is_same || like_go && next.endpoint.host.is(&self.at.endpoint.host),
        };
        if !is_trusted && self.spec.redirects != Redirects::Anywhere {
            return Err(format!("{} is another origin", shown(&next)));
        }
        // 303 requires GET; for 301 and 302 after POST, all clients do the same (RFC 9110, 15.4.2).
        let becomes_get = match status {
            301 | 302 if !like_go => self.method == "POST",
            301..=303 => self.method != "HEAD",
            _ => false,
        };
        if becomes_get {
            (self.method, self.body) = ("GET", "");
        }
        if !is_trusted && !self.body.is_empty() {
            return Err(format!("the request body must not be sent to {}", shown(&next)));
        }
        self.take_cookies(&redirect.cookies);
        if let Some(site) = &mut self.site {
            // The settings of TLS are for the target's own name.
            let is_own = site.hosts.last().is_some_and(|own| own.is(&next.endpoint.host));
            self.origin = if is_own { Origin::Own } else { Origin::Foreign };
            if !is_same || names_host(&redirect.location) {
                site.user = user;
            }
        } else if !is_trusted {
            self.origin = Origin::Foreign;
        }
        // Go keeps it only for a relative location.
        self.has_host &= is_same && !(like_go && Url::parse(&redirect.location).is_ok());
        self.at = next;
        Ok(())
    }

    /// Takes the `Set-Cookie` headers of the response from the current URL.
    pub(super) fn take_cookies(&mut self, headers: &[Box<str>]) {
        if let Some(from) = self.named_url().filter(|_| self.spec.cookies) {
            self.jar.take(&from, headers);
        }
    }

    /// The current URL as the target knows it: with the host that the request names.
    fn named_url(&self) -> Option<Url> {
        let text = match self.host.filter(|_| self.has_host) {
            Some(host) => {
                format!("{}://{}{}", self.at.scheme.as_str(), host.as_str(), self.at.path.as_str())
            }
            None => self.at.to_string(),
        };
        Url::parse(&text).ok()
    }

    /// The headers that go to the current URL.
    pub(super) fn fields(&self) -> Fields<'a> {
        let mut headers = Cow::Borrowed(self.headers);
        let site = self.site.as_deref();
        if self.origin == Origin::Foreign && !site.is_some_and(|it| it.has(&self.at.endpoint.host))
        {
            let like_go = self.spec.form.is_consuls();
            headers.to_mut().retain(|name, _| like_go && secrets::is_public_header(name.as_str()));
        }
        if let Some(value) = site.and_then(|site| site.user.as_ref()?.header())
            && !request::is_given(&headers, "Authorization")
            && let Ok(name) = "Authorization".parse()
        {
            headers.to_mut().insert(name, value.into());
        }
        let is_cookie = |name: &str| name.eq_ignore_ascii_case("cookie");
        let configured = request::each(&headers).filter(|(name, _)| is_cookie(name));
        let configured = configured.map(|(_, value)| value);
        let to = if self.jar.is_empty() { None } else { self.named_url() };
        let cookie = to.and_then(|to| self.jar.header(&to, configured));
        if cookie.is_some() {
            headers.to_mut().retain(|name, _| !is_cookie(name.as_str()));
        }
        Fields { headers, cookie }
    }

    /// The request to the current URL, without credentials from files.
    pub(super) fn outgoing<'b>(&'b self, fields: &'b Fields<'_>) -> Outgoing<'b> {
        Outgoing {
            request: Request {
                method: self.method,
                path: self.at.path.as_str(),
                host: self.host.filter(|_| self.has_host),
                headers: &fields.headers,
                credentials: None,
                proxy_credentials: None,
                cookie: fields.cookie.as_deref(),
                body: self.body,
                after: After::Close,
                form: self.spec.form,
            },
            route: Route {
                endpoint: &self.at.endpoint,
                scheme: self.at.scheme,
                origin: self.origin,
                body: if self.method == "HEAD" { Body::Forbidden } else { Body::Allowed },
            },
            rendering: Rendering::Made,
        }
    }

    /// Adds to a fault where the redirects have led.
    pub(super) fn blame(&self, fault: Fault) -> Fault {
        let fault = note(fault, &format!("; after a redirect to {}", shown(&self.at)));
        Fault { detail: self.jar.secrets.hide(&fault.detail), ..fault }
    }

    async fn ask(&self, probe: &Probe, trace: &mut Trace) -> Result<Received, Fault> {
        let credentials = probe.credentials.as_ref().filter(|_| self.origin == Origin::Own);
        let credentials = credentials.map(CredentialSource::current);
        let fields = self.fields();
        let mut outgoing = self.outgoing(&fields);
        outgoing.request.credentials = credentials.as_deref();
        trace.earlier_hop = trace.most_urgent();
        trace.clue = Clue::Redirected;
        session::ask(probe, outgoing, trace).await
    }
}

/// Whether a location has a host of its own.
pub(super) fn names_host(location: &str) -> bool {
    location.starts_with("//") || Url::parse(location).is_ok()
}

fn resolve(base: &HttpUrl, location: &str) -> Result<Url, UrlError> {
    let syntax = |error: url::ParseError| UrlError::Syntax(error.to_string());
    let mut url =
        Url::parse(&base.to_string()).and_then(|base| base.join(location)).map_err(syntax)?;
    url.set_fragment(None);
    Ok(url)
}

fn shown(url: &HttpUrl) -> String {
    secrets::hide_in_url(url.to_string())
}

fn note(mut fault: Fault, note: &str) -> Fault {
    fault.detail.push_str(note);
    fault
}
