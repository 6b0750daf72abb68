//! Credentials of a request. They are read from files, so that the configuration holds no secrets,
//! or taken from a URL in Consul's form, which may hold them.
//!
//! Files are read when the check is prepared, and again when they change. Credentials are sent to the
//! configured origin only, and never shown, even if a target sends them back.

use std::{
    fmt,
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use percent_encoding::percent_decode_str;
use url::Url;

use rollcall_model::sync::Mutex;
use rollcall_net::watched::Watched;

use crate::{
    PrepareError,
    oauth2::{self, Tokens},
    secrets::Secrets,
};

/// Maximum size of a file, in bytes; servers accept heads of at least 8 KiB.
const MAX_FILE: u64 = 8 * 1024;

/// The credentials to send: exactly one of `basic` and `bearer_file`. A file is read again within a
/// second of a change; while it is missing or invalid, its last contents are used. Line breaks at its end are ignored.
#[derive(Debug, Clone, PartialEq, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Auth")]
pub struct AuthSpec {
    /// User name and password (RFC 7617). Default: none.
    pub basic: Option<Basic>,
    /// File with a token to send as `Authorization: Bearer …` (RFC 6750). Default: none.
    #[schemars(with = "Option<String>")]
    pub bearer_file: Option<PathBuf>,
    /// The credentials from a URL in Consul's form.
    #[serde(skip)]
    pub user: Option<User>,
}

impl AuthSpec {
    /// Reads the file, and returns the value of `Authorization` for a client that is not a probe.
    pub fn header(&self) -> Result<String, AuthError> {
        Ok(Credentials::read(self)?.header().to_owned())
    }
}

/// User name and password.
#[derive(Debug, Clone, PartialEq, serde::Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Basic")]
pub struct Basic {
    /// The user name, without a colon. Required.
    pub username: String,
    /// File with the password. Required.
    #[schemars(with = "String")]
    pub password_file: PathBuf,
}

/// A user name and password from a URL.
#[derive(Clone, PartialEq)]
pub struct User {
    name: Vec<u8>,
    password: Vec<u8>,
}

impl User {
    /// Removes the credentials from a URL and returns them, if it has any.
    pub fn take(url: &mut Url) -> Option<Self> {
        let is_there = !url.username().is_empty() || url.password().is_some();
        let user = is_there.then(|| Self {
            name: percent_decode_str(url.username()).collect(),
            password: percent_decode_str(url.password().unwrap_or_default()).collect(),
        })?;
        // Fails only for a URL without a host, which has no user.
        url.set_username("").and_then(|()| url.set_password(None)).ok()?;
        Some(user)
    }

    /// The value of `Authorization`; `None` if these credentials cannot be sent.
    pub(crate) fn header(&self) -> Option<super::HeaderValue> {
        AuthSpec { user: Some(self.clone()), ..AuthSpec::default() }.header().ok()?.parse().ok()
    }
}

impl fmt::Debug for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("User(..)")
    }
}

/// Credentials that cannot be used. Never reveals the contents of a file.
#[derive(Debug, thiserror::Error)]
pub enum AuthError {
    /// None or several kinds of credentials are given.
    #[error("`auth` needs exactly one of `basic` and `bearer_file`")]
    Choice,
    /// The user name cannot be sent.
    #[error("a username must not be empty or contain colons or control characters")]
    Username,
    /// The file cannot be read.
    #[error("cannot read the credentials in {path}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The file is empty.
    #[error("{path} is empty; it must contain the password or token")]
    Empty {
        /// The file.
        path: PathBuf,
    },
    /// The file is too large to be a secret.
    #[error("{path} is larger than 8 KiB; it must only contain the password or token")]
    Large {
        /// The file.
        path: PathBuf,
    },
    /// The secret cannot be sent.
    #[error(
        "{path} contains invalid characters: a password must be a single line, a token must not \
         contain spaces"
    )]
    Unusable {
        /// The file.
        path: PathBuf,
    },
}

/// Credentials that follow their file, or come from a token server.
#[derive(Debug)]
pub(crate) struct CredentialSource(Box<Source>);

#[derive(Debug)]
enum Source {
    File(Watched<Credentials>),
    Server(Box<Tokens>),
}

impl CredentialSource {
    /// The source that a check names, if any.
    pub(crate) fn of(
        auth: Option<&AuthSpec>,
        oauth2: Option<&oauth2::Spec>,
    ) -> Result<Option<Self>, PrepareError> {
        match (auth, oauth2) {
            (None, None) => Ok(None),
            (Some(auth), None) => Ok(Some(Self::new(auth)?)),
            (None, Some(spec)) => {
                Ok(Some(Self(Box::new(Source::Server(Box::new(Tokens::new(spec)?))))))
            }
            (Some(_), Some(_)) => {
                Err(PrepareError::Conflict("`auth` and `oauth2` cannot be combined"))
            }
        }
    }

    /// Reads the file.
    pub(crate) fn new(auth: &AuthSpec) -> Result<Self, AuthError> {
        let password = auth.basic.as_ref().map(|basic| &basic.password_file);
        let paths = password.into_iter().chain(&auth.bearer_file).cloned().collect();
        // The latest header, and the one before it.
        let (auth, known) = (auth.clone(), Mutex::new(<[Box<str>; 2]>::default()));
        let load = move || {
            let Credentials { header, .. } = Credentials::read(&auth)?;
            let [latest, previous] = &mut *known.lock();
            if header != *latest {
                *previous = std::mem::replace(latest, header.clone());
            }
            Ok::<_, AuthError>(Credentials { header, previous: previous.clone() })
        };
        Ok(Self(Box::new(Source::File(Watched::new(paths, load)?))))
    }

    /// The token server, which a probe must turn to before it sends [`Self::current`].
    pub(crate) fn tokens(&self) -> Option<&Tokens> {
        match &*self.0 {
            Source::File(_) => None,
            Source::Server(tokens) => Some(tokens),
        }
    }

    /// The credentials to send now.
    pub(crate) fn current(&self) -> Arc<Credentials> {
        match &*self.0 {
            Source::File(file) => file.get(),
            Source::Server(tokens) => tokens.current(),
        }
    }

    /// Adds what must not be shown.
    pub(crate) fn add_secrets(&self, secrets: &mut Secrets) {
        match &*self.0 {
            Source::File(file) => file.get().add_secrets(secrets),
            Source::Server(tokens) => tokens.add_secrets(secrets),
        }
    }
}

impl PartialEq for CredentialSource {
    fn eq(&self, other: &Self) -> bool {
        match (self.tokens(), other.tokens()) {
            (None, None) => self.current().header == other.current().header,
            (own, others) => own == others,
        }
    }
}

/// An `Authorization` header.
#[derive(Default)]
pub(crate) struct Credentials {
    header: Box<str>,
    /// The one before it, which a probe in flight may have sent; else empty.
    previous: Box<str>,
}

impl Credentials {
    /// Reads the file.
    fn read(auth: &AuthSpec) -> Result<Self, AuthError> {
        match (&auth.basic, &auth.bearer_file, &auth.user) {
            (Some(basic), None, None) => Self::basic(basic),
            (None, None, Some(user)) => Ok(Self::pair(&user.name, &user.password)),
            (None, Some(path), None) => {
                let token = read_secret(path)?;
                if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
                    return Err(AuthError::Unusable { path: path.clone() });
                }
                Ok(Self { header: format!("Bearer {token}").into(), previous: Box::default() })
            }
            _ => Err(AuthError::Choice),
        }
    }

    fn basic(basic: &Basic) -> Result<Self, AuthError> {
        let name = &basic.username;
        if name.is_empty() || name.contains(|c: char| c == ':' || c.is_control()) {
            return Err(AuthError::Username);
        }
        let password = read_secret(&basic.password_file)?;
        if password.contains(char::is_control) {
            return Err(AuthError::Unusable { path: basic.password_file.clone() });
        }
        Ok(Self::pair(name.as_bytes(), password.as_bytes()))
    }

    fn pair(name: &[u8], password: &[u8]) -> Self {
        let encoded = BASE64_STANDARD.encode([name, b":", password].concat());
        Self { header: format!("Basic {encoded}").into(), previous: Box::default() }
    }

    /// The credentials that follow these: a bearer token.
    pub(crate) fn replaced_by(&self, token: &str) -> Self {
        Self { header: format!("Bearer {token}").into(), previous: self.header.clone() }
    }

    pub(crate) fn add_secrets(&self, secrets: &mut Secrets) {
        secrets.add_header("authorization", &self.header);
        secrets.add_header("authorization", &self.previous);
    }

    /// The header's value.
    pub(crate) fn header(&self) -> &str {
        &self.header
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials(..)")
    }
}

/// The contents of a file, without the line breaks at its end.
pub fn read_secret(path: &Path) -> Result<String, AuthError> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MAX_FILE + 1).read_to_end(&mut bytes));
    read.map_err(|source| AuthError::Read { path: path.to_owned(), source })?;
    if bytes.len() as u64 > MAX_FILE {
        return Err(AuthError::Large { path: path.to_owned() });
    }
    let text =
        String::from_utf8(bytes).map_err(|_| AuthError::Unusable { path: path.to_owned() })?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(AuthError::Empty { path: path.to_owned() }),
        secret => Ok(secret.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(content: impl AsRef<[u8]>) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), content).unwrap();
        file
    }

    fn bearer(content: impl AsRef<[u8]>) -> Result<String, String> {
        let file = file(content);
        let path = file.path().display().to_string();
        let auth = AuthSpec { bearer_file: Some(file.path().into()), ..AuthSpec::default() };
        let read = Credentials::read(&auth).map(|credentials| credentials.header().to_owned());
        read.map_err(|error| error.to_string().replace(&path, "FILE"))
    }

    fn basic(username: &str, content: impl AsRef<[u8]>) -> Result<Credentials, AuthError> {
        let file = file(content);
        let basic = Basic { username: username.to_owned(), password_file: file.path().into() };
        Credentials::read(&AuthSpec { basic: Some(basic), ..AuthSpec::default() })
    }

    #[test]
    fn credentials_are_what_files_hold() {
        assert_eq!(bearer("abc.def\r\n\n"), Ok("Bearer abc.def".to_owned()));
        let header = |name, password: &str| basic(name, password).unwrap().header;
        assert_eq!(&*header("Aladdin", "open sesame\n"), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
        assert_eq!(&*header("test", "123\u{a3}"), "Basic dGVzdDoxMjPCow==");
        assert_eq!(&*header("ab", "cde"), "Basic YWI6Y2Rl");
        assert_eq!(&*header("ab", "cd"), "Basic YWI6Y2Q=");
    }

    #[test]
    fn files_without_a_secret_are_refused() {
        let error = |content: &[u8]| bearer(content).unwrap_err();
        assert!(error(b"\r\n").starts_with("FILE is empty"));
        assert!(error(b"a b").starts_with("FILE contains invalid characters"));
        assert!(error(b"a\r\nX-Key: b").starts_with("FILE contains invalid characters"));
        assert!(error(&[0xff]).starts_with("FILE contains invalid characters"));
        assert!(error(&[b'a'; 9000]).starts_with("FILE is larger than 8 KiB"));
        assert!(matches!(basic("a", "b\nc"), Err(AuthError::Unusable { .. })));
        for name in ["", "a:b", "a\n"] {
            assert!(matches!(basic(name, "secret"), Err(AuthError::Username)), "{name:?}");
        }
        assert!(matches!(Credentials::read(&AuthSpec::default()), Err(AuthError::Choice)));
        let missing =
            AuthSpec { bearer_file: Some("/does/not/exist".into()), ..AuthSpec::default() };
        let error = Credentials::read(&missing).unwrap_err().to_string();
        assert_eq!(error, "cannot read the credentials in /does/not/exist");
    }

    #[tokio::test(start_paused = true)]
    async fn a_rotated_password_is_used_and_the_old_one_stays_hidden() {
        let file = file("hunter2hunter2");
        let basic = Basic { username: "ops".to_owned(), password_file: file.path().into() };
        let source =
            CredentialSource::new(&AuthSpec { basic: Some(basic), ..AuthSpec::default() }).unwrap();
        let old = source.current();
        for content in ["", "sesame\n", "sesame\r\n"] {
            std::fs::write(file.path(), content).unwrap();
            tokio::time::advance(std::time::Duration::from_secs(1)).await;
            let expected = if content.is_empty() { old.header() } else { "Basic b3BzOnNlc2FtZQ==" };
            assert_eq!(source.current().header(), expected);
        }
        let mut secrets = Secrets::default();
        source.add_secrets(&mut secrets);
        let text = secrets.hide(&format!("ops; hunter2h...; sesame; {}", old.header()));
        assert_eq!(text.replace("(credentials, not shown)", "*"), "ops; *...; *; Basic *");
        assert_eq!(format!("{old:?}"), "Credentials(..)");
    }
}
