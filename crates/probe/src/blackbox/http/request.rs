//! The headers and the body that an HTTP module sends. They follow the files that they come from.

use std::{collections::BTreeMap, path::PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine as _};

use rollcall_net::watched::Watched;

use crate::{
    blackbox::{
        Unusable, at_most_one,
        file::{Http, given, path},
        invalid, lack,
        value::Secret,
    },
    http::{HeaderName, HeaderValue, Headers},
    secrets::Secrets,
};

/// Firewalls and logs know the exporter's requests by this prefix.
const USER_AGENT: &str = concat!("Blackbox-Exporter/0.28.0 rollcall/", env!("CARGO_PKG_VERSION"));

/// Headers that are set anyway, or that make no difference to a connection with one request.
const NOT_SENT: [&str; 8] = [
    "connection",
    "content-length",
    "host",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
];

/// What is sent, except for the method, the URL and `Host`.
pub(in crate::blackbox) struct Contents {
    pub(in crate::blackbox) headers: Headers,
    pub(in crate::blackbox) body: String,
}

impl Contents {
    /// Reads the files.
    pub(in crate::blackbox) fn watch(written: &Http) -> Result<Watched<Self>, Unusable> {
        let (basic, other) = (written.basic_auth.as_ref(), written.authorization.as_ref());
        let named = [
            written.body_file.as_ref(),
            written.bearer_token_file.as_ref(),
            basic.and_then(|it| it.username_file.as_ref()),
            basic.and_then(|it| it.password_file.as_ref()),
            other.and_then(|it| it.credentials_file.as_ref()),
        ];
        let listed = written.http_headers.values().flat_map(|source| source.files.iter().cloned());
        let paths = named.into_iter().filter_map(path).chain(listed).collect();
        let written = written.clone();
        Watched::new(paths, move || Self::read(&written))
    }

    fn read(written: &Http) -> Result<Self, Unusable> {
        let mut lines = Vec::new();
        for (name, value) in &written.headers {
            let is = |known: &str| name.eq_ignore_ascii_case(known);
            let upgrades = is("connection") && value.to_ascii_lowercase().contains("upgrade");
            if upgrades || !NOT_SENT.into_iter().any(is) {
                lines.push((name.clone(), value.clone()));
            }
        }
        for (name, source) in &written.http_headers {
            let inline = source.values.iter().chain(&source.secrets);
            lines.extend(inline.map(|value| (name.clone(), value.0.clone())));
            for file in &source.files {
                lines.push((name.clone(), read(file)?.trim().to_owned()));
            }
        }
        let defaults = [
            ("User-Agent", Some(USER_AGENT.to_owned())),
            ("Accept", Some("*/*".to_owned())),
            ("Authorization", authorization(written)?),
        ];
        for (name, value) in defaults {
            if !lines.iter().any(|(given, _)| given.eq_ignore_ascii_case(name)) {
                lines.extend(value.map(|value| (name.to_owned(), value)));
            }
        }
        let body = match (path(written.body_file.as_ref()), &written.body) {
            (Some(file), _) => read(&file)?,
            (None, Some(body)) => String::from_utf8(body.0.clone())
                .map_err(|_| invalid("body", "it must be UTF-8"))?,
            (None, None) => String::new(),
        };
        Ok(Self { headers: headers("headers", lines)?, body })
    }

    /// What a message must not quote.
    pub(in crate::blackbox) fn secrets(headers: &Headers) -> Secrets {
        let mut secrets = Secrets::default();
        for (name, values) in headers {
            values.iter().for_each(|value| secrets.add_header(name.as_str(), value.as_str()));
        }
        secrets
    }
}

/// Checks header lines, which an option has given.
pub(in crate::blackbox) fn headers(
    option: &str,
    lines: Vec<(String, String)>,
) -> Result<Headers, Unusable> {
    let mut headers = BTreeMap::<HeaderName, Vec<HeaderValue>>::new();
    for (name, value) in lines {
        let name = name.parse::<HeaderName>().map_err(|error| invalid(option, error))?;
        let value = value.parse::<HeaderValue>().map_err(|error| invalid(option, error))?;
        headers.entry(name).or_default().push(value);
    }
    Ok(headers.into_iter().map(|(name, values)| (name, values.into())).collect())
}

/// Checks the options for the body and for credentials.
pub(in crate::blackbox) fn validate(written: &Http) -> Result<(), Unusable> {
    let is_text = |secret: &Option<Secret>| secret.as_ref().is_some_and(|it| !it.0.is_empty());
    let is_file = |file: &Option<PathBuf>| path(file.as_ref()).is_some();
    let has_body = written.body.as_ref().is_some_and(|body| !body.0.is_empty());
    at_most_one(&[("body", has_body), ("body_file", is_file(&written.body_file))])?;
    at_most_one(&[
        ("basic_auth", written.basic_auth.is_some()),
        ("oauth2", written.oauth2.is_some()),
        ("authorization", written.authorization.is_some()),
        ("bearer_token", is_text(&written.bearer_token)),
        ("bearer_token_file", is_file(&written.bearer_token_file)),
    ])?;
    if let Some(basic) = &written.basic_auth {
        lack(&[
            ("username_ref", given(basic.username_ref.as_ref()).is_some()),
            ("password_ref", given(basic.password_ref.as_ref()).is_some()),
        ])?;
        let has_name = given(basic.username.as_ref()).is_some();
        at_most_one(&[("username", has_name), ("username_file", is_file(&basic.username_file))])?;
        at_most_one(&[
            ("password", is_text(&basic.password)),
            ("password_file", is_file(&basic.password_file)),
        ])?;
    }
    if let Some(other) = &written.authorization {
        lack(&[("credentials_ref", given(other.credentials_ref.as_ref()).is_some())])?;
        at_most_one(&[
            ("credentials", is_text(&other.credentials)),
            ("credentials_file", is_file(&other.credentials_file)),
        ])?;
    }
    Ok(())
}

/// The value of `Authorization`, if the module has credentials.
fn authorization(written: &Http) -> Result<Option<String>, Unusable> {
    let either = |inline: Option<&String>, file: Option<&PathBuf>| match path(file) {
        Some(file) => read(&file).map(|text| text.trim().to_owned()),
        None => Ok(inline.cloned().unwrap_or_default()),
    };
    if let Some(basic) = &written.basic_auth {
        let name = either(basic.username.as_ref(), basic.username_file.as_ref())?;
        let password =
            either(basic.password.as_ref().map(|it| &it.0), basic.password_file.as_ref())?;
        return Ok(Some(format!("Basic {}", BASE64_STANDARD.encode(format!("{name}:{password}")))));
    }
    if let Some(other) = &written.authorization {
        let secret =
            either(other.credentials.as_ref().map(|it| &it.0), other.credentials_file.as_ref())?;
        return Ok(Some(format!("{} {secret}", given(other.kind.as_ref()).unwrap_or("Bearer"))));
    }
    let token =
        either(written.bearer_token.as_ref().map(|it| &it.0), written.bearer_token_file.as_ref())?;
    Ok((!token.is_empty()).then(|| format!("Bearer {token}")))
}

fn read(file: &std::path::Path) -> Result<String, Unusable> {
    let text = std::fs::read_to_string(file);
    text.map_err(|error| Unusable::File(format!("cannot read {}: {error}", file.display())))
}
