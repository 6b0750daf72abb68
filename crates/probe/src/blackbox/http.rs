//! Modules with `prober: http`.

pub(super) mod request;

use std::{
    borrow::Cow,
    io::Read,
    time::{Duration, UNIX_EPOCH},
};

use flate2::bufread::{DeflateDecoder, MultiGzDecoder};

use rollcall_model::{Phase, Reason};
use rollcall_net::watched::Watched;

use self::request::Contents;
use super::{
    ModuleTarget, Unusable,
    address::{Choice, malformed},
    client,
    file::{self, HeaderMatch, given},
    invalid, lack, oauth2, proxy, refused, regexp,
    series::{FAILED_DUE_TO_REGEX, Series, gauge},
    unsupported,
};
use crate::{
    Close, Dialect, HttpUrl,
    fault::{Fault, printable},
    http::{self, Authority, Download, Response, Summary, User, Version},
    oauth2::Tokens,
    secrets,
    trace::Trace,
};

/// Maximum number of redirects to follow.
const MAX_REDIRECTS: u8 = 10;

/// Maximum size of a body that is matched or decompressed, in bytes, unless the module has a limit.
const MAX_KEPT: u64 = 16 << 20;

pub(super) struct Module {
    written: file::Http,
    /// `None` if only the proxy resolves names.
    choice: Option<Choice>,
    probe: http::Probe,
    host: Option<Authority>,
    contents: Watched<Contents>,
    compression: Option<Compression>,
    pub(super) tokens: Option<Tokens>,
    pub(super) has_tls12: bool,
}

#[derive(Debug, Clone, Copy)]
enum Compression {
    Gzip,
    Deflate,
}

#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Whether there was an address to ask.
    has_begun: bool,
    response: Response,
}

impl Findings {
    /// Whether the last response came without TLS, whatever those before it had.
    pub(super) fn has_left_tls(&self) -> bool {
        self.response.summary.is_some() && self.response.handshake.is_none()
    }
}

/// Parses a target, which may lack the scheme, and takes its credentials out.
pub(super) fn url(target: &str) -> Result<(HttpUrl, Option<User>), Fault> {
    let begins =
        |scheme: &str| target.get(..scheme.len()).is_some_and(|it| it.eq_ignore_ascii_case(scheme));
    let has_scheme = begins("http://") || begins("https://");
    let whole = if has_scheme { Cow::Borrowed(target) } else { format!("http://{target}").into() };
    let mut url = url::Url::parse(&whole).map_err(malformed)?;
    url.set_fragment(None);
    let user = User::take(&mut url);
    Ok((HttpUrl::try_from(&url).map_err(malformed)?, user))
}

/// A target of any module, safe to display.
pub(super) fn shown(target: &str) -> String {
    // A target without a scheme may have a URL in its path or query.
    let scheme = target.split_once("://").filter(|(scheme, _)| !scheme.contains(['/', '?', '@']));
    let start = scheme.map_or(0, |(scheme, _)| scheme.len() + 3);
    let authority = target[start..].split(['/', '?']).next().unwrap_or_default();
    let text = match authority.rfind('@') {
        Some(at) => format!("{}xxxxx{}", &target[..start], &target[start + at..]),
        None => target.to_owned(),
    };
    printable(secrets::hide_in_url(text).as_bytes(), 1024)
}

impl Module {
    pub(super) fn prepare(written: file::Http) -> Result<Self, Unusable> {
        validate(&written)?;
        let compression =
            match given(written.compression.as_ref()).map(str::to_ascii_lowercase).as_deref() {
                None | Some("identity") => None,
                Some("gzip") => Some(Compression::Gzip),
                Some("deflate") => Some(Compression::Deflate),
                Some(other) => return Err(unsupported(&format!("compression: {other}"))),
            };
        let host = written.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("host"));
        let host = host.map(|(_, host)| host.parse::<Authority>()).transpose();
        let host = host.map_err(|error| invalid("headers", error))?;
        let method = given(written.method.as_ref()).unwrap_or("GET").parse::<http::Method>();
        let proxy = proxy::Options {
            url: written.proxy_url.as_ref(),
            connect_header: &written.proxy_connect_header,
            from_environment: written.proxy_from_environment,
            no_proxy: written.no_proxy.as_ref(),
            resolves: written.skip_resolve_phase_with_proxy,
        };
        let spec = http::HttpSpec {
            method: method.map_err(|error| invalid("method", error))?,
            proxy: proxy.prepare()?,
            close: Close::Fin,
            version: if written.enable_http2.0 { Version::Auto } else { Version::Http1 },
            // Redirects are followed as Go's client does.
            form: Dialect::Consul { shown: 0 },
            ..http::HttpSpec::default()
        };
        let choice = Choice::new(
            written.preferred_ip_protocol.as_ref(),
            written.ip_protocol_fallback,
            None,
        )?;
        let resolves = spec.proxy.is_none() || !written.skip_resolve_phase_with_proxy;
        // A missing file must not hide wrong settings.
        let (tls, contents) =
            match (client::prepare(&written.tls_config), Contents::watch(&written)) {
                (Ok(tls), Ok(contents)) => (tls, contents),
                (Ok(_) | Err(Unusable::File(_)), Err(error)) | (Err(error), _) => {
                    return Err(error);
                }
            };
        Ok(Self {
            choice: resolves.then_some(choice),
            probe: http::Probe::prepare(&spec)?.with_tls(tls),
            host,
            contents,
            compression,
            tokens: written.oauth2.as_deref().map(oauth2::prepare).transpose()?,
            has_tls12: client::has_tls12(&written.tls_config),
            written,
        })
    }

    /// Checks that the parameter `hostname` does not contradict the module.
    pub(super) fn admit(&self, hostname: &str) -> Result<(), String> {
        match self.host.as_ref().map(Authority::as_str) {
            Some(host) if host != hostname => Err(format!(
                "host header defined both in module configuration ({host}) and with URL-parameter \
                 'hostname' ({hostname})"
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// `token` is the value of `Authorization` that `tokens` has given.
    pub(super) async fn probe(
        &self,
        params: ModuleTarget<'_>,
        token: Option<&str>,
        found: &mut super::Findings,
        trace: &mut Trace,
    ) -> Result<(), Fault> {
        let (url, user) = url(params.target)?;
        let named = params.hostname.map(str::parse::<Authority>).transpose().map_err(malformed)?;
        if let Some(name) = params.hostname.filter(|name| trace.gate.egress.denies_name(name)) {
            return Err(Fault::new(Reason::Denied, format!("`egress` does not allow `{name}`")));
        }
        if let Some(choice) = &self.choice {
            choice.pin(&url.endpoint, found, trace).await?;
        }
        // The family is chosen for the target only, not for a proxy or where redirects lead.
        trace.dial = None;
        found.http.has_begun = true;
        let (written, contents) = (&self.written, self.contents.get());
        let mut headers = Cow::Borrowed(&contents.headers);
        if let Some(token) = token
            && !headers.keys().any(|name| name.as_str().eq_ignore_ascii_case("authorization"))
        {
            let own = request::headers("oauth2", vec![("Authorization".into(), token.into())]);
            headers.to_mut().extend(own.map_err(|problem| Fault::ours(problem.to_string()))?);
        }
        let follows = written.no_follow_redirects.map_or(written.follow_redirects.0, |no| !no);
        let keeps_body = self.compression.is_some()
            || !written.fail_if_body_matches_regexp.is_empty()
            || !written.fail_if_body_not_matches_regexp.is_empty();
        let limit = written.body_size_limit.map(|size| size.0).filter(|size| *size > 0);
        let most_bytes = limit.unwrap_or(if keeps_body { MAX_KEPT } else { u64::MAX });
        let download = Download {
            url: &url,
            host: named.as_ref().or(self.host.as_ref()),
            headers: &headers,
            user: user.as_ref(),
            body: &contents.body,
            most_redirects: if follows { MAX_REDIRECTS } else { 0 },
            most_bytes,
            keeps_body,
        };
        let response = &mut found.http.response;
        let result = http::download(&self.probe, download, response, trace).await;
        let result = result.and(self.decompress(response, most_bytes));
        let result = result.and(self.judge(found));
        result.map_err(|fault| {
            let mut secrets = Contents::secrets(&contents.headers);
            if let Some(value) = user.as_ref().and_then(User::header) {
                secrets.add_header("Authorization", value.as_str());
            }
            secrets.add_query(params.target);
            Fault { detail: secrets.hide(&fault.detail), ..fault }
        })
    }

    /// Decompresses the body, whatever the response says about it.
    fn decompress(&self, response: &mut Response, most: u64) -> Result<(), Fault> {
        let Some(compression) = self.compression.filter(|_| response.summary.is_some()) else {
            return Ok(());
        };
        let packed = std::mem::take(&mut response.body);
        let decoder: Box<dyn Read> = match compression {
            Compression::Gzip => Box::new(MultiGzDecoder::new(packed.as_slice())),
            Compression::Deflate => Box::new(DeflateDecoder::new(packed.as_slice())),
        };
        let result = decoder.take(most.saturating_add(1)).read_to_end(&mut response.body);
        response.read = most.min(response.body.len() as u64);
        let problem = match result {
            Ok(length) if length as u64 <= most => return Ok(()),
            Ok(_) => format!("the decompressed body is longer than {most} bytes"),
            Err(error) => format!("the body cannot be decompressed: {error}"),
        };
        Err(Fault::new(Reason::Body, problem))
    }

    /// Judges the last response, if there is one.
    fn judge(&self, found: &mut super::Findings) -> Result<(), Fault> {
        let (written, response) = (&self.written, &found.http.response);
        let Some(summary) = &response.summary else { return Ok(()) };
        let (status, valid) = (summary.status, &written.valid_status_codes);
        if !(valid.contains(&status.into()) || valid.is_empty() && (200..300).contains(&status)) {
            let expected = if valid.is_empty() { "2xx".to_owned() } else { format!("{valid:?}") };
            return Err(Fault::new(
                Reason::Status,
                format!("status {status}; expected {expected}"),
            ));
        }
        let matched = match_headers(written, summary).and_then(|()| match_body(written, response));
        found.failed_due_to_regex = matched.is_err();
        matched?;
        let versions = &written.valid_http_versions;
        let is_valid = |valid: &String| valid.strip_prefix("HTTP/") == Some(summary.version);
        if !versions.is_empty() && !versions.iter().any(is_valid) {
            let detail = format!("HTTP/{} is not among `valid_http_versions`", summary.version);
            return Err(Fault::new(Reason::Protocol, detail));
        }
        match response.handshake {
            Some(_) if written.fail_if_ssl => {
                Err(Fault::new(Reason::TlsOther, "the last request used TLS"))
            }
            None if written.fail_if_not_ssl => {
                Err(Fault::new(Reason::TlsOther, "the last request did not use TLS"))
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Checks for mistakes, and then for what is not supported.
fn validate(written: &file::Http) -> Result<(), Unusable> {
    request::validate(written)?;
    let mut accepted =
        written.headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case("accept-encoding"));
    if let Some(compression) = given(written.compression.as_ref())
        && accepted.any(|(_, accepted)| !accepts(accepted, compression))
    {
        let problem = format!("the header `Accept-Encoding` rules out {compression}");
        return Err(refused("compression", problem));
    }
    let body = [&written.fail_if_body_matches_regexp, &written.fail_if_body_not_matches_regexp];
    let headers = written.fail_if_header_matches.iter().chain(&written.fail_if_header_not_matches);
    regexp::validate(body.into_iter().flatten().chain(headers.map(|rule| &rule.regexp)))?;
    let is_set = |option: &Option<String>| given(option.as_ref()).is_some();
    lack(&[
        ("enable_http3", written.enable_http3),
        ("fail_if_body_json_matches_cel", is_set(&written.fail_if_body_json_matches_cel)),
        ("fail_if_body_json_not_matches_cel", is_set(&written.fail_if_body_json_not_matches_cel)),
    ])
}

/// Whether a value of `Accept-Encoding` allows an encoding.
fn accepts(accepted: &str, encoding: &str) -> bool {
    let allows = |item: &str| {
        let (name, quality) = item.rsplit_once(';').unwrap_or((item, "1"));
        let quality = quality.trim().trim_start_matches("q=").parse::<f32>();
        (name.trim() == "*" || name.trim().eq_ignore_ascii_case(encoding))
            && quality.is_ok_and(|quality| quality > 0.0)
    };
    accepted.is_empty() || accepted.split(',').any(allows)
}

fn match_headers(written: &file::Http, summary: &Summary) -> Result<(), Fault> {
    let forbidden = written.fail_if_header_matches.iter().map(|rule| (rule, false));
    let required = written.fail_if_header_not_matches.iter().map(|rule| (rule, true));
    for (HeaderMatch { header, regexp, allow_missing }, must_match) in forbidden.chain(required) {
        let mut values = summary.fields.get_all(header.as_str()).iter().peekable();
        let problem = if values.peek().is_none() {
            (!allow_missing).then(|| "is missing".to_owned())
        } else {
            let matches = values.any(|value| regexp.is_match(&regexp::text(value.as_bytes())));
            let verb = if matches { "matches" } else { "does not match" };
            (matches != must_match).then(|| format!("{verb} /{}/", regexp.as_str()))
        };
        if let Some(problem) = problem {
            return Err(Fault::new(Reason::Header, format!("the header {header} {problem}")));
        }
    }
    Ok(())
}

fn match_body(written: &file::Http, response: &Response) -> Result<(), Fault> {
    let body = regexp::text(&response.body);
    let forbidden = written.fail_if_body_matches_regexp.iter().find(|it| it.is_match(&body));
    let missing = || written.fail_if_body_not_matches_regexp.iter().find(|it| !it.is_match(&body));
    let problem =
        forbidden.map(|it| ("matches", it)).or_else(|| Some(("does not match", missing()?)));
    problem.map_or(Ok(()), |(verb, pattern)| {
        Err(Fault::new(Reason::Body, format!("the body {verb} /{}/", pattern.as_str())))
    })
}

fn last_modified(summary: &Summary) -> Option<Duration> {
    let text = summary.fields.get(::http::header::LAST_MODIFIED)?.to_str().ok()?;
    httpdate::parse_http_date(text).ok()?.duration_since(UNIX_EPOCH).ok()
}

pub(super) fn write(found: &super::Findings, series: &mut Series) {
    const PHASES: [(&str, Phase); 5] = [
        ("resolve", Phase::Resolve),
        ("connect", Phase::Connect),
        ("tls", Phase::Tls),
        ("processing", Phase::Exchange),
        ("transfer", Phase::Transfer),
    ];
    let Response { redirects, handshake, summary, read, .. } = &found.http.response;
    let summary = summary.as_ref();
    let handshake = handshake.as_ref().filter(|_| summary.is_some());
    series.one(FAILED_DUE_TO_REGEX, found.failed_due_to_regex);
    let length = summary.map_or(0, |summary| summary.length.map_or(-1, i128::from));
    series.one(gauge!("probe_http_content_length", "Length of http content response"), length);
    if found.http.has_begun || found.lookup.is_some() {
        series.durations(
            gauge!(
                "probe_http_duration_seconds",
                "Duration of http request by phase, summed over all redirects"
            ),
            if found.http.has_begun { &PHASES[..] } else { &PHASES[..1] },
        );
    }
    if let Some(time) = summary.and_then(last_modified) {
        series.one(
            gauge!(
                "probe_http_last_modified_timestamp_seconds",
                "Returns the Last-Modified HTTP response header in unixtime"
            ),
            time,
        );
    }
    series.one(gauge!("probe_http_redirects", "The number of redirects"), *redirects);
    series.one(
        gauge!("probe_http_ssl", "Indicates if SSL was used for the final redirect"),
        handshake.is_some(),
    );
    series.one(
        gauge!("probe_http_status_code", "Response HTTP status code"),
        summary.map_or(0, |it| it.status),
    );
    series.one(
        gauge!("probe_http_uncompressed_body_length", "Length of uncompressed response body"),
        *read,
    );
    series.one(
        gauge!("probe_http_version", "Returns the version of HTTP of the probe response"),
        summary.map_or("0", |summary| summary.version.trim_end_matches(".0")),
    );
    if let Some(handshake) = handshake {
        series.path_expiry(handshake);
        series.handshake(handshake);
        series.info(
            gauge!("probe_tls_cipher_info", "Returns the TLS cipher negotiated during handshake"),
            [("cipher", handshake.cipher.as_str())],
        );
    }
}
