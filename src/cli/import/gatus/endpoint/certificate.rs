//! Converts `[CERTIFICATE_EXPIRATION]` to a check of its own.
//!
//! It is that of the host in `url`, also in a suite; for `http://` it is sought on port 443. A
//! variable may stand for the host, but not for the whole URL.

use std::time::Duration;

use serde_json::Value;

use super::{Converter, period};
use crate::cli::import::{
    Check,
    gatus::{Kind, Settings, set},
};

/// The certificate that an endpoint asks for.
#[derive(PartialEq)]
pub(in crate::cli::import::gatus) struct Certificate {
    /// The settings of the protocol.
    probe: Settings,
    /// The check's `address` and `port`.
    place: Settings,
}

impl Certificate {
    /// The check, in a service with this instance.
    pub(in crate::cli::import::gatus) fn check(
        self,
        name: String,
        mut settings: Settings,
        instance: Option<&Value>,
    ) -> Check {
        let is_elsewhere = |(key, value): (&String, &Value)| {
            instance.and_then(|instance| instance.get(key)) != Some(value)
        };
        if self.place.iter().any(is_elsewhere) {
            settings.extend(self.place);
        }
        let probe = Settings::from_iter([("certificate".to_owned(), self.probe.into())]);
        Check { name, probe, settings }
    }
}

impl Converter<'_> {
    /// The certificate that must be valid for this long. Notes if it cannot be told where that is, or
    /// if it can only be seen through a proxy.
    pub(super) fn certificate(&mut self, left: Duration) -> Option<Certificate> {
        if matches!(self.kind, Kind::Http | Kind::Https) && self.proxy().is_some() {
            let lost = "[CERTIFICATE_EXPIRATION]: its check cannot go through `client.proxy-url`; \
                        the HTTP check gives the usual warning before the expiry";
            self.notes.push(lost.to_owned());
            return None;
        }
        let mut place = self.place();
        let port = place.get("port").filter(|_| self.url.contains("://"));
        if port.is_none_or(|port| self.kind == Kind::Http && *port != 80) {
            let lost = "[CERTIFICATE_EXPIRATION]: `url` does not name the host and port with TLS";
            self.notes.push(lost.to_owned());
            return None;
        }
        // Gatus sees the certificate of the last response, so this must be a redirect.
        if self.kind == Kind::Http {
            set(&mut place, "port", Some(443));
            self.changes.push("the certificate is that of port 443 of the same host".to_owned());
        }
        if self.authority().ends_with('}') && !self.authority().contains(':') {
            let rule = "for the certificate, the variable in `url` must hold no port and no path";
            self.changes.push(rule.to_owned());
        }
        let mut probe = Settings::new();
        set(&mut probe, "warning_before", Some(period(left)));
        set(&mut probe, "critical_before", Some(period(left)));
        set(&mut probe, "starttls", (self.kind == Kind::Starttls).then_some("smtp"));
        set(&mut probe, "tls", Some(self.tls()).filter(|tls| !tls.is_empty()));
        Some(Certificate { probe, place })
    }
}
