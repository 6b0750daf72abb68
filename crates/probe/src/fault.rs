//! What went wrong, in a form that people and metrics can use; the only place that turns an
//! operating system error into a [`Reason`].
//!
//! Having no route on this host is inconclusive. These are failures with the reason `unreachable`:
//! a `blackhole` (Calico's for a deleted pod), `prohibit` or `unreachable` route, a loopback
//! `source_address` for a remote target, and a firewall on this host that rejects or drops UDP or
//! ICMP (kube-proxy for a Service without endpoints).

use std::{error::Error, io};

use rustix::io::Errno;

use rollcall_model::{Outcome, Reason};

use super::tls;

/// Maximum length of an observation's `detail`, in bytes.
pub(super) const DETAIL_LEN: usize = 256;

/// How every failure begins in which a target that must speak HTTP/2 does not.
pub(super) const NO_HTTP2: &str = "the target does not speak HTTP/2";

/// Why a probe is not a success.
#[derive(Debug)]
pub(super) struct Fault {
    pub(super) outcome: Outcome,
    pub(super) detail: String,
}

impl Fault {
    pub(super) fn new(reason: Reason, detail: impl Into<String>) -> Self {
        Self { outcome: Outcome::Failure(reason), detail: detail.into() }
    }

    /// A local fault, which says nothing about the target.
    pub(super) fn ours(detail: impl Into<String>) -> Self {
        Self::inconclusive(Reason::Internal, detail)
    }

    /// A fault that leaves the state of the target unknown.
    pub(super) fn inconclusive(reason: Reason, detail: impl Into<String>) -> Self {
        Self { outcome: Outcome::Inconclusive(reason), detail: detail.into() }
    }

    pub(super) fn warning(reason: Reason, detail: impl Into<String>) -> Self {
        Self { outcome: Outcome::Warning(reason), detail: detail.into() }
    }

    /// An error from creating a socket or binding it. Always local: no target was involved yet.
    pub(super) fn local(error: &io::Error) -> Self {
        Self::ours(error.to_string())
    }

    /// An error returned immediately by `connect`, before anything could come back.
    ///
    /// The kernel reports this if its own routing table has no route to the address (on Linux,
    /// `ENETUNREACH` from `ip_route_connect`: the default route is gone, or there is no IPv6 here),
    /// which says nothing about the target. Errors from routers arrive later, as errors of the
    /// socket. A route or a firewall that explicitly rejects the address is how a host says that it is
    /// gone, and counts against the target.
    pub(super) fn at_once(error: &io::Error) -> Self {
        let is = |errno: Errno| error.raw_os_error() == Some(errno.raw_os_error());
        if is(Errno::NETUNREACH) || is(Errno::NETDOWN) {
            let detail = format!("this host has no route to the address: {error}");
            return Self::inconclusive(Reason::Unreachable, detail);
        }
        Self::rejected(error).unwrap_or_else(|| Self::io(error, Reason::TimeoutConnect))
    }

    /// An I/O error before the connection was established.
    pub(super) fn connect(error: &io::Error) -> Self {
        Self::after_sending(error, Reason::TimeoutConnect)
    }

    /// An I/O error on an established connection.
    pub(super) fn exchange(error: &io::Error) -> Self {
        Self::after_sending(error, Reason::TimeoutResponse)
    }

    /// An error of a socket that has already sent something. Some errors that would be local while
    /// creating a socket were then reported by the network, through ICMP.
    fn after_sending(error: &io::Error, timeout: Reason) -> Self {
        if is_told_by_icmp(error) {
            return Self::new(Reason::Unreachable, error.to_string());
        }
        Self::rejected(error).unwrap_or_else(|| Self::io(error, timeout))
    }

    /// The failure, if the error is how Linux reports that this host rejects packets to an address:
    /// a `blackhole` route (as Calico has for deleted pods), a `prohibit` route, or a packet filter
    /// (as kube-proxy has for a Service without endpoints).
    fn rejected(error: &io::Error) -> Option<Self> {
        const CAUSES: [(Errno, &str); 3] = [
            (Errno::INVAL, "the address has a blackhole route, or none from this source address"),
            (Errno::ACCESS, "a route or a policy of this host prohibits the address"),
            (Errno::PERM, "a firewall of this host rejects the address"),
        ];
        let errno = Errno::from_io_error(error)?;
        let (_, cause) = CAUSES.iter().find(|(known, _)| *known == errno)?;
        Some(Self::new(Reason::Unreachable, format!("{cause}: {error}")))
    }

    fn io(error: &io::Error, timeout: Reason) -> Self {
        match tls::alert(error) {
            Some(fault) => fault,
            None => match blame(error) {
                Blame::Target(reason) => Self::new(reason, error.to_string()),
                Blame::Nobody => Self::new(timeout, error.to_string()),
                Blame::Us => Self::ours(error.to_string()),
            },
        }
    }
}

/// Who caused an I/O error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Blame {
    /// The target or the network, with this reason.
    Target(Reason),
    /// The kernel's own timeout; the reason depends on the phase.
    Nobody,
    /// This host.
    Us,
}

/// Attributes an I/O error. Anything not known to come from the target or the network is local:
/// running out of descriptors or ports here must not count against a target.
fn blame(error: &io::Error) -> Blame {
    const REASONS: &[(Errno, Reason)] = &[
        (Errno::CONNREFUSED, Reason::ConnectionRefused),
        (Errno::CONNRESET, Reason::ConnectionReset),
        (Errno::CONNABORTED, Reason::ConnectionReset),
        (Errno::PIPE, Reason::ConnectionReset),
        (Errno::HOSTUNREACH, Reason::Unreachable),
        (Errno::NETUNREACH, Reason::Unreachable),
        (Errno::HOSTDOWN, Reason::Unreachable),
        (Errno::NETDOWN, Reason::Unreachable),
    ];
    const KINDS: &[(io::ErrorKind, Reason)] = &[
        (io::ErrorKind::ConnectionRefused, Reason::ConnectionRefused),
        (io::ErrorKind::ConnectionReset, Reason::ConnectionReset),
        (io::ErrorKind::ConnectionAborted, Reason::ConnectionReset),
        (io::ErrorKind::BrokenPipe, Reason::ConnectionReset),
        (io::ErrorKind::UnexpectedEof, Reason::ConnectionReset),
        (io::ErrorKind::HostUnreachable, Reason::Unreachable),
        (io::ErrorKind::NetworkUnreachable, Reason::Unreachable),
    ];
    if error.kind() == io::ErrorKind::TimedOut {
        return Blame::Nobody;
    }
    let by_number = error.raw_os_error().and_then(|number| {
        REASONS.iter().find(|(errno, _)| errno.raw_os_error() == number).map(|(_, reason)| *reason)
    });
    let by_kind =
        || KINDS.iter().find(|(kind, _)| *kind == error.kind()).map(|(_, reason)| *reason);
    by_number.or_else(by_kind).map_or(Blame::Us, Blame::Target)
}

/// Whether an error of a socket that has already sent something is how Linux reports an ICMP
/// message: communication administratively prohibited (IPv6), protocol unreachable, parameter
/// problem, source route failed, host isolated.
fn is_told_by_icmp(error: &io::Error) -> bool {
    const TOLD: &[Errno] = &[
        Errno::ACCESS,
        Errno::NOPROTOOPT,
        Errno::PROTO,
        Errno::OPNOTSUPP,
        #[cfg(target_os = "linux")]
        Errno::NONET,
    ];
    TOLD.iter().any(|errno| error.raw_os_error() == Some(errno.raw_os_error()))
}

/// Whether a resolver error is caused by a local shortage of resources.
pub(super) fn is_shortage(error: &io::Error) -> bool {
    [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::AGAIN]
        .iter()
        .any(|errno| error.raw_os_error() == Some(errno.raw_os_error()))
}

/// Checks that what a target has sent so far may begin HTTP/2, which is with a `SETTINGS` frame.
pub(super) fn expect_http2(first: &[u8]) -> Result<(), Fault> {
    let cause = match first {
        [b'H', b'T', b'T', b'P', ..] => "it answers in HTTP/1",
        [21 | 22, 3, _, _, ..] => "it answers in TLS, which this check does not use",
        [] | [_] | [_, _] | [_, _, _] | [_, _, _, 4, ..] => return Ok(()),
        _ => "its first frame is not SETTINGS",
    };
    Err(Fault::new(Reason::Protocol, format!("{NO_HTTP2}: {cause}")))
}

/// The first error of type `T` in a chain of causes.
pub(super) fn find_cause<'a, T: Error + 'static>(
    error: &'a (dyn Error + 'static),
) -> Option<&'a T> {
    std::iter::successors(Some(error), |&error| error.source()).find_map(<dyn Error>::downcast_ref)
}

/// Formats `bytes`, which a target may have chosen, as one line of at most `limit` bytes. Line breaks and tabs
/// become spaces, and what is not [`harmless`] or not UTF-8 becomes `?`. Truncated text ends in three dots.
pub(super) fn printable(bytes: &[u8], limit: usize) -> String {
    // A character has at most four bytes, so this suffices to fill the limit and to detect
    // truncation.
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(4 * (limit + 1))]);
    let mut shown = String::with_capacity(limit.min(text.len()));
    for character in text.chars() {
        let is_space = matches!(character, '\n' | '\r' | '\t');
        shown.push(if is_space { ' ' } else { harmless(character) });
        if shown.len() > limit {
            shown.truncate(shown.floor_char_boundary(limit.saturating_sub(3)));
            shown.push_str("...");
            break;
        }
    }
    shown
}

/// The same for a target's own explanation of its failure, which may show the password of what it depends on.
pub(super) fn quotable(bytes: &[u8], limit: usize) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(4 * (limit + 1))]);
    printable(rollcall_model::redact::passwords(&text).as_bytes(), limit)
}

/// Replaces characters that a terminal would interpret or a reader would not see. A replacement
/// never takes more bytes than the original. The joiners stay, since several scripts are spelt with them.
pub(super) fn harmless(character: char) -> char {
    match character {
        '\n' | '\t' => character,
        '\u{61c}'
        | '\u{200b}'
        | '\u{200e}'..='\u{200f}'
        | '\u{2028}'..='\u{202e}'
        | '\u{2060}'..='\u{206f}'
        | '\u{feff}'
        | '\u{fff9}'..='\u{ffff}'
        | '\u{e0000}'..='\u{e007f}' => '?',
        _ if character.is_control() => '?',
        _ => character,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_io_error_has_one_reason() {
        let blamed = |errno: Errno| blame(&io::Error::from_raw_os_error(errno.raw_os_error()));
        assert_eq!(blamed(Errno::CONNREFUSED), Blame::Target(Reason::ConnectionRefused));
        assert_eq!(blamed(Errno::PIPE), Blame::Target(Reason::ConnectionReset));
        assert_eq!(blamed(Errno::HOSTUNREACH), Blame::Target(Reason::Unreachable));
        assert_eq!(blamed(Errno::MFILE), Blame::Us);
        assert_eq!(blamed(Errno::ADDRNOTAVAIL), Blame::Us);
        assert_eq!(blamed(Errno::TIMEDOUT), Blame::Nobody);
        assert_eq!(
            Fault::connect(&io::Error::from_raw_os_error(Errno::TIMEDOUT.raw_os_error())).outcome,
            Outcome::Failure(Reason::TimeoutConnect)
        );
    }

    #[test]
    fn what_is_short_here_is_not_held_against_the_target() {
        let of = |errno: Errno| io::Error::from_raw_os_error(errno.raw_os_error());
        let ours = Outcome::Inconclusive(Reason::Internal);
        for errno in [
            Errno::MFILE,
            Errno::NFILE,
            Errno::NOBUFS,
            Errno::NOMEM,
            Errno::ADDRNOTAVAIL,
            Errno::ADDRINUSE,
            Errno::AFNOSUPPORT,
        ] {
            assert_eq!(Fault::local(&of(errno)).outcome, ours, "{errno:?}");
            assert_eq!(Fault::at_once(&of(errno)).outcome, ours, "{errno:?}");
        }
        // Local whatever the error: no target is involved when a socket is created.
        assert_eq!(Fault::local(&of(Errno::CONNREFUSED)).outcome, ours);
    }

    #[test]
    fn no_route_here_is_told_from_no_route_there() {
        let of = |errno: Errno| io::Error::from_raw_os_error(errno.raw_os_error());
        let (here, there) =
            (Outcome::Inconclusive(Reason::Unreachable), Outcome::Failure(Reason::Unreachable));
        for errno in [Errno::NETUNREACH, Errno::NETDOWN] {
            assert_eq!(Fault::at_once(&of(errno)).outcome, here, "{errno:?}");
            assert_eq!(Fault::connect(&of(errno)).outcome, there, "{errno:?}");
        }
        assert_eq!(Fault::at_once(&of(Errno::HOSTUNREACH)).outcome, there);
        let refused = Outcome::Failure(Reason::ConnectionRefused);
        assert_eq!(Fault::at_once(&of(Errno::CONNREFUSED)).outcome, refused);
    }

    #[test]
    fn what_a_firewall_on_the_way_says_is_not_ours() {
        let of = |errno: Errno| io::Error::from_raw_os_error(errno.raw_os_error());
        let ours = Outcome::Inconclusive(Reason::Internal);
        let there = Outcome::Failure(Reason::Unreachable);
        for errno in [Errno::NOPROTOOPT, Errno::PROTO, Errno::OPNOTSUPP] {
            assert_eq!(Fault::connect(&of(errno)).outcome, there, "{errno:?}");
            assert_eq!(Fault::exchange(&of(errno)).outcome, there, "{errno:?}");
            // The target has not been contacted yet.
            assert_eq!(Fault::at_once(&of(errno)).outcome, ours, "{errno:?}");
            assert_eq!(Fault::local(&of(errno)).outcome, ours, "{errno:?}");
        }
    }

    #[test]
    fn an_address_that_this_host_rejects_is_unreachable() {
        for errno in [Errno::INVAL, Errno::ACCESS, Errno::PERM] {
            let error = io::Error::from(errno);
            for fault in [Fault::at_once(&error), Fault::connect(&error), Fault::exchange(&error)] {
                assert_eq!(fault.outcome, Outcome::Failure(Reason::Unreachable), "{fault:?}");
            }
            // No address is involved when a socket is created.
            assert_eq!(Fault::local(&error).outcome, Outcome::Inconclusive(Reason::Internal));
        }
    }

    #[test]
    fn what_is_not_http2_is_named() {
        for (first, cause) in [
            (&b"HTTP/1.1 400"[..], "it answers in HTTP/1"),
            (&[21, 3, 3, 0, 2, 2, 50], "it answers in TLS, which this check does not use"),
            (b"SSH-2.0-OpenSSH", "its first frame is not SETTINGS"),
        ] {
            assert_eq!(expect_http2(first).unwrap_err().detail, format!("{NO_HTTP2}: {cause}"));
        }
        let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
        assert!((0..=9).all(|length| expect_http2(&settings[..length]).is_ok()));
    }

    #[test]
    fn text_of_a_target_is_made_harmless_and_short() {
        assert_eq!(printable(b"db down\r\n\x1b[31m", 99), "db down  ?[31m");
        assert_eq!(printable("a\u{202e}b\u{fc}\0".as_bytes(), 99), "a?b\u{fc}?");
        assert_eq!(printable("Ошибка 错误".as_bytes(), 19), "Ошибка 错误");
        assert_eq!(printable("Ошибка 错误".as_bytes(), 18), "Ошибка ...");
        assert_eq!(printable(b"0123456789", 10), "0123456789");
        assert_eq!(quotable(b"amqp://me:0123456789@mq is away", 22), "amqp://me:xxxxx@mq ...");
        assert_eq!(printable(b"0123456789a", 10), "0123456...");
        assert_eq!(printable(&[0xff; 4000], 10), "???????...");
    }
}
