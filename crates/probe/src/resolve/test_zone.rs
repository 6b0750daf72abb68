//! The setting `resolver_test_zone`.

use arcstr::ArcStr;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::Host;

/// A zone in which a random name is asked for, or `off`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String", inline)]
pub struct TestZone(Option<ArcStr>);

impl TestZone {
    /// Without a final dot. `None` if no zone is asked.
    pub(super) fn name(&self) -> Option<&str> {
        self.0.as_deref()
    }
}

impl Default for TestZone {
    fn default() -> Self {
        Self(Some(arcstr::literal!("example.com")))
    }
}

impl TryFrom<String> for TestZone {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let text = text.trim_end_matches('.');
        let top = text.rsplit('.').next().unwrap_or(text).to_ascii_lowercase();
        match text.parse() {
            _ if text == "off" => Ok(Self(None)),
            // Such names are answered on this host, even if no name server is alive.
            Ok(Host::Name(_)) if matches!(&*top, "localhost" | "invalid") => {
                Err("no name server is asked for this zone; name another one, or `off`")
            }
            Ok(Host::Name(name)) => Ok(Self(Some(name))),
            Ok(Host::Ip(_)) | Err(_) => Err("expected a zone such as `example.com`, or `off`"),
        }
    }
}
