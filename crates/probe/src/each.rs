//! Probes all addresses of a name in one check, and requires a number of them to succeed.
//!
//! The addresses are probed concurrently, within the check's one timeout, so that a silent address
//! does not use up the time of the others. Each probe is the same as any other, except that the
//! name is not looked up again: TLS and HTTP still see the name. Nothing is kept between probes,
//! because the addresses may change.

use std::net::IpAddr;

use arcstr::ArcStr;
use futures_util::future::join_all;
use tokio::time::timeout_at;

use rollcall_model::{Outcome, Phase, Reason};

use super::{
    Network, Target,
    dial::{Addresses, MAX_ASKED, Require},
    endpoint::Host,
    fault::Fault,
    resolve,
    tls::Chain,
    trace::Trace,
};

/// The result of probing one address.
struct Answer {
    ip: IpAddr,
    result: Result<(), Fault>,
    trace: Trace,
}

/// The name whose addresses are to be probed, if the check asks for each and the target has a name.
pub(super) fn name_of(target: &Target) -> Option<&ArcStr> {
    let dial = target.probe.1.dial.as_ref()?;
    if target.probe.http().is_some_and(|spec| !spec.is_direct()) {
        return None;
    }
    match (dial.addresses, &target.destination()?.host) {
        (Addresses::Each, Host::Name(name)) => Some(name),
        (Addresses::First, _) | (Addresses::Each, Host::Ip(_)) => None,
    }
}

/// Probes every address and judges by how many succeed.
pub(super) async fn ask(
    target: &Target,
    name: &ArcStr,
    network: &Network,
    trace: &mut Trace,
) -> Result<(), Fault> {
    let require = trace.dial.as_ref().map(|dial| dial.require).unwrap_or_default();
    let ips = resolve::find(name, trace).await?;
    if ips.len() > MAX_ASKED {
        let count = ips.len();
        let detail = format!(
            "`{name}` has {count} addresses; `addresses: each` supports at most {MAX_ASKED}"
        );
        return Err(Fault::inconclusive(Reason::Dns, detail));
    }
    trace.enter(Phase::Connect);
    let asked = ips.into_iter().map(|ip| {
        let mut branch = trace.branch(name.clone(), ip);
        // Boxed: as large as a whole probe.
        Box::pin(async move {
            let deadline = branch.deadline();
            let asked = target.ask_one(None, network, &mut branch);
            let result = match timeout_at(deadline, asked).await {
                Ok(result) => result,
                Err(_elapsed) => Err(target.expired(&branch)),
            };
            branch.end();
            Answer { ip, result, trace: branch }
        })
    });
    let answers = join_all(asked.collect::<Vec<_>>()).await;
    let verdict =
        judge(require, answers.iter().map(|answer| (answer.ip, answer.result.as_ref().err())));
    report(answers, &verdict, trace);
    verdict
}

/// The combined result. Enough successes are a success; else enough successes and warnings are a
/// warning; else the result is inconclusive if the inconclusive ones could have made up the number.
fn judge<'a>(
    require: Require,
    answers: impl ExactSizeIterator<Item = (IpAddr, Option<&'a Fault>)>,
) -> Result<(), Fault> {
    let count = answers.len();
    let needed = require.of(count);
    let (mut warnings, mut unknown, mut failures) = (Vec::new(), Vec::new(), Vec::new());
    for (ip, fault) in answers {
        match fault.map(|fault| (fault.outcome, fault)) {
            None | Some((Outcome::Success, _)) => {}
            Some((Outcome::Warning(reason), fault)) => warnings.push((ip, reason, fault)),
            Some((Outcome::Failure(reason), fault)) => failures.push((ip, reason, fault)),
            Some((Outcome::Inconclusive(reason), fault)) => unknown.push((ip, reason, fault)),
        }
    }
    let well = count - warnings.len() - unknown.len() - failures.len();
    if well >= needed {
        return Ok(());
    }
    let first = |faults: &[(IpAddr, Reason, &Fault)]| faults.first().map(|(_, reason, _)| *reason);
    let (warned, unsure) = (well + warnings.len(), well + warnings.len() + unknown.len());
    let outcome = match (first(&warnings), first(&unknown), first(&failures)) {
        (Some(reason), _, _) if warned >= needed => Outcome::Warning(reason),
        (_, Some(reason), _) if unsure >= needed => Outcome::Inconclusive(reason),
        (_, _, Some(reason)) => Outcome::Failure(reason),
        // All succeeded, but there are fewer addresses than required.
        (_, _, None) => Outcome::Failure(Reason::Dns),
    };
    let mut text = vec![format!("{well} of {count} addresses are healthy, expected {needed}")];
    for (ip, _, fault) in failures.iter().chain(&unknown).chain(&warnings) {
        text.push(format!("{ip}: {}", fault.detail));
    }
    Err(Fault { outcome, detail: text.join("; ") })
}

/// Reports one address's trace for all of them: the slowest if the check succeeded, else the first
/// with the reported reason. Of the certificates, the most urgent one counts; of the
/// requested pauses, the longest.
fn report(answers: Vec<Answer>, verdict: &Result<(), Fault>, trace: &mut Trace) {
    let reason = verdict.as_ref().err().and_then(|fault| fault.outcome.reason());
    let certificates = answers.iter().filter_map(|answer| answer.trace.most_urgent());
    let certificate = Chain::most_urgent(certificates);
    let ask_again = answers.iter().filter_map(|answer| answer.trace.ask_again).max();
    let says = |answer: &Answer| answer.result.as_ref().err().and_then(|f| f.outcome.reason());
    let mut chosen: Option<Trace> = None;
    for answer in answers {
        let is_meant = says(&answer) == reason;
        let goes_before = chosen
            .as_ref()
            .is_none_or(|chosen| reason.is_none() && answer.trace.ended() > chosen.ended());
        if is_meant && goes_before {
            chosen = Some(answer.trace);
        }
    }
    if let Some(chosen) = chosen {
        trace.adopt(chosen);
    }
    trace.set_certificate(certificate);
    trace.ask_again = ask_again;
}

#[cfg(test)]
mod tests;
