//! Races the addresses of a name, as browsers and curl do (Happy Eyeballs, RFC 8305, 5).
//!
//! Each attempt gets a short head start, and goes on when the next one begins. The first connection
//! that is established is used, and the other attempts are dropped.

use std::{net::SocketAddr, time::Duration};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::{
    net::TcpStream,
    time::{Instant, timeout_at},
};

use rollcall_model::{Outcome, Reason};

use super::{Options, finish, send_for, validate};
use crate::{fault::Fault, trace::Trace};

/// How long an attempt runs before the next one begins; what RFC 8305 recommends.
const HEAD_START: Duration = Duration::from_millis(250);

/// Connects to one of the addresses, skipping those that are denied. The error is that of the last
/// address whose attempt says something about the target.
pub(super) async fn connect_any(
    addresses: &[SocketAddr],
    options: Options,
    trace: &mut Trace,
) -> Result<TcpStream, Fault> {
    let allowed = |address: &&SocketAddr| validate(address.ip(), trace).is_ok();
    let open: Vec<_> = addresses.iter().filter(allowed).copied().collect();
    // If all are denied, trying them yields the reason without connecting.
    let addresses = if open.is_empty() { addresses } else { &open };
    let (deadline, within) = (trace.deadline(), trace.timeout());
    let attempt = |address| {
        let socket = send_for(address, options, trace);
        async move { finish(socket?, address).await.map_err(|error| Fault::connect(&error)) }
    };
    let faults = match race(addresses, deadline, attempt).await {
        Ok((peer, stream)) => {
            trace.peer = Some(peer);
            return Ok(stream);
        }
        Err(faults) => faults,
    };
    let silent = || Fault::new(Reason::TimeoutConnect, format!("no connection within {within:?}"));
    let faults = addresses.iter().zip(faults.into_iter().map(|it| it.unwrap_or_else(silent)));
    let says_something = |fault: &Fault| !matches!(fault.outcome, Outcome::Inconclusive(_));
    let Some((peer, mut fault)) = faults.max_by_key(|(_, fault)| says_something(fault)) else {
        return Err(Fault::new(Reason::Dns, "no address"));
    };
    if !open.is_empty() {
        trace.peer = Some(*peer);
    }
    if let [_, _, ..] = addresses {
        fault.detail = match open.len() {
            0 => format!("all {} addresses are denied; {}", addresses.len(), fault.detail),
            tried => format!("none of {tried} addresses responded; {peer}: {}", fault.detail),
        };
    }
    Err(fault)
}

/// The first attempt that succeeds; or else the fault of each, which is `None` if it has not ended by
/// the deadline.
async fn race<A: Copy, T, F>(
    addresses: &[A],
    deadline: Instant,
    mut attempt: impl FnMut(A) -> F,
) -> Result<(A, T), Vec<Option<Fault>>>
where
    F: Future<Output = Result<T, Fault>>,
{
    let mut faults: Vec<_> = addresses.iter().map(|_| None).collect();
    let mut waiting = addresses.iter().enumerate();
    let mut running = FuturesUnordered::new();
    loop {
        if let Some((index, address)) = waiting.next() {
            let begun = attempt(*address);
            running.push(async move { (index, begun.await) });
        }
        let until = next_start(waiting.len(), deadline);
        match timeout_at(until, running.next()).await {
            Ok(Some((index, Ok(made)))) => return Ok((addresses[index], made)),
            Ok(Some((index, Err(fault)))) => faults[index] = Some(fault),
            Err(_elapsed) if waiting.len() > 0 => {}
            Ok(None) | Err(_) => return Err(faults),
        }
    }
}

/// When the next of so many waiting attempts begins: soon enough for all of them to get their turn.
fn next_start(waiting: usize, deadline: Instant) -> Instant {
    if waiting == 0 {
        return deadline;
    }
    let now = Instant::now();
    let turns = u32::try_from(waiting + 1).unwrap_or(u32::MAX);
    now + HEAD_START.min(deadline.saturating_duration_since(now) / turns)
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// An address that accepts, or refuses, after so many milliseconds.
    type Scripted = (bool, u64);

    const SILENT: Scripted = (false, 1_000_000);

    /// The winner, when the race ended, and when each attempt began.
    async fn run(addresses: &[Scripted], timeout: u64) -> (Option<Scripted>, u128, Vec<u128>) {
        let (start, mut begun) = (Instant::now(), Vec::new());
        let attempt = |(accepts, after): Scripted| {
            begun.push(start.elapsed().as_millis());
            async move {
                sleep(Duration::from_millis(after)).await;
                accepts.then_some(()).ok_or_else(|| Fault::new(Reason::ConnectionRefused, ""))
            }
        };
        let won = race(addresses, start + Duration::from_millis(timeout), attempt).await;
        (won.ok().map(|(address, ())| address), start.elapsed().as_millis(), begun)
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_address_costs_a_quarter_of_a_second() {
        assert_eq!(run(&[SILENT, (true, 10)], 10_000).await, (Some((true, 10)), 260, vec![0, 250]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_quick_address_is_the_only_one_that_is_tried() {
        assert_eq!(run(&[(true, 200), (true, 1)], 2000).await, (Some((true, 200)), 200, vec![0]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_starts_the_next_attempt_at_once() {
        assert_eq!(run(&[(false, 5), (true, 10)], 2000).await, (Some((true, 10)), 15, vec![0, 5]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_address_has_the_whole_timeout() {
        let slow = (true, 1900);
        assert_eq!(
            run(&[slow, SILENT, (false, 1)], 2000).await,
            (Some(slow), 1900, vec![0, 250, 500])
        );
    }

    #[tokio::test(start_paused = true)]
    async fn every_address_gets_its_turn_within_a_short_timeout() {
        assert_eq!(run(&[SILENT; 4], 400).await, (None, 400, vec![0, 100, 200, 300]));
    }
}
