//! Checks that are given as URLs on the command line. Each host is a service.

use rollcall_probe::ProbeType;

use super::{
    HashMap,
    check::{Common, target},
    diagnostic::{Problem, Source},
    read::Reader,
    service::{self, Roll},
    tree::{Entry, Node, Value},
};

/// How many redirects are followed. Many sites answer their bare address with one, and the command
/// line has no other way to ask for that.
const REDIRECTS: i64 = 10;

/// Reads the URLs as if each were a check in short form, in a service without instances.
pub(super) fn read(outer: &mut Reader<'_>, roll: &mut Roll, urls: &[String], common: Common<'_>) {
    let source = Source::new("command line", urls.join("\n"));
    let (dialect, may) = (outer.dialect, outer.may);
    let reader = &mut Reader { source: &source, dialect, may, problems: outer.problems };
    let mut services: Vec<(Node, Vec<Node>)> = Vec::new();
    let mut by_host = HashMap::default();
    let mut start = 0;
    for url in urls {
        let span = start..start + url.len();
        start = span.end + 1;
        let node = |value| Node { value, span: span.clone() };
        match target::parse_short(url) {
            Ok((spec, endpoint)) => {
                let host = endpoint.host.to_string();
                let index = *by_host.entry(host.clone()).or_insert_with(|| {
                    services.push((node(Value::String(host.into())), Vec::new()));
                    services.len() - 1
                });
                let mut url = node(Value::String(url.as_str().into()));
                if spec.probe_type() == ProbeType::Http {
                    let redirects = Entry::new("follow_redirects", node(Value::Int(REDIRECTS)));
                    url = node(Value::Map(vec![Entry::new("url", url), redirects]));
                }
                let check = node(Value::Map(vec![Entry::new(spec.probe_type().as_str(), url)]));
                services[index].1.push(check);
            }
            Err(error) => {
                let problem = if url.contains("://") {
                    Problem::error(error.to_string())
                } else {
                    Problem::error("expected a URL such as https://example.org or tcp://db:5432")
                        .help("a configuration file is given with `--config`")
                };
                reader.report(problem.at(reader.place(&span), "cannot be probed"));
            }
        }
    }
    for (name, checks) in services {
        let span = name.span.clone();
        let checks = Node { value: Value::Seq(checks), span: span.clone() };
        let value = Value::Map(vec![Entry::new("name", name), Entry::new("checks", checks)]);
        service::service(reader, roll, Node { value, span }, common);
    }
}
