//! Reports what the sections find wrong with themselves, and checks the rules that involve several.

use rollcall_model::{
    self as model,
    section::{Flaw, flaws},
};
use rollcall_outbound::datacenters::validate_name;

use super::{
    ConfigFile, Overrides, destination, diagnostic::Problem, exposure, read::Reader,
    setting::Setting, tree::Node,
};

/// Checks constraints that involve several keys.
pub(super) fn file(reader: &mut Reader<'_>, root: &Node, file: &ConfigFile, overrides: &Overrides) {
    listeners(reader, root, file, overrides);
    exposure::heartbeats(reader, root, file, overrides);
    exposure::web(reader, root, file, overrides);
    exposure::limits(reader, root, file);
    let setting = |section, key, flag| Setting { root, path: [section, key], flag };
    if let Some(name) = overrides.node_name.as_ref().or(file.node_name.as_ref())
        && let Err(error) = name.parse::<model::InstanceId>()
    {
        let problem = Problem::error(format!("invalid node name: {error}"));
        setting("node_name", "", overrides.node_name.is_some()).blame(
            reader,
            problem,
            &format!("set to {name:?}"),
        );
    }
    let filter = overrides.log_filter.as_ref().unwrap_or(&file.log.filter);
    if let Err(error) = rollcall_runtime::log::read_filter(filter) {
        let problem = Problem::error(format!("invalid log filter: {error}"))
            .help("use a level such as `info`, or a filter such as `rollcall=debug,info`");
        setting("log", "filter", overrides.log_filter.is_some()).blame(
            reader,
            problem,
            &format!("set to {filter:?}"),
        );
    }
    if let Err(error) = file.consul_check_tls.validate() {
        let problem = Problem::error(error.with_causes());
        setting("consul_check_tls", "", false).blame(reader, problem, "cannot be set up");
    }
    let http = overrides.http.unwrap_or(file.listen.http);
    if http.ip().is_unspecified() && file.cluster.as_ref().is_some_and(|it| it.advertise.is_none())
    {
        let problem = Problem::warning("this node has the address 127.0.0.1 in the catalog")
            .help("the API listens on all addresses; choose one with `cluster.advertise`");
        setting("cluster", "", false).blame(reader, problem, "set here");
    }
    let anchors = root.get("self_health").and_then(|section| section.get("anchors"));
    for (anchor, node) in
        file.self_health.anchors.iter().zip(anchors.map(Node::items).unwrap_or_default())
    {
        destination::validate(reader, &anchor.endpoint().host, reader.place(&node.span));
    }
    sections(reader, root, file);
    for flaw in plain_keys(file) {
        report(reader, root, &flaw.key.clone(), Flaw { key: String::new(), ..flaw });
    }
}

/// Reports what the sections find wrong with themselves.
pub(super) fn sections(reader: &mut Reader<'_>, root: &Node, file: &ConfigFile) {
    for (section, flaws) in file.problems() {
        for flaw in flaws {
            report(reader, root, section, flaw);
        }
    }
}

fn report(reader: &mut Reader<'_>, root: &Node, section: &str, flaw: Flaw) {
    let Flaw { key, message, label, help, is_warning } = flaw;
    let problem = if is_warning { Problem::warning(message) } else { Problem::error(message) };
    // "Here" has to be somewhere, so a key that is not written is blamed on its section.
    let is_written = root.get(section).and_then(|section| section.get(&key)).is_some();
    let path = [section, if is_written || label != "set here" { &key } else { "" }];
    Setting { root, path, flag: false }.blame(
        reader,
        help.into_iter().fold(problem, Problem::help),
        &label,
    );
}

/// What is wrong with the keys that are no sections.
fn plain_keys(file: &ConfigFile) -> Vec<Flaw> {
    let (grace, history) = (file.grace_period, file.event_history);
    let mut all = flaws([
        Flaw::unless(grace.get().as_secs_f64() <= 3600.0, "grace_period", grace, "be at most 1h"),
        Flaw::unless(history <= 1_000_000, "event_history", history, "be at most 1,000,000"),
        validate_name(&file.datacenter).err().map(|problem| Flaw::error("datacenter", problem)),
    ]);
    for name in &file.status_page.maintenance_windows {
        if !file.maintenance_windows.iter().any(|it| model::pattern::matches(name, &it.name)) {
            let text = format!(
                "the status page announces `{name}`, but no maintenance window has that name"
            );
            all.push(Flaw { is_warning: true, ..Flaw::error("status_page", text) });
        }
    }
    for (number, webhook) in (1..).zip(&file.webhooks) {
        let idle = webhook
            .idle_mention()
            .map(|it| Flaw::error("webhooks", format!("webhook {number}: {it}")));
        all.extend(idle.map(|it| Flaw { is_warning: true, ..it }));
        let unknown = webhook.labels.keys().filter(|it| !file.alerting.service_labels.has_name(it));
        all.extend(unknown.map(|name| {
            Flaw::error("webhooks", format!("webhook {number} chooses by `{name}`, which is no label"))
                .help("list its key in `alerting.service_labels`; the key `example.org/part-of` gives the label `part_of`")
        }));
    }
    for (number, entry) in (1..).zip(&file.alertmanagers) {
        let unusable = |why| format!("cannot use Alertmanager {number}: {why}");
        all.extend(
            file.alerting
                .destination(entry)
                .err()
                .map(|why| Flaw::error("alertmanagers", unusable(why))),
        );
    }
    all
}

fn listeners(reader: &mut Reader<'_>, root: &Node, file: &ConfigFile, overrides: &Overrides) {
    let insecure = overrides.insecure.unwrap_or(file.insecure);
    let (listen, dns) = (&file.listen, overrides.dns.unwrap_or(file.listen.dns));
    let all = [
        ("http", overrides.http.is_some(), overrides.http.or(Some(listen.http))),
        ("grpc", overrides.grpc.is_some(), overrides.grpc.or(Some(listen.grpc))),
        ("dns", overrides.dns.is_some(), dns.address()),
        ("metrics", false, listen.metrics.address()),
    ];
    let listening = |(key, flag, address): (_, _, Option<_>)| Some((key, flag, address?));
    let listening: Vec<_> = all.into_iter().filter_map(listening).collect();
    for (at, (key, flag, address)) in listening.iter().copied().enumerate() {
        let setting = Setting { root, path: ["listen", key], flag };
        if !address.ip().is_loopback()
            && !insecure
            && let Some(problem) = exposure::unprotected(file, key)
        {
            setting.blame(reader, problem, &format!("set to {address}"));
        }
        let mut before = listening[..at].iter();
        if let Some((first, ..)) = before.find(|(.., other)| *other == address)
            && address.port() != 0
        {
            let problem = Problem::error(format!(
                "`listen.{first}` and `listen.{key}` must use different ports"
            ));
            setting.blame(reader, problem, &format!("also set to {address}"));
        }
    }
}
