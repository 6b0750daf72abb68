//! Generates `docs/reference/configuration.md` from the JSON Schema of the configuration.

use serde_json::Value;

use super::{
    schema::{properties, referred, schema},
    settings::{Applied, KEYS},
};

/// The introduction; a test loads the example that follows it.
const INTRODUCTION: &str = "\
# Configuration

<!-- Generated from the doc comments in src/ by `UPDATE_EXPECT=1 cargo test --test it`. -->

`rollcall run --config FILE` reads one YAML file; JSON works too. Every key has a default, so the
file can be empty. Command-line flags take precedence. `rollcall validate FILE` lists every problem
in a file, or shows what would run. `rollcall schema` prints the JSON Schema for editors.

- Unknown and duplicate keys are errors. Keys that start with `x-` are ignored at the top level and
  in services, instances and checks; use them to hold anchors.
- Durations are numbers with a unit: `250ms`, `5s`, `1m30s`, `1h`, `1d`.
- The syntax is YAML 1.2: only `true` and `false` are booleans. Numbers and booleans may be quoted.
- Anchors, aliases and merge keys (`<<`) work, within [limits](limits.md). A file is one document, in
  UTF-8. JSON may have `//` and `/* */` comments.
- In `listen` and `dial.resolver`, `localhost` stands for 127.0.0.1.
- A list or mapping without a value is empty: `tcp:` means `tcp: {}`.

## Short forms

A check that names its own host needs no instance:

```yaml
services:
  - name: site
    checks:
      - http: https://example.org/healthz
      - certificate: {}                            # names no host: applies to every instance
  - name: db
    checks:
      - { tcp: { expect: mysql }, address: db, port: 3306 }
```

In a service without `instances`, each host and port that its checks name becomes an instance with
the checks that go there. Its id is `<service>-<host>-<port>`, or `<host>-<port>` if the service is
named after the host. Checks without an `id` are numbered: `http`, `http-2`.

The ports of one host are not replicas. Clients see each as an instance, with the metadata key `rollcall_part`, but for the
[verdict](verdicts.md#when-a-service-is-down) they are one instance that fails if any of them does. List `instances` if they are
replicas.

| in a check | on the command line | means |
|---|---|---|
| `http: https://host/path` | `https://host/path` | `http: { url: … }` |
| `http: /path` | | `http: { path: /path }`, at the instance |
| `tcp: host:port` | `tcp://host:port` | `tcp: {}` with `address` and `port`; `tls://` adds TLS |
| `udp: host:port` | `udp://host:port` | the same for `udp` |
| `grpc: host:port/service` | `grpc://host:port/service` | the service is optional; `grpcs://` adds TLS |
| `h2ping: host:port` | `h2://host:port` | with TLS; `h2c://` is without |
| `certificate: host` | `certificate://host` | port 443, unless one is given |
| `dns: server/name?type=MX` | `dns://server/name?type=MX` | port 53 and type `A`, unless given |
| `etcd: host` | `etcd://host` | port 2379, unless one is given; `etcds://` adds TLS |
| `icmp: host` | `icmp://host` | `icmp: {}` with `address` |
| `websocket: host:port/path` | `ws://host:port/path` | `wss://` adds TLS |
| `websocket: /path` | | `websocket: { path: /path }`, at the instance |

A check also takes the URL of the second column as its value. An HTTP URL on the command line follows
up to 10 redirects; in a file, set `follow_redirects`.

### Two ways to hide an outage

Two forms often do not mean what their author thinks, so `rollcall validate` and the log warn of them.

**The hosts of a service without `instances` count as replicas.** If one check goes to the site and another to its API, the site can be dead
without a page. Write which you mean:

```yaml
services:
  - { name: site, checks: [http: 'https://shop.example.org/'] }   # users need both: a service for each
  - { name: api, checks: [http: 'https://api.example.org/healthz'] }
  - name: web                                                      # replicas: list them
    checks: [http: /healthz]
    instances: [{ address: 10.0.0.1, port: 80 }, { address: 10.0.0.2, port: 80 }]
```

**A whole URL beside `instances` is probed in place of each instance.** If it is that of a load balancer, a dead instance passes, and is
given to clients. To probe the instances, add a check without a host, as `web` has above. To watch only the URL, remove `instances`. If a URL
is to stand for an instance, put it into the `checks` of that instance.

## Environment variables

With `--expand-env`, variables are replaced in the values of this file and of service files, at the
start and at every reload. Without the flag they cause a warning, except in the `args` of a program.
So does a path that starts with `~`, which is never expanded.

| written | means |
|---|---|
| `${NAME}` | the variable; an error if it is not set |
| `${NAME:-default}` | the default if the variable is empty or not set |
| `$${` | a literal `${` |

A variable cannot add keys or items. Within `{ }` and `[ ]`, YAML needs quotes around it:
`{ port: '${PORT}' }`.

## Example

```yaml
";

/// An example that uses most features.
pub const EXAMPLE: &str = include_str!("example.yaml");

/// The section about Consul's files.
const CONSUL: &str = "
## Consul service definitions

`service_files` and `--config-dir` take files and directories. Of a directory, `*.json` and `*.hcl`
are read in the order of their names, without hidden files and subdirectories. A definition gives
the same instances and checks as if it were sent to the API, including weights, tagged addresses and
a sidecar proxy.

- A file has `service`, `services`, `check` and `checks`, or is a single service as the API takes it.
  A check outside a service belongs to the instance in its `service_id`, or else to the node.
- Keys can be in snake case or camel case, and empty strings count as absent. Unknown keys and the
  settings of Consul's agent cause a warning, unless they start with `x-`, `_`, `$`, `#` or `//`.
- JSON may have comments, and may be in an `.hcl` file. HCL is read as Consul reads it, with only
  literal values: no variables or functions.
- What Consul refuses, such as a check without an interval, is an error. A check that Consul accepts
  and rollcall cannot run causes a warning, and never passes: one with a malformed address, with an
  address that `egress` denies, or with a program that `checks.exec` does not allow.
- The defaults are Consul's: a timeout of 10s, up to 10 redirects, and a single result decides.
  Intervals below 1s are raised to 1s.
- A service without an address has the node's. An address that is neither an IP address nor a DNS
  name is only displayed, with a warning.
- On average, each run starts one interval after the end of the last, as in Consul, and thresholds
  count these runs. The first result of all takes effect immediately, whatever the thresholds.
- Three keys that Consul does not know work as for the checks above: `jitter`, with the same
  default, and `confirm_probes` and `tripwire`, which are off by default.

| check | behaviour |
|---|---|
| `http`, `tcp`, `grpc`, `h2ping` | probed |
| `udp` | probed; silence until the timeout is a success |
| `args` (`script_args`) | run if `checks.exec` allows it; the default timeout is 30s |
| `ttl` | a client must report a result at least that often |
| `alias_service`, `alias_node` | follows other checks |
| `script` (a shell command), `docker_container_id`, `os_service` | not supported: the service is \
loaded without the check, with a warning |

- The output of a check shows the last 4096 bytes that a program wrote or that an `http` response
  contained, or `output_max_size` if that is less. Only the first 64 KiB of a response are read.
- Before the first result, Consul's API shows the check's `status`, by default `critical`. The check
  itself is `unknown` until then.
- `deregister_critical_service_after` has no effect in these files, and causes a warning.
- Unusual settings cause the same warnings as in this file, but only if they are written out.
";

/// Generates the whole document.
pub fn markdown() -> String {
    let root = schema();
    let mut out = format!("{INTRODUCTION}{EXAMPLE}```\n\n## Top-level keys\n\n");
    out.push_str(&table(&root, &root));
    for name in sections(&root) {
        let section = &root["$defs"][&name];
        let description = section["description"].as_str().unwrap_or_default();
        out.extend(["\n## ", &name, "\n\n", description, "\n\n", &table(section, &root)]);
    }
    out.extend([reloads().as_str(), CONSUL]);
    out
}

/// The section that says which keys a reload applies.
fn reloads() -> String {
    let keys = |wanted| {
        let keys = KEYS.iter().filter(|(_, applied)| *applied == wanted);
        keys.map(|(key, _)| ["`", key, "`, "].concat()).collect::<String>()
    };
    format!(
        "\n## Reloads\n\n| keys | take effect |\n|---|---|\n\
         | {}`log.filter`, the contents of `auth`, the files that checks name | with a [reload](../operation.md#reload) |\n\
         | {}`log.format`, whether there is `auth` | at the next start |\n",
        keys(Applied::Reload),
        keys(Applied::Restart),
    )
}

/// The definitions that have keys, in the order in which they are first referred to.
fn sections(root: &Value) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    let mut next = 0;
    collect(root, root, &mut names);
    while let Some(name) = names.get(next).cloned() {
        collect(&root["$defs"][&name], root, &mut names);
        next += 1;
    }
    names
}

fn collect(schema: &Value, root: &Value, names: &mut Vec<String>) {
    for (_, property) in properties(schema) {
        if let Some(name) = target(property)
            && root["$defs"][name].get("properties").is_some()
            && !names.iter().any(|known| known == name)
        {
            names.push(name.to_owned());
        }
    }
}

/// The definition that a schema refers to: directly, for the items of a list or the values of a
/// mapping, or as one of several alternatives.
fn target(schema: &Value) -> Option<&str> {
    let inner = || {
        let inner = schema.get("items").or_else(|| schema.get("additionalProperties"))?;
        target(inner)
    };
    let options = || schema.get("anyOf")?.as_array()?.iter().find_map(target);
    referred(schema).or_else(inner).or_else(options)
}

fn table(schema: &Value, root: &Value) -> String {
    let mut out = String::from("| key | type | default | description |\n|---|---|---|---|\n");
    let required: Vec<&str> =
        schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    for (key, property) in properties(schema) {
        let description = property["description"].as_str().unwrap_or_default();
        let (meaning, output) = split_default(description);
        let default = match (output, property.get("default")) {
            _ if required.contains(&key.as_str()) => "required".to_owned(),
            (Some(output), _) => output,
            (None, Some(default)) => format!("`{}`", inline(default)),
            (None, None) if property["type"] == "array" => "`[]`".to_owned(),
            (None, None) => "see type".to_owned(),
        };
        let kind = kind(property, root);
        let meaning = meaning.replace('|', "\\|");
        out.extend(["| `", key, "` | ", &kind, " | ", &default, " | ", &meaning, " |\n"]);
    }
    out
}

/// Formats a default value as it would appear in YAML.
fn inline(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), ToOwned::to_owned)
}

/// Splits the sentence that states the default from a description.
fn split_default(text: &str) -> (String, Option<String>) {
    let text = text.replace(" Required.", "");
    let Some((before, after)) = text.split_once("Default: ") else { return (text, None) };
    let end = after.find(". ").map_or(after.len(), |at| at + 1);
    let (output, rest) = after.split_at(end);
    let meaning = format!("{}{rest}", before.trim_end());
    (meaning, Some(output.trim_end_matches('.').to_owned()))
}

fn kind(schema: &Value, root: &Value) -> String {
    if let Some(name) = referred(schema) {
        let target = &root["$defs"][name];
        if target.get("properties").is_some() {
            return format!("[{name}](#{})", name.to_lowercase());
        }
        return match name {
            "Duration" => "duration".to_owned(),
            _ => kind(target, root),
        };
    }
    for key in ["oneOf", "anyOf"] {
        if let Some(options) = schema[key].as_array() {
            let kinds: Vec<_> = options.iter().map(|option| kind(option, root)).collect();
            return kinds.join(" or ");
        }
    }
    if let Some(value) = schema.get("const") {
        return format!("`{}`", inline(value));
    }
    if let Some(values) = schema["enum"].as_array() {
        let values: Vec<_> = values.iter().map(|value| format!("`{}`", inline(value))).collect();
        return values.join(" or ");
    }
    match &schema["type"] {
        Value::String(name) => simple(name, schema, root),
        Value::Array(names) => {
            let names: Vec<_> =
                names.iter().filter_map(Value::as_str).map(|n| simple(n, schema, root)).collect();
            names.join(" or ")
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => "any".to_owned(),
    }
}

fn simple(name: &str, schema: &Value, root: &Value) -> String {
    match name {
        "array" => format!("list of {}", kind(&schema["items"], root)),
        "object" => format!("mapping to {}", kind(&schema["additionalProperties"], root)),
        "integer" => match (schema["minimum"].as_i64(), schema["maximum"].as_i64()) {
            (Some(low), Some(high)) => format!("{low} to {high}"),
            (Some(low), None) => format!("integer from {low}"),
            (None, _) => "integer".to_owned(),
        },
        "string" => "string".to_owned(),
        other => other.to_owned(),
    }
}
