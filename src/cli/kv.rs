//! `rollcall kv`: reads and writes the key-value store.

use std::io::{Read as _, Write};

use anyhow::{Context as _, bail};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use clap::builder::NonEmptyStringValueParser;
use http::StatusCode;
use serde::{Deserialize, Serialize};

use rollcall_runtime::printable;

use super::{
    Exit,
    client::{Answer, Call, Client, escape, path_with},
    print_json, usage,
};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Print the value of a key.
    Get(Get),
    /// Write a value.
    Put(Put),
    /// List keys.
    Ls(Ls),
    /// Delete a key, or all keys with a prefix.
    Rm(Rm),
}

#[derive(Debug, clap::Args)]
pub(super) struct Get {
    #[command(flatten)]
    client: Client,
    #[arg(value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    key: String,
    /// Print exactly the value's bytes, without a trailing newline. On a terminal, control
    /// characters are escaped.
    #[arg(long, group = "form")]
    raw: bool,
    /// Print JSON in the format of Consul's API, with the value in base64.
    #[arg(long, group = "form")]
    json: bool,
    /// Print the key with all its metadata.
    #[arg(long, group = "form")]
    detailed: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct Put {
    #[command(flatten)]
    client: Client,
    #[arg(value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    key: String,
    /// The value, `@FILE` to read it from a file, or `-` to read it from standard input; empty if
    /// omitted.
    #[arg(value_name = "VALUE", allow_hyphen_values = true)]
    value: Option<String>,
    /// A number stored with the value; its meaning is up to you.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    flags: u64,
    /// Write only if the key's `ModifyIndex` is still this one; 0 writes only if the key does not
    /// exist.
    #[arg(long, value_name = "INDEX")]
    cas: Option<u64>,
}

#[derive(Debug, clap::Args)]
pub(super) struct Ls {
    #[command(flatten)]
    client: Client,
    /// List only keys with this prefix.
    #[arg(value_name = "PREFIX", default_value = "")]
    prefix: String,
    /// List only one level: cut keys after the first separator that follows the prefix.
    #[arg(long, value_name = "TEXT")]
    separator: Option<String>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct Rm {
    #[command(flatten)]
    client: Client,
    #[arg(value_name = "KEY")]
    key: String,
    /// Delete all keys that start with KEY; an empty KEY deletes all keys.
    #[arg(long)]
    recurse: bool,
    /// Delete only if the key's `ModifyIndex` is still this one.
    #[arg(long, value_name = "INDEX", conflicts_with = "recurse")]
    cas: Option<u64>,
}

/// A key with its value, in the format of Consul's API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Pair {
    pub(super) lock_index: u64,
    pub(super) key: String,
    pub(super) flags: u64,
    /// In base64; null for an empty value.
    pub(super) value: Option<String>,
    /// The session that holds the key as a lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) session: Option<String>,
    pub(super) create_index: u64,
    pub(super) modify_index: u64,
}

impl Command {
    /// Whether the output is a value and nothing else.
    pub(super) const fn prints_data(&self) -> bool {
        matches!(self, Self::Get(Get { json: false, detailed: false, .. }))
    }
}

/// Runs the subcommand.
pub(super) async fn run(command: Command, out: &mut impl Write) -> anyhow::Result<Exit> {
    match command {
        Command::Get(get) => get.run(out).await,
        Command::Put(put) => put.run(out).await,
        Command::Ls(ls) => ls.run(out).await,
        Command::Rm(rm) => rm.run(out).await,
    }
}

/// The API path of a key, with those query parameters that have a value.
pub(super) fn path<const N: usize>(key: &str, parameters: [(&str, Option<String>); N]) -> String {
    path_with(&format!("/v1/kv/{}", escape(key)), parameters).trim_end_matches('?').to_owned()
}

/// The key in the response to a GET; `None` if it does not exist.
pub(super) fn pair(answer: Answer) -> anyhow::Result<Option<Pair>> {
    if answer.status == StatusCode::NOT_FOUND && answer.body.is_empty() {
        return Ok(None);
    }
    Ok(answer.json::<Vec<Pair>>()?.into_iter().next())
}

impl Pair {
    fn value(&self) -> anyhow::Result<Vec<u8>> {
        let value = self.value.as_deref().unwrap_or_default();
        BASE64_STANDARD.decode(value).context("the value in the response is not base64")
    }

    fn detailed(&self) -> anyhow::Result<String> {
        let rows = [
            ("Key", printable::line(&self.key).into_owned()),
            ("Value", indented(&String::from_utf8_lossy(&self.value()?))),
            ("Flags", self.flags.to_string()),
            ("Session", self.session.clone().unwrap_or_else(|| "-".to_owned())),
            ("LockIndex", self.lock_index.to_string()),
            ("CreateIndex", self.create_index.to_string()),
            ("ModifyIndex", self.modify_index.to_string()),
        ];
        let lines: Vec<_> = rows.iter().map(|(name, value)| format!("{name:<13}{value}")).collect();
        Ok(lines.join("\n") + "\n")
    }
}

/// A value whose further lines cannot be taken for other fields.
fn indented(value: &str) -> String {
    let line = |(at, line): (usize, &str)| {
        let indent = if at == 0 || line.is_empty() { 0 } else { 13 };
        format!("{:indent$}{}", "", printable::line(line))
    };
    value.split('\n').enumerate().map(line).collect::<Vec<_>>().join("\n")
}

impl Get {
    async fn run(self, out: &mut impl Write) -> anyhow::Result<Exit> {
        let (client, key) = (&self.client, &self.key);
        let cannot = || format!("cannot read {key:?}");
        let answer = client.call(&Call::get(&path(key, []))).await?;
        let found = pair(answer).with_context(cannot)?;
        let found = found.with_context(|| format!("{client} has no key {key:?}"))?;
        if self.json {
            print_json(out, &found)?;
        } else if self.detailed {
            write!(out, "{}", found.detailed().with_context(cannot)?)?;
        } else {
            out.write_all(&found.value().with_context(cannot)?)?;
            if !self.raw {
                writeln!(out)?;
            }
        }
        Ok(Exit::Ok)
    }
}

impl Put {
    async fn run(self, out: &mut impl Write) -> anyhow::Result<Exit> {
        let key = &self.key;

        let cas = self.cas.map(|index| index.to_string());
        let path = path(key, [("flags", Some(self.flags.to_string())), ("cas", cas)]);
        let value = match value(self.value.as_deref()) {
            Ok(value) => value,
            Err(error) => return Ok(usage(&error)),
        };
        let call = Call::put(&path, value);
        let answer = self.client.call(&call).await?;
        if !answer.json::<bool>().with_context(|| format!("cannot write {key:?}"))? {
            bail!("{key:?} was not written: {}", changed(self.cas));
        }
        writeln!(out, "{key} is written")?;
        Ok(Exit::Ok)
    }
}

impl Ls {
    async fn run(self, out: &mut impl Write) -> anyhow::Result<Exit> {
        let path =
            path(&self.prefix, [("keys", Some(String::new())), ("separator", self.separator)]);
        let answer = self.client.call(&Call::get(&path)).await?;
        let keys = if answer.status == StatusCode::NOT_FOUND && answer.body.is_empty() {
            Vec::new()
        } else {
            answer.json::<Vec<String>>().context("cannot list the keys")?
        };
        if self.json {
            print_json(out, &keys)?;
        } else {
            for key in keys {
                writeln!(out, "{}", printable::line(&key))?;
            }
        }
        Ok(Exit::Ok)
    }
}

impl Rm {
    async fn run(self, out: &mut impl Write) -> anyhow::Result<Exit> {
        let key = &self.key;
        if key.is_empty() && !self.recurse {
            eprintln!("rollcall: the key is empty; use --recurse to delete all keys");
            return Ok(Exit::Usage);
        }
        let cas = self.cas.map(|index| index.to_string());
        let path = path(key, [("recurse", self.recurse.then(String::new)), ("cas", cas)]);
        let answer = self.client.call(&Call::delete(&path)).await?;
        if !answer.json::<bool>().with_context(|| format!("cannot delete {key:?}"))? {
            bail!("{key:?} was not deleted: {}", changed(self.cas));
        }
        let all = if self.recurse { "everything starting with " } else { "" };
        writeln!(out, "{all}{key} is deleted")?;
        Ok(Exit::Ok)
    }
}

/// Why a conditional write was refused.
fn changed(cas: Option<u64>) -> String {
    match cas {
        Some(0) => "the key already exists".to_owned(),
        Some(index) => format!("its ModifyIndex is no longer {index}; read it again"),
        None => "the daemon rejected it".to_owned(),
    }
}

/// Reads the value that an argument refers to.
fn value(argument: Option<&str>) -> anyhow::Result<Bytes> {
    let Some(text) = argument else { return Ok(Bytes::new()) };
    if text == "-" {
        let mut value = Vec::new();
        std::io::stdin().read_to_end(&mut value).context("cannot read standard input")?;
        return Ok(value.into());
    }
    match text.strip_prefix('@') {
        Some(file) => {
            Ok(std::fs::read(file).with_context(|| format!("cannot read {file}"))?.into())
        }
        None => Ok(text.to_owned().into()),
    }
}

#[cfg(test)]
mod tests;
