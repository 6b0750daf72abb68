//! Every public item of version 0.1.0 under the path it had there, and those of its methods that
//! have another name as well. The test is that this compiles: add to it, never remove.

#![allow(unused_imports, deprecated, reason = "naming an item is all that is tested")]

mod paths;

mod build {
    use rollcall::build::{LABELS, REVISION, RUST_VERSION, VERSION};
}

mod clock {
    use rollcall::clock::{Ages, Anchor, ShortTimestamp, Timestamp, now};
}

mod compact {
    use rollcall::compact::{
        Blanks, Blocks, Few, Interner, Lookup, Pairs, RecentTexts, Slab, Sorted, Template,
    };
}

mod duration {
    use rollcall::duration::{ParseError, Period};
}

mod model {
    use rollcall::model::{
        Answer, Cause, Certificate, CheckId, CheckKey, Extra, IdError, InstanceId, MAX_ID_LEN,
        Observation, Outcome, Pace, Phase, Phases, Publication, Reason, Registered, Schedule,
        ServiceName, Serving, Status, TimeError, Transition, Tripwire, Turn,
    };
}

mod model_hash {
    use rollcall::model::hash::{check, mix};
}

mod share {
    use rollcall::share::{Share, Spelling};
}

mod spelling {
    use rollcall::spelling::distance;
}

mod tasks {
    use rollcall::tasks::{Ended, How, Progress, Tasks, finish, step_ahead};
}

mod doubt {
    use rollcall::doubt::{
        Change, Confidence, DEFAULT_ABSTAIN_AT, Doubt, MAX_SCORE, Report, Room, Seen, Sight,
        Symptom, Symptoms, Taken,
    };
}

mod event {
    use rollcall::event::{Event, LOOK_BACK, Log, Missed, Subscription};
}

mod judge {
    use rollcall::judge::{
        Change, Machine, Maintenance, Step, Streak, ThresholdError, Thresholds, Turn, Verdict,
        worst,
    };
}

mod probe {
    use rollcall::probe::{
        Alias, Close, Detour, Endpoint, Form, Held, Host, HostError, HttpUrl, Malformed, Network,
        Pattern, PatternError, Plain, PrepareError, Probe, Prober, Protocol, Pushed, ReuseSockets,
        Spec, Target, Ticket, UrlError, parse_url,
    };
}

mod probe_certificate {
    use rollcall::probe::certificate::Spec;
}

mod probe_dial {
    use rollcall::probe::dial::{Addresses, Family, Require, Spec};
}

mod probe_dns {
    use rollcall::probe::dns::{QueryName, QueryNameError, QueryType, Rcode, Spec, Transport};
}

mod probe_egress {
    use rollcall::probe::egress::{
        ApiConfig, Asked, Cidr, CidrError, Config, Denied, Improper, Origin, Policy,
    };
}

mod probe_etcd {
    use rollcall::probe::etcd::{Address, SickMember, Spec};
}

mod probe_exec {
    use rollcall::probe::exec::{Allowed, Config, Spec};
}

mod probe_grpc {
    use rollcall::probe::grpc::{MetadataName, MetadataNameError, Spec};
}

mod probe_h2ping {
    use rollcall::probe::h2ping::Spec;
}

mod probe_http {
    use rollcall::probe::http::{
        AnswerHeader, Auth, AuthError, Authority, Basic, FieldError, HeaderExpectation, HeaderName,
        HeaderValue, HeaderValues, JsonExpectation, JsonPath, JsonPathError, Method, Path, Spec,
        StatusSet, StatusSetError, Traceparent, User, Version, VersionError,
    };
}

mod probe_icmp {
    use rollcall::probe::icmp::Spec;
}

mod probe_tcp {
    use rollcall::probe::tcp::{Bytes, BytesError, Spec, Step};
}

mod probe_tls {
    use rollcall::probe::tls::{Name, NameError, PrepareError, Spec, Starttls};
}

mod probe_udp {
    use rollcall::probe::udp::Spec;
}

mod telemetry {
    use rollcall::telemetry::{
        Config, Error, Flush, Form, Format, Handle, Listener, Streams, init, parse_filter,
    };
}

mod metrics {
    use rollcall::metrics::{
        ClassSlot, ClassTotals, Config, DURATION_BUCKETS, Daemon, Doubts, Facts, Glance, Kept,
        PerTarget, Skip, Slot, Void,
    };
}

mod metrics_catalogue {
    use rollcall::metrics::catalogue::{
        ABSTAINING, ALL, ANCHORS, BLOCKING_QUERIES, BLOCKING_QUERIES_LIMIT,
        BLOCKING_QUERIES_REFUSED, BUILD_INFO, CANARY_DURATION, CANARY_FAILURES, CHECK_INTERVAL,
        CHECK_SLO, CHECK_TIMEOUT, CHECKS_FLAPPING, CHECKS_STALE, CONFIG_RELOAD_SUCCESSFUL,
        CONFIG_RELOAD_TIME, CONNECTIONS_REFUSED, Class, DEREGISTRATIONS_HELD, DETECTION,
        DISCOVERY_LAST_SUCCESS, DISCOVERY_REFRESHES, DNS_DURATION, DNS_REQUESTS, EVENTS,
        EXTRA_PROBES, Family, GUARD_ACTIVE, GUARD_HOLDS, HEARTBEATS, HEARTBEATS_MISSED,
        HTTP_DURATION, HTTP_REQUESTS, Kind, LOCAL_HEALTH_SCORE, PROBE_DURATION, PROBE_FAILURES,
        PROBE_FAILURES_BY_REASON, PROBE_FAILURES_VOID, PROBE_GRPC_RESPONSES, PROBE_HTTP_RESPONSES,
        PROBE_INCONCLUSIVE, PROBE_PANICS, PROBE_PHASES, PROBES, PROBES_IN_FLIGHT,
        PROBES_IN_FLIGHT_LIMIT, PROCESS_CPU, PROCESS_FDS, PROCESS_MAX_FDS, PROCESS_RESIDENT,
        PROCESS_START, PROCESS_THREADS, PROCESS_VIRTUAL, PUBLISHED_HELD, REGISTRATION_CONFLICTS,
        REGISTRATIONS, REGISTRY_CHANGES, REGISTRY_COMMIT_DURATION, REGISTRY_COMMIT_FAILURES,
        REGISTRY_INDEX, REGISTRY_LOG_BYTES, REGISTRY_ROWS, REGISTRY_SNAPSHOTS, SCHEDULER_LAG,
        SCHEDULER_QUEUE, SCHEDULER_SKIPPED, SELF_SYMPTOMS, SERIES, SERIES_DROPPED,
        SESSIONS_EXPIRED, STATE_SAVES, TARGET_CERT_CHAIN_EXPIRY, TARGET_CERT_EXPIRY,
        TARGET_CHANGES, TARGET_CONSECUTIVE_FAILURES, TARGET_HEALTHY, TARGET_INFO,
        TARGET_LAST_CHANGE, TARGET_LAST_DURATION, TARGET_LAST_PROBE, TARGETS, TRIPWIRE_CUTS,
        TRIPWIRES, markdown,
    };
}

mod metrics_text {
    use rollcall::metrics::text::{
        CONTENT_TYPE, Value, Writer, push_escaped, push_label, push_label_of,
    };
}

mod publish {
    use rollcall::publish::{
        Board, Brake, Counts, Crowd, Decision, Evidence, Held, Place, Sight, Standing,
    };
}

mod publish_damping {
    use rollcall::publish::damping::Config;
}

mod publish_guard {
    use rollcall::publish::guard::{Config, Limit, Release};
}

mod store {
    use rollcall::store::{
        COMMIT_BUCKETS, Change, CheckRef, Checked, Closed, Commits, Delta, Deltas, Gone, Index,
        Keeper, Key, Listener, OpenError, PackedCheck, Row, Rows, Seen, Store, Subscription,
        Tables, TakenBack, Tally, Topic, Totals, Tx, Unwritten, folded,
    };
}

mod store_kv {
    use rollcall::store::kv::{Entry, InvalidSession};
}

mod store_log {
    use rollcall::store::log::{Entry, Error, Log, Options, SnapshotWriter, open};
}

mod store_row {
    use rollcall::store::row::{
        Behavior, Check, CheckShape, Coordinate, Extras, Health, Index, Key, Map, Node, Note,
        Origin, Pair, Place, Row, Service, ServiceShape, Session, Stamp, Tombstone, Weights,
    };
}

mod store_session {
    use rollcall::store::session::{MAX_DELAY, Untenable};
}

mod leases {
    use rollcall::leases::{Keeper, Renewer, Stopping, leases};
}

mod registry {
    use rollcall::registry::{
        Assigned, Changes, Check, Class, Definition, Difference, Instance, Intake, Listed, News,
        Order, Orders, Registration, Registry, Shape, Source, Start, UnknownInstance, Walk,
    };
}

mod registry_recent {
    use rollcall::registry::recent::{Batch, End, Log, Recent, Recording, Waiting};
}

mod registry_snapshot {
    use rollcall::registry::snapshot::{Error, Known, MAX_AGE, Maintained, Snapshot};
}

mod consul {
    use rollcall::consul::{
        CheckDefinition, DecodeError, Invalid, InvalidCheck, Kind, Naming, Programs,
        ServiceAddress, ServiceDefinition, Status, Time, Weights, add, decode_json, numbered,
        same_key, sidecar_id, type_word, vet_meta,
    };
}

mod consul_mesh {
    use rollcall::consul::mesh::{connect, locality, proxy, shown};
}

mod monitor {
    use rollcall::monitor::Monitor;
}

mod agent {
    use rollcall::agent::{
        ALIVE, Agent, CONSUL, CONSUL_VERSION, DATACENTER, NODE_MAINTENANCE, SERVER_PORT,
        SERVICE_MAINTENANCE, Standing, Standstill,
    };
}

mod agent_maintain {
    use rollcall::agent::maintain::{NO_NODE_REASON, NO_SERVICE_REASON, Unmaintained};
}

mod agent_publish {
    use rollcall::agent::publish::{RECONSIDER, SAY_EVERY};
}

mod agent_pushed {
    use rollcall::agent::pushed::{Engine, Heard, MAX_OUTPUT};
}

mod agent_register {
    use rollcall::agent::register::{Refused, Terms};
}

mod agent_sweep {
    use rollcall::agent::sweep::SWEEP_EVERY;
}

mod vantage {
    use rollcall::vantage::{Anchor, AnchorError, Config, Vantage};
}

mod api {
    use rollcall::api::{
        Asked, Asking, Binding, Limits, Listen, Readiness, ReloadHandle, ReloadReport,
        ReloadRequest, ReloadRequests, View, reload_channel,
    };
}

mod api_exposition {
    use rollcall::api::exposition::Scrape;
}

mod api_native {
    use rollcall::api::native::{
        Ahead, Attempt, Certificate, Check, EVENTS, EXPLAIN, Event, Explanation, Holding, Instance,
        Missed, Observed, PROBE, Probe, Published, REGISTER, Report, SELF, SERVICES, Service,
        Thresholds,
    };
}

mod api_serve {
    use rollcall::api::serve::{grpc, http};
}

mod dns {
    use rollcall::dns::{
        Answered, Asking, Config, Directory, Domain, DomainError, Health, Instance, Node,
        Transport, Zone, answer,
    };
}

mod dns_registry {
    use rollcall::dns::registry::Registered;
}

mod dns_serve {
    use rollcall::dns::serve::{Responder, tcp, udp};
}

mod scheduler {
    use rollcall::scheduler::{Config, Pulse, Scheduler};
}

mod config {
    use rollcall::config::{Config, File, Loaded, Overrides, Rejected, load};
}

mod config_diagnostic {
    use rollcall::config::diagnostic::{Paint, Place, Problem, Report, Severity, Source};
}

mod config_reference {
    use rollcall::config::reference::{EXAMPLE, markdown};
}

mod config_scalar {
    use rollcall::config::scalar::{
        Address, CheckIdText, Id, InstanceIdText, Jitter, Objective, ServiceNameText,
    };
}

mod config_schema {
    use rollcall::config::schema::schema;
}

mod config_tree {
    use rollcall::config::tree::{Entry, Node, Span, Value, parse};
}

mod config_budget {
    use rollcall::config::budget::{Budget, Busiest, Means, Reuse, Tracked};
}

mod config_check {
    use rollcall::config::check::{Check, CheckDefaults, runs_per_hang};
}

mod config_noticed {
    use rollcall::config::noticed::{Manner, false_alarms, noticed};
}

mod config_service {
    use rollcall::config::service::{Endpointed, Service};
}

mod daemon {
    use rollcall::daemon::{BindError, Daemon, Fault, Reloader, Stopped};
}

mod cli {
    use rollcall::cli::{Cli, Exit, main};
}

const _: () = {
    use rollcall::{
        agent::Agent,
        metrics::Slot,
        registry::{Check, News, recent::Recent},
    };

    let _ = (Agent::hear, Agent::kept, Agent::relieve, Agent::tell);
    let _ = (Agent::brake_by, Agent::hears_locally, Agent::keep_history, Agent::publish);
    let _ = (Agent::published, Agent::recall, Agent::standing, Agent::standings);
    let _ = (Check::said, News::said, News::take_said, News::told, Recent::kept, Slot::glance);
    let _ =
        |policy: &rollcall::probe::egress::Policy, asked| policy.vet_request(asked, [].into_iter());
    let _ = (rollcall::registry::Registry::news, rollcall::probe::Probe::aside);
    let _ = (rollcall::probe::egress::Policy::vet, rollcall::model::Schedule::vet);
};

#[test]
fn a_program_converts_to_the_released_enum() {
    use rollcall::probe::{Protocol, Spec, exec};

    assert_eq!(Spec::from(exec::Spec::default()).protocol(), Protocol::Exec);
}
