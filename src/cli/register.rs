//! `rollcall register`, `deregister` and `undo`: adds, removes and restores instances.

use std::{collections::BTreeMap, io::Write, path::PathBuf};

use anyhow::{Context as _, bail};
use http::StatusCode;
use serde_json::{Map, Value, json};
use tokio::signal::unix::{SignalKind, signal};

use rollcall_model::duration::Period;

use crate::daemon::config::Requests;

use super::{
    Exit,
    client::{self, Call, Client, Lost, escape},
    show, usage,
};

const REGISTER: &str = "/v1/rollcall/register";
const REGISTER_CHECK: &str = "/v1/agent/check/register";
const UNDO: &str = "/v1/rollcall/undo";

/// The metadata key that names an instance's owner.
const OWNER: &str = "owner";

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("what").required(true).args(["file", "name"]))]
#[command(group = clap::ArgGroup::new("check").conflicts_with("file").args([
    "check_http", "check_tcp", "check_grpc", "check_ttl",
]))]
pub(super) struct Args {
    #[command(flatten)]
    client: Client,
    /// A file with Consul service definitions in JSON or HCL, a directory of such files, or `-` for
    /// standard input. A file contains a single service, or any number of services and checks under
    /// `service`, `services`, `check` and `checks`.
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// The name of the service, to register it without a file.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// The id of the instance [default: the name].
    #[arg(long, value_name = "ID", conflicts_with = "file")]
    id: Option<String>,
    /// The address of the instance [default: the node's address].
    #[arg(long, value_name = "HOST", conflicts_with = "file")]
    address: Option<String>,
    /// The port of the instance.
    #[arg(long, value_name = "PORT", conflicts_with = "file")]
    port: Option<u16>,
    /// A tag; can be repeated.
    #[arg(long, value_name = "TAG", conflicts_with = "file")]
    tag: Vec<String>,
    /// Metadata as `key=value`; can be repeated.
    #[arg(long, value_name = "KEY=VALUE", conflicts_with = "file", value_parser = pair)]
    meta: Vec<(String, String)>,
    /// Check with an HTTP GET request to this URL.
    #[arg(long, value_name = "URL")]
    check_http: Option<String>,
    /// Check by opening a TCP connection to this address.
    #[arg(long, value_name = "HOST:PORT")]
    check_tcp: Option<String>,
    /// Check with the gRPC health protocol at this address, optionally for one service only.
    #[arg(long, value_name = "HOST:PORT[/SERVICE]")]
    check_grpc: Option<String>,
    /// Expect the instance to report its own status at least this often.
    #[arg(long, value_name = "DURATION", conflicts_with_all = ["interval", "timeout"])]
    check_ttl: Option<Period>,
    /// Time between two probes [default: 10s].
    #[arg(long, value_name = "DURATION", requires = "check")]
    interval: Option<Period>,
    /// Time limit for a probe [default: the daemon's].
    #[arg(long, value_name = "DURATION", requires = "check")]
    timeout: Option<Period>,
    /// The owner of the instance. Fails if the id belongs to another owner at another address or
    /// port.
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(super) struct Deregistration {
    #[command(flatten)]
    client: Client,
    /// The ids of instances.
    #[arg(value_name = "ID", required_unless_present = "service", conflicts_with = "service")]
    ids: Vec<String>,
    // An instance's id is its service's name by default. If a bare name stood for the service, a script that
    // deregisters such an instance twice would remove all the others.
    /// All instances of this service that are registered with the daemon.
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Put the instances into maintenance first, and wait this long for them to finish their
    /// requests.
    #[arg(long, value_name = "TIME")]
    drain: Option<Period>,
}

#[derive(Debug, clap::Args)]
pub(super) struct Undo {
    #[command(flatten)]
    client: Client,
    /// The id of an instance, or else the name of a service.
    #[arg(value_name = "ID|SERVICE")]
    id: String,
}

/// Registers one instance after the other; a rejected one does not stop the others.
pub(super) async fn run(args: Args, out: &mut impl Write) -> anyhow::Result<Exit> {
    let Requests { services, checks } = match args.requests() {
        Ok(Some(requests)) => requests,
        Ok(None) => return Ok(Exit::Usage),
        Err(error) => return Ok(usage(&error)),
    };
    let mut exit = Exit::Ok;
    let mut report = |what: &str, id: &str, result: anyhow::Result<()>| match result {
        Ok(()) => writeln!(out, "{what}{id} is registered"),
        Err(error) => {
            eprintln!("rollcall: cannot register {what}{id:?}: {error:#}");
            exit = Exit::Failure;
            Ok(())
        }
    };
    for definition in services {
        report("", id_of(&definition), register(&args.client, &definition).await)?;
    }
    for definition in checks {
        let answer = args.client.call(&Call::put(REGISTER_CHECK, definition.to_string())).await;
        report("the check ", id_of(&definition), answer.and_then(|it| it.success().map(drop)))?;
    }
    Ok(exit)
}

/// Deregisters one instance after the other, like [`run`], optionally after draining all of them.
/// On SIGTERM or SIGINT it stops waiting and deregisters them right away.
pub(super) async fn deregister(args: Deregistration, out: &mut impl Write) -> anyhow::Result<Exit> {
    let Deregistration { client, mut ids, service, drain } = args;
    let may_name_a_service = service.is_none();
    if let Some(service) = service {
        ids = instances_of(&client, &service).await?;
    }
    let all = ids.len();
    if let Some(time) = drain {
        let path = |id: &str| {
            let query = "enable=true&reason=draining%2C+to+be+deregistered";
            format!("/v1/agent/service/maintenance/{}?{query}", escape(id))
        };
        // From here on a signal must not end the process: the instances would be left in
        // maintenance.
        let (mut terminate, mut interrupt) =
            (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
        ids = each(&client, &ids, path, ("drain", "is draining"), out).await?;
        if !ids.is_empty() {
            out.flush()?;
            tokio::select! {
                () = tokio::time::sleep(time.into()) => {}
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
        }
    }
    let path = |id: &str| format!("/v1/agent/service/deregister/{}", escape(id));
    let done = each(&client, &ids, path, ("deregister", "is deregistered"), out).await?;
    if done.len() == all {
        return Ok(Exit::Ok);
    }
    if may_name_a_service {
        eprintln!("rollcall: to deregister all instances of a service, name it with --service");
    }
    Ok(Exit::Failure)
}

/// The ids of a service's instances at the daemon. It is an error if there is none.
async fn instances_of(client: &Client, service: &str) -> anyhow::Result<Vec<String>> {
    let mut all: BTreeMap<String, Value> = client.json("/v1/agent/services").await?;
    all.retain(|_, instance| instance["Service"] == service);
    if all.is_empty() {
        bail!("no instance of {service:?} is registered with {client}");
    }
    Ok(all.into_keys().collect())
}

/// Sends a PUT request for each id and prints the result. Returns the ids that succeeded.
async fn each(
    client: &Client,
    ids: &[String],
    path: impl Fn(&str) -> String,
    (what, done): (&str, &str),
    out: &mut impl Write,
) -> anyhow::Result<Vec<String>> {
    let mut taken = Vec::new();
    for id in ids {
        match put(client, &path(id)).await {
            Ok(()) => {
                writeln!(out, "{id} {done}")?;
                taken.push(id.clone());
            }
            Err(error) => eprintln!("rollcall: cannot {what} {id:?}: {error:#}"),
        }
    }
    Ok(taken)
}

/// Restores an instance that the daemon deregistered automatically.
pub(super) async fn undo(args: Undo, out: &mut impl Write) -> anyhow::Result<Exit> {
    let id = &args.id;
    put(&args.client, &format!("{}/{}", UNDO, escape(id)))
        .await
        .with_context(|| format!("cannot restore {id:?}"))?;
    writeln!(out, "{id} is registered again")?;
    Ok(Exit::Ok)
}

/// Sends a PUT request without a body and ignores the body of the response.
pub(super) async fn put(client: &Client, path: &str) -> anyhow::Result<()> {
    client.call(&Call::put(path, "")).await?.success().map(drop)
}

/// Registers an instance. If the connection is lost, retries once with the same idempotency key, so
/// that the daemon recognises the request.
async fn register(client: &Client, definition: &Value) -> anyhow::Result<()> {
    let key = uuid::Uuid::new_v4().to_string();
    let call = Call::put(REGISTER, definition.to_string())
        .header("content-type", "application/json")
        .header("idempotency-key", &key);
    let answer = match client.call(&call).await {
        Err(error) if error.is::<Lost>() => client.call(&call).await,
        answer => answer,
    }?;
    match answer.status {
        StatusCode::CONFLICT => bail!("{}; see --owner", answer.text()),
        _ => answer.success().map(drop),
    }
}

impl Args {
    /// What to register; `None` if a file has errors. Shows the problems of files.
    fn requests(&self) -> anyhow::Result<Option<Requests>> {
        let mut requests = match (&self.file, &self.name) {
            (Some(path), _) => {
                let (requests, problems) = Requests::read(path);
                show(&problems)?;
                let Some(requests) = requests else { return Ok(None) };
                requests
            }
            (None, Some(name)) => {
                Requests { services: vec![self.definition(name)], checks: vec![] }
            }
            (None, None) => bail!("either FILE or --name is required"),
        };
        if let Some(owner) = &self.owner {
            for definition in &mut requests.services {
                set_owner(definition, owner)?;
            }
        }
        Ok(Some(requests))
    }

    fn definition(&self, name: &str) -> Value {
        let mut definition = Map::new();
        let mut set = |key: &str, value: Option<Value>| {
            value.map(|value| definition.insert(key.to_owned(), value));
        };
        set("Name", Some(json!(name)));
        set("ID", self.id.as_ref().map(|id| json!(id)));
        set("Address", self.address.as_ref().map(|address| json!(address)));
        set("Port", self.port.map(|port| json!(port)));
        set("Tags", (!self.tag.is_empty()).then(|| json!(self.tag)));
        let meta: Map<_, _> =
            self.meta.iter().map(|(key, value)| (key.clone(), json!(value))).collect();
        set("Meta", (!meta.is_empty()).then_some(Value::Object(meta)));
        set("Check", self.check());
        Value::Object(definition)
    }

    fn check(&self) -> Option<Value> {
        if let Some(ttl) = self.check_ttl {
            return Some(json!({ "TTL": client::duration(ttl.get()) }));
        }
        let kinds =
            [("HTTP", &self.check_http), ("TCP", &self.check_tcp), ("GRPC", &self.check_grpc)];
        let (kind, target) =
            kinds.iter().find_map(|(kind, target)| Some((*kind, target.as_ref()?)))?;
        let interval = self.interval.unwrap_or(Period::from_secs(10));
        let mut check = json!({ kind: target, "Interval": client::duration(interval.get()) });
        if let Some(timeout) = self.timeout {
            check["Timeout"] = json!(client::duration(timeout.get()));
        }
        Some(check)
    }
}

/// Looks up a field of an object, ignoring the case of its name.
fn field<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    let (_, value) =
        value.as_object()?.iter().find(|(key, value)| is(key, name) && !value.is_null())?;
    Some(value)
}

fn is(key: &str, name: &str) -> bool {
    key.eq_ignore_ascii_case(name)
}

fn id_of(definition: &Value) -> &str {
    let text = |name| field(definition, name).and_then(Value::as_str).filter(|id| !id.is_empty());
    text("id").or_else(|| text("name")).unwrap_or_default()
}

fn set_owner(definition: &mut Value, owner: &str) -> anyhow::Result<()> {
    let fields = definition.as_object_mut().context("a service is not an object")?;
    let key = fields.keys().find(|key| is(key, "meta")).cloned().unwrap_or_else(|| "Meta".into());
    let meta = fields.entry(key).or_insert(Value::Null);
    if meta.is_null() {
        *meta = json!({});
    }
    let meta = meta.as_object_mut().context("`meta` must be an object")?;
    meta.insert(OWNER.to_owned(), json!(owner));
    Ok(())
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        Some(_) | None => Err("expected key=value"),
    }
}

#[cfg(test)]
mod tests;
