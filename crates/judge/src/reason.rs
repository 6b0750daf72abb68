//! What the reason of a failure shows, and how it reads.

use rollcall_model::Reason;

/// Whether the target has answered, so that its host is up.
pub(super) fn is_response(reason: Reason) -> bool {
    use Reason::{ConnectionRefused, ConnectionReset, Dns, TimeoutConnect, TimeoutResponse};
    let silences = [Dns, ConnectionRefused, ConnectionReset, TimeoutConnect, TimeoutResponse];
    !silences.contains(&reason) && !matches!(reason, Reason::Unreachable | Reason::TimeoutTls)
}

/// The end of a sentence that says that something fails.
pub(super) fn with_reason(reason: Option<Reason>) -> String {
    match reason {
        Some(part @ (Reason::Status | Reason::Header | Reason::Body)) => {
            format!(" with an unexpected {part}")
        }
        Some(reason) => format!(" with {reason}"),
        None => String::new(),
    }
}
