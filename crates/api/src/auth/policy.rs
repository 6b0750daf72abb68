//! Validates the section `auth`, reads its token files, and resolves its roles.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
};

use arcstr::ArcStr;

use super::{Config, Digest, Level, Token, role::Role};

/// The built-in roles, with their permission on everything.
const BUILT_IN: [(&str, Level); 3] =
    [("admin", Level::Write), ("reader", Level::Read), ("none", Level::Deny)];

/// Maximum length of the name of an identity, in bytes: that of a host name, rounded up.
const MAX_NAME: usize = 256;

/// The validated section `auth`. It contains no token, only hashes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Policy {
    pub(super) tokens: BTreeMap<Digest, Holder>,
    pub(super) certificates: BTreeMap<ArcStr, Holder>,
    pub(super) anonymous: Arc<Role>,
    pub(super) dns: Arc<Role>,
}

/// Who has a token or a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Holder {
    pub(super) name: ArcStr,
    pub(super) role: Arc<Role>,
}

/// Something wrong in the section.
#[derive(Debug)]
pub struct Flaw {
    /// The keys that lead to it from the section. An item of a list is given by its `name`.
    pub path: Vec<String>,
    pub text: String,
}

/// Checks the name of an identity, which appears in the log.
pub fn validate_name(name: &str) -> Result<(), String> {
    if name.trim().is_empty() || name.len() > MAX_NAME || name.contains(char::is_control) {
        return Err(format!("a name must have 1 to {MAX_NAME} bytes and no control characters"));
    }
    Ok(())
}

impl Policy {
    /// Returns the policy, or everything that is wrong with it. Blocks while reading files.
    #[doc(hidden)]
    pub fn new(config: &Config) -> Result<Self, Vec<Flaw>> {
        let mut resolver = Resolver::new(config);
        let mut policy = Self {
            anonymous: resolver.role(&config.anonymous_role, &["anonymous_role"]),
            dns: resolver.role(&config.dns_role, &["dns_role"]),
            ..Self::default()
        };
        for token in &config.tokens {
            let holder = resolver.holder("tokens", &token.name, &token.role);
            let path = ["tokens", token.name.as_str()];
            match digest(token).map(|digest| policy.tokens.entry(digest)) {
                Ok(Entry::Vacant(place)) => drop(place.insert(holder)),
                Ok(Entry::Occupied(first)) => {
                    resolver.flaw(&path, format!("`{}` has the same token", first.get().name));
                }
                Err(text) => resolver.flaw(&path, text),
            }
        }
        for client in &config.certificates {
            let holder = resolver.holder("certificates", &client.name, &client.role);
            policy.certificates.insert(holder.name.clone(), holder);
        }
        if resolver.flaws.is_empty() { Ok(policy) } else { Err(resolver.flaws) }
    }
}

fn digest(token: &Token) -> Result<Digest, String> {
    match (&token.token_file, token.sha256) {
        (Some(path), None) => Digest::of_file(path),
        // An empty token counts as none, so this entry could never match.
        (None, Some(digest)) if digest == Digest::of(b"") => {
            Err("this is the hash of an empty token".to_owned())
        }
        (None, Some(digest)) => Ok(digest),
        (Some(_), Some(_)) | (None, None) => {
            Err("a token needs exactly one of `token_file` and `sha256`".to_owned())
        }
    }
}

/// Looks up roles by name, and collects what is wrong.
struct Resolver<'a> {
    roles: BTreeMap<&'a str, Arc<Role>>,
    /// The name of the role of each identity so far.
    holders: BTreeMap<&'a str, &'a str>,
    flaws: Vec<Flaw>,
}

impl<'a> Resolver<'a> {
    fn new(config: &'a Config) -> Self {
        let roles = BUILT_IN.map(|(name, level)| (name, Arc::new(Role::uniform(level))));
        let mut resolver =
            Self { roles: roles.into(), holders: BTreeMap::new(), flaws: Vec::new() };
        for (name, role) in &config.roles {
            if resolver.roles.insert(name, Arc::new(Role::new(role))).is_some() {
                let text = format!("the role `{name}` is built in; give this one another name");
                resolver.flaw(&["roles", name], text);
            }
        }
        resolver
    }

    fn flaw(&mut self, path: &[&str], text: String) {
        self.flaws.push(Flaw { path: path.iter().map(|&step| step.to_owned()).collect(), text });
    }

    fn role(&mut self, name: &str, path: &[&str]) -> Arc<Role> {
        self.roles.get(name).cloned().unwrap_or_else(|| {
            let known: Vec<_> = self.roles.keys().map(|name| format!("`{name}`")).collect();
            self.flaw(path, format!("there is no role `{name}`; there are {}", known.join(", ")));
            Arc::default()
        })
    }

    fn holder(&mut self, list: &str, name: &'a str, role: &'a str) -> Holder {
        if let Err(text) = validate_name(name) {
            self.flaw(&[list, name, "name"], text);
        }
        let first = *self.holders.entry(name).or_insert(role);
        if first != role {
            let text = format!("`{name}` has two roles, `{first}` and `{role}`; use two names");
            self.flaw(&[list, name], text);
        }
        Holder { name: name.into(), role: self.role(role, &[list, name, "role"]) }
    }
}
