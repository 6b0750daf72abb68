//! One request of a check in steps. It is judged like any other, but its response is kept, and it
//! shares cookies with the other steps.

use std::mem;

use http::{HeaderMap, header};

use super::{
    BodyLimit, CredentialSource, Probe, content,
    cookies::Jar,
    exchange::{Origin, Received},
    head::Head,
    redirect::Walk,
    request::{Headers, Request},
    verdict,
    whole::{self, Download, Response},
};
use crate::{
    HttpUrl,
    fault::Fault,
    trace::{Clue, Trace},
};

/// What a step sends instead of the URL, headers and body of its probe.
pub(crate) struct StepRequest {
    pub(crate) url: HttpUrl,
    pub(crate) headers: Headers,
    pub(crate) body: String,
}

/// The last response of a step.
pub(crate) struct StepResponse {
    /// Whether it is as expected. A fault may quote it.
    pub(crate) verdict: Result<(), Fault>,
    pub(crate) fields: HeaderMap,
    /// The beginning of the body as text, with the limit if there is more; or why it cannot be read.
    pub(crate) body: Result<(Vec<u8>, Option<BodyLimit>), String>,
}

/// Sends the request, and follows redirects if configured.
pub(crate) async fn ask_step(
    probe: &Probe,
    StepRequest { url, headers, body }: &StepRequest,
    jar: &mut Jar,
    trace: &mut Trace,
) -> Result<StepResponse, Fault> {
    let spec = &*probe.spec;
    spec.admit(trace)?;
    let download = Download {
        url,
        host: None,
        headers,
        user: None,
        body,
        most_redirects: spec.follow_redirects.min(trace.gate.egress.most_redirects()),
        most_bytes: u64::MAX,
        keeps_body: true,
    };
    let mut walk = Walk::new(spec, url.clone(), Request { headers, body, ..spec.request(None) });
    if spec.cookies {
        walk.jar = mem::take(jar);
    }
    let result = follow(probe, download, &mut walk, trace).await;
    if spec.cookies {
        *jar = walk.jar;
    }
    result
}

async fn follow(
    probe: &Probe,
    download: Download<'_>,
    walk: &mut Walk<'_>,
    trace: &mut Trace,
) -> Result<StepResponse, Fault> {
    let mut redirects = 0;
    loop {
        let (head, response) = match request(probe, download, walk, trace).await {
            Ok(answer) => answer,
            // Here, so that the earlier steps are not repeated for another TLS library.
            Err(_) if trace.falls_back() => continue,
            Err(fault) => return Err(if redirects > 0 { walk.blame(fault) } else { fault }),
        };
        let redirect = head.redirect.as_ref().filter(|_| redirects < download.most_redirects);
        let refusal = match redirect.map(|redirect| walk.step(redirect, head.status)) {
            Some(Ok(())) => {
                redirects += 1;
                trace.clue = Clue::Redirected;
                continue;
            }
            Some(Err(refusal)) => Some(refusal),
            None => None,
        };
        let mut last = conclude(probe, head, response, trace);
        let cookies = last.fields.get_all(header::SET_COOKIE).iter();
        let cookies: Vec<Box<str>> =
            cookies.map(|value| String::from_utf8_lossy(value.as_bytes()).into()).collect();
        walk.take_cookies(&cookies);
        last.verdict = last.verdict.map_err(|fault| match refusal {
            Some(why) => {
                Fault { detail: format!("{}; not followed: {why}", fault.detail), ..fault }
            }
            None if redirects > 0 => walk.blame(fault),
            None => fault,
        });
        return Ok(last);
    }
}

async fn request(
    probe: &Probe,
    download: Download<'_>,
    walk: &Walk<'_>,
    trace: &mut Trace,
) -> Result<(Head, Response), Fault> {
    let credentials = probe.credentials.as_ref().map(CredentialSource::current);
    let fields = walk.fields();
    let mut outgoing = walk.outgoing(&fields);
    let is_own = outgoing.route.origin == Origin::Own;
    outgoing.request.credentials = credentials.as_deref().filter(|_| is_own);
    trace.earlier_hop = trace.most_urgent();
    whole::request_once(probe, outgoing, download, trace).await
}

fn conclude(probe: &Probe, head: Head, response: Response, trace: &mut Trace) -> StepResponse {
    let Response { summary, read, mut body, .. } = response;
    let (limit, charset) = (probe.spec.max_body_size, head.charset);
    let cut = read > limit.bytes() as u64;
    trace.buffer.clone_from(&body);
    let is_cut = head
        .encoding
        .as_ref()
        .map_or(Ok(cut), |coding| content::decompress(coding, &mut body, cut, limit.bytes()));
    let verdict = verdict::judge(&probe.spec, &Received { head, cut, is_reusable: false }, trace);
    // The copy must not stay in memory during the next steps, where no budget counts it.
    trace.buffer = Vec::new();
    StepResponse {
        verdict,
        fields: summary.map(|summary| summary.fields).unwrap_or_default(),
        body: is_cut
            .map(|is_cut| (content::text(&body, charset).into_owned(), is_cut.then_some(limit))),
    }
}
