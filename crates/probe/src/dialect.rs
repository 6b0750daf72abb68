//! Whose wording a check uses in its requests and in messages about responses.

use rollcall_model::Answer;

use super::fault::{Fault, harmless};

/// Whose wording a check uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Dialect {
    /// rollcall's own.
    #[default]
    Own,
    /// Consul's, which includes the end of the response body.
    Consul {
        /// Maximum number of bytes of the body.
        shown: u16,
    },
}

impl Dialect {
    /// The `User-Agent` and `Accept` headers, unless the check sets its own.
    pub(super) fn headers(self) -> [(&'static str, &'static str); 2] {
        const AGENT: &str = concat!("rollcall/", env!("CARGO_PKG_VERSION"));
        let (agent, accept) = match self {
            Self::Own => (AGENT, "*/*"),
            Self::Consul { .. } => ("Consul Health Check", "text/plain, text/*, */*"),
        };
        [("User-Agent", agent), ("Accept", accept)]
    }

    /// Whether this is Consul's form.
    pub(super) fn is_consuls(self) -> bool {
        self != Self::Own
    }

    /// Describes what is wrong with the response to a gRPC call.
    pub(super) fn grpc(self, url: &str, fault: &Fault, answer: Answer) -> String {
        match answer {
            Answer::Grpc(serving)
                if self.is_consuls() && fault.detail.starts_with(serving.as_str()) =>
            {
                format!("gRPC {url} serving status: {serving}")
            }
            Answer::Grpc(_) | Answer::None | Answer::Http(_) => {
                format!("gRPC {url}: {}", fault.detail)
            }
        }
    }

    /// The end of a response body, safe to display and within the limit; `None` in rollcall's own
    /// form.
    pub(super) fn shown_of(self, body: &[u8]) -> Option<String> {
        let Self::Consul { shown } = self else { return None };
        let from = body.len().saturating_sub(shown.into());
        // Bytes of a character whose beginning was cut off.
        let torn = |byte: &&u8| from > 0 && **byte & 0xc0 == 0x80;
        let torn = body[from..].iter().take(3).take_while(torn).count();
        let text = String::from_utf8_lossy(&body[from + torn..]);
        Some(text.chars().filter(|c| *c != '\r').map(harmless).collect())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn shown(most: u16, body: &[u8]) -> String {
        Dialect::Consul { shown: most }.shown_of(body).unwrap()
    }

    #[test]
    fn the_end_of_a_body_is_shown_and_does_no_harm() {
        assert_eq!(Dialect::Own.shown_of(b"ok"), None);
        assert_eq!(shown(10, b""), "");
        assert_eq!(shown(10, b"a\tb\r\nc"), "a\tb\nc");
        assert_eq!(shown(4, b"0123456789"), "6789");
        assert_eq!(shown(99, "läuft\u{1b}[31m\u{202e}\u{9b}\0".as_bytes()), "läuft?[31m???");
        assert_eq!(shown(99, b"\xff\xfe\x80ok"), "???ok");
        assert_eq!(shown(3, "aäb\u{fc}".as_bytes()), "b\u{fc}");
        assert_eq!(shown(2, "\u{1f600}".as_bytes()), "");
    }

    proptest! {
        #[test]
        fn no_more_is_shown_than_may_be(body: Vec<u8>, most in 0..50_u16) {
            prop_assert!(shown(most, &body).len() <= most.into());
        }
    }
}
