//! Every public item of version 0.4.0, under each path that it has there. The test is that this
//! compiles: add to it, never remove. A module that is only another name of one above is not repeated.

#![allow(unused_imports, deprecated, reason = "naming an item is all that is tested")]

mod root {
    use rollcall::{
        agent, api, build, cli, clock, compact, config, consul, daemon, dns, doubt, duration,
        event, judge, leases, metrics, model, monitor, probe, publish, registry, runtime,
        scheduler, share, sink, source, spelling, store, tasks, telemetry, vantage,
    };
}

mod model {
    use rollcall::model::{
        Answer, Cause, Certificate, CheckId, CheckKey, Extra, IdError, InstanceId, MAX_ID_LEN,
        Observation, Outcome, Pace, Phase, Phases, Publication, Reason, Registered, Schedule,
        ServiceName, Serving, Status, TimeError, Transition, Tripwire, Turn, clock, compact,
        duration, hash, share, spelling,
    };
}

mod model_clock {
    use rollcall::model::clock::{Ages, Anchor, ShortTimestamp, Timestamp, now};
}

mod model_compact {
    use rollcall::model::compact::{
        Blanks, Blocks, Few, Interner, Lookup, Pairs, RecentTexts, Slab, Sorted, Template,
    };
}

mod model_duration {
    use rollcall::model::duration::{ParseError, Period};
}

mod model_hash {
    use rollcall::model::hash::{check, mix};
}

mod model_share {
    use rollcall::model::share::{Share, Spelling};
}

mod model_spelling {
    use rollcall::model::spelling::distance;
}

mod judge {
    use rollcall::judge::{
        Change, Machine, Maintenance, Step, Streak, ThresholdError, Thresholds, Turn, Verdict,
        policy, self_health, worst,
    };
}

mod judge_policy {
    use rollcall::judge::policy::{
        Counts, Crowd, Decision, Evidence, Groups, Held, HeldBy, Input, Policy, Standing, damping,
        guard,
    };
}

mod judge_policy_damping {
    use rollcall::judge::policy::damping::Config;
}

mod judge_policy_guard {
    use rollcall::judge::policy::guard::{Config, Limit, Release};
}

mod judge_self_health {
    use rollcall::judge::self_health::{
        Change, Confidence, DEFAULT_ABSTAIN_AT, Headroom, MAX_SCORE, Reachability, Report, Seen,
        SelfHealth, Symptom, Symptoms, Taken,
    };
}

mod probe {
    use rollcall::probe::{
        Alias, Close, Detour, Dialect, Endpoint, Form, Held, Host, HostError, HttpUrl, Malformed,
        Network, Passive, Pattern, PatternError, Plain, Poller, PrepareError, Probe, Prober,
        Protocol, Pushed, ReuseSockets, Spec, Target, Ticket, UrlError, blackbox, certificate,
        dial, dns, egress, etcd, exec, grpc, h2ping, http, icmp, parse_url, tcp, tls, udp,
    };
}

mod probe_blackbox {
    use rollcall::probe::blackbox::Modules;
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
        ApiConfig, Asked, Cidr, CidrError, Config, Denied, Improper, Origin, Policy, RequestParts,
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
        HeaderValue, HeaderValues, JsonExpectation, JsonPath, JsonPathError, Method, Path, Proxy,
        Spec, StatusSet, StatusSetError, Traceparent, User, Version, VersionError,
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

mod runtime {
    use rollcall::runtime::{build, log, metrics, tasks, traces};
}

mod runtime_build {
    use rollcall::runtime::build::{LABELS, REVISION, RUST_VERSION, VERSION};
}

mod runtime_log {
    use rollcall::runtime::log::{
        Config, Error, Flush, Form, Format, Handle, Listener, Streams, init, parse_filter,
    };
}

mod runtime_metrics {
    use rollcall::runtime::metrics::{
        Config, Daemon, PerTarget, SelfHealthMetrics, Skip, Void, catalogue, text,
    };
}

mod runtime_metrics_catalogue {
    use rollcall::runtime::metrics::catalogue::{
        ABSTAINING, ALERT_DELIVERED, ALERT_START, ALERTS, ALERTS_DIRECT, ALL, ANCHORS, BLIND_SPOT,
        BLOCKING_QUERIES, BLOCKING_QUERIES_LIMIT, BLOCKING_QUERIES_REFUSED, BUILD_INFO,
        CANARY_DURATION, CANARY_FAILURES, CHECK_FAILING, CHECK_INTERVAL, CHECK_OBSERVED, CHECK_SLO,
        CHECK_SLO_CONFIGURED, CHECK_TIMEOUT, CHECKS_FLAPPING, CHECKS_STALE, CLUSTER,
        CLUSTER_CATALOG_STALE, CLUSTER_ETCD_FULL, CLUSTER_JOINED, CLUSTER_JOINS, CLUSTER_MEMBERS,
        CLUSTER_SYNC_ERRORS, CLUSTER_SYNC_PENDING, CONFIG_RELOAD_SUCCESSFUL, CONFIG_RELOAD_TIME,
        CONNECTIONS_REFUSED, Class, DEPENDENCY_PROBLEMS, DEREGISTRATIONS_HELD, DETECTION,
        DISCOVERY_LAST_SUCCESS, DISCOVERY_REFRESHES, DISCOVERY_UP, DNS_DURATION, DNS_REQUESTS,
        EVENTS, EXTRA_PROBES, FAILURES, Family, GRPC_DURATION, GRPC_REQUESTS, GUARD_ACTIVE,
        GUARD_HOLDS, HEARTBEATS, HEARTBEATS_MISSED, HTTP_DURATION, HTTP_REQUESTS, HUB_EXPECTED,
        HUB_LEADER, HUB_READY, HUB_REPORT_WRITES, HUB_REPORTS_REJECTED, INCIDENT_START, INCIDENTS,
        INCIDENTS_OPEN, JOB_DURATION, JOB_START, JOBS, KUBERNETES, KUBERNETES_AGENTS,
        KUBERNETES_FORBIDDEN, KUBERNETES_INVALID_ANNOTATIONS, KUBERNETES_PODS, Kind,
        LOCAL_HEALTH_SCORE, NODE_CONDITION, NODES, NOTIFICATIONS_DROPPED, NOTIFICATIONS_ERRORS,
        NOTIFICATIONS_LATENCY, NOTIFICATIONS_QUEUE_CAPACITY, NOTIFICATIONS_QUEUE_LENGTH,
        NOTIFICATIONS_SENT, OBJECTIVES, OUTBOUND, OUTBOUND_CIRCUIT_OPEN, OUTBOUND_REQUESTS,
        PAGES_EXPORTED, PROBE_DURATION, PROBE_FAILURES, PROBE_FAILURES_BY_REASON,
        PROBE_FAILURES_VOID, PROBE_GRPC_RESPONSES, PROBE_HTTP_RESPONSES, PROBE_INCONCLUSIVE,
        PROBE_PANICS, PROBE_PHASES, PROBES, PROBES_IN_FLIGHT, PROBES_IN_FLIGHT_LIMIT, PROCESS_CPU,
        PROCESS_FDS, PROCESS_MAX_FDS, PROCESS_RESIDENT, PROCESS_START, PROCESS_THREADS,
        PROCESS_VIRTUAL, PUBLISHED_HELD, QUORUM_DISSENTING, QUORUM_PROBES, READINESS_GATE_PODS,
        READINESS_GATE_UPDATES, REGISTRATION_CONFLICTS, REGISTRATIONS, REGISTRY_CHANGES,
        REGISTRY_COMMIT_DURATION, REGISTRY_COMMIT_FAILURES, REGISTRY_INDEX, REGISTRY_LOG_BYTES,
        REGISTRY_ROWS, REGISTRY_SNAPSHOTS, REQUESTS_REFUSED, SCHEDULER_LAG, SCHEDULER_QUEUE,
        SCHEDULER_SKIPPED, SELF_SYMPTOMS, SERIES, SERIES_DROPPED, SERVICE_DELAYED, SERVICE_FAILING,
        SERVICE_FOLLOWS, SERVICE_INFO, SERVICE_INSTANCES, SERVICE_INTERMITTENT, SERVICE_LABELS,
        SERVICE_LEFT_TO_HUB, SERVICE_MUTED, SERVICE_NEVER_PAGES, SERVICE_NOW_DOWN, SERVICE_OUTAGE,
        SERVICE_PAGE, SESSIONS_EXPIRED, SHARED_ADOPTED, SHARED_CHECKS, SHARED_CONFIGURATIONS,
        SHARED_SLOTS, SHARED_UNPROBED, SHARED_UNWRITTEN, SHARED_WRITES, STATE_SAVES,
        TARGET_CERT_CHAIN_EXPIRY, TARGET_CERT_CHAIN_LIFETIME, TARGET_CERT_EXPIRY,
        TARGET_CERT_LIFETIME, TARGET_CHANGES, TARGET_CONSECUTIVE_FAILURES, TARGET_FAILING,
        TARGET_HEALTHY, TARGET_INFO, TARGET_LAST_CHANGE, TARGET_LAST_DURATION, TARGET_LAST_PROBE,
        TARGET_UNREACHABLE, TARGETS, TLS, TLS_EXPIRY, TLS_HANDSHAKE_FAILURES, TLS_LIFETIME,
        TRACE_SPANS, TRIPWIRE_CUTS, TRIPWIRES, WORKLOAD_CONDITION, WORKLOAD_INCIDENT,
        WORKLOAD_PODS, WORKLOADS, markdown,
    };
}

mod runtime_metrics_text {
    use rollcall::runtime::metrics::text::{
        CONTENT_TYPE, Value, Writer, push_escaped, push_label, push_label_of,
    };
}

mod runtime_tasks {
    use rollcall::runtime::tasks::{Ended, How, Progress, Tasks, finish, step_ahead};
}

mod runtime_traces {
    use rollcall::runtime::traces::{Config, Tracer, Transport};
}

mod monitor {
    use rollcall::monitor::{Monitor, checks, events, recording, state};
}

mod monitor_checks {
    use rollcall::monitor::checks::{
        Changes, Check, CheckSpec, CheckTable, Class, Command, CommandSenders, Definition,
        Difference, DirtySet, Instance, InstanceView, Intake, Registration, Shape, Source, Start,
        UnknownInstance, Walk, checkpoint,
    };
}

mod monitor_checks_checkpoint {
    use rollcall::monitor::checks::checkpoint::{
        Checkpoint, Error, Known, MAX_AGE, Maintained, log,
    };
}

mod monitor_checks_checkpoint_log {
    use rollcall::monitor::checks::checkpoint::log::{Batch, End, Log, Recent, Recording, Waiting};
}

mod monitor_events {
    use rollcall::monitor::events::{Event, LOOK_BACK, Log, Missed, Subscription};
}

mod monitor_recording {
    use rollcall::monitor::recording::Config;
}

mod monitor_state {
    use rollcall::monitor::state::{
        CheckState, ClassState, ClassTotals, DURATION_BUCKETS, Kept, Sample, Stats,
    };
}

mod store {
    use rollcall::store::{
        COMMIT_BUCKETS, Change, CheckRef, Checked, Closed, Commits, Compacted, Delta, Deltas, Gone,
        Index, Keeper, Key, Listener, OpenError, PackedCheck, Row, Rows, Seen, Store, Subscription,
        Tables, TakenBack, Tally, Topic, Totals, Tx, Unwritten, WriteError, Writer, expiry, folded,
        kv, log, row, session,
    };
}

mod store_expiry {
    use rollcall::store::expiry::{Expirer, Renewer, Stopping, leases};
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
        Origin, Pair, Place, Row, Service, ServiceShape, Session, Stamp, TaggedAddress, Tombstone,
        Weights,
    };
}

mod store_session {
    use rollcall::store::session::{MAX_DELAY, Untenable};
}

mod scheduler {
    use rollcall::scheduler::{Config, Pulse, Scheduler, canary};
}

mod scheduler_canary {
    use rollcall::scheduler::canary::{Anchor, AnchorError, Canary, Config};
}

mod source {
    use rollcall::source::{consul, kubernetes, sd};
}

mod source_consul {
    use rollcall::source::consul::{
        CheckDefinition, CheckTls, Config, DecodeError, Invalid, InvalidCheck, Kind, Naming,
        Programs, ServiceAddress, ServiceDefinition, Status, Time, Weights, add, catalog,
        decode_json, mesh, numbered, same_key, sidecar_id, type_word, validate_meta,
    };
}

mod source_consul_catalog {
    use rollcall::source::consul::catalog::Config;
}

mod source_consul_mesh {
    use rollcall::source::consul::mesh::{connect, locality, proxy, shown};
}

mod source_kubernetes {
    use rollcall::source::kubernetes::{Config, Pods};
}

mod source_sd {
    use rollcall::source::sd::List;
}

mod agent {
    use rollcall::agent::{
        ALIVE, Agent, CONSUL, CONSUL_VERSION, ClusterConfig, DATACENTER, FileDefinitions, Hold,
        NODE_MAINTENANCE, SERVER_PORT, SERVICE_MAINTENANCE, Standing, Standstill, datacenters,
        maintain, passive, publish, pushed, register, sweep, tag_expiry,
    };
}

mod agent_maintain {
    use rollcall::agent::maintain::{NO_NODE_REASON, NO_SERVICE_REASON, Unmaintained};
}

mod agent_passive {
    use rollcall::agent::passive::{Engine, Heard, Heartbeat, MAX_OUTPUT};
}

mod agent_publish {
    use rollcall::agent::publish::{RECONSIDER, SAY_EVERY};
}

mod agent_register {
    use rollcall::agent::register::{Refused, Terms};
}

mod agent_sweep {
    use rollcall::agent::sweep::SWEEP_EVERY;
}

mod agent_tag_expiry {
    use rollcall::agent::tag_expiry::{Config, Pattern, Tier};
}

mod agent_datacenters {
    use rollcall::agent::datacenters::Config;
}

mod sink {
    use rollcall::sink::{Alerting, Webhook};
}

mod api {
    use rollcall::api::{
        Asked, Asking, Binding, Limits, Listen, OnDemand, PendingProbe, Readiness, ReloadHandle,
        ReloadReport, ReloadRequest, ReloadRequests, StatusPage, View, auth, blackbox, dns,
        exposition, native, overload, reload_channel, serve, tls,
    };
}

mod api_auth {
    use rollcall::api::auth::{
        Access, AllowedHost, ClientCertificate, Config, Digest, Grants, Level, Policy, RoleConfig,
        Token,
    };
}

mod api_blackbox {
    use rollcall::api::blackbox::{Config, Listener, Settings};
}

mod api_dns {
    use rollcall::api::dns::{
        Answered, Config, Directory, Domain, DomainError, Health, Incoming, Instance, Node,
        Transport, Zone, answer, registry, serve,
    };
}

mod api_dns_registry {
    use rollcall::api::dns::registry::Registered;
}

mod api_dns_serve {
    use rollcall::api::dns::serve::{Responder, tcp, udp};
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

mod api_overload {
    use rollcall::api::overload::{Kinds, Limit};
}

mod api_serve {
    use rollcall::api::serve::{grpc, http};
}

mod api_tls {
    use rollcall::api::tls::{Config, Port};
}

mod daemon {
    use rollcall::daemon::{BindError, Daemon, Fault, Reloader, Stopped, config};
}

mod daemon_config {
    use rollcall::daemon::config::{
        Config, File, Loaded, Overrides, Rejected, RemoteConfig, budget, check, detection_time,
        diagnostic, discovery, load, noticed, reference, scalar, schema, service, tree,
    };
}

mod daemon_config_diagnostic {
    use rollcall::daemon::config::diagnostic::{
        Location, Paint, Place, Problem, Report, Severity, Source,
    };
}

mod daemon_config_reference {
    use rollcall::daemon::config::reference::{EXAMPLE, markdown};
}

mod daemon_config_scalar {
    use rollcall::daemon::config::scalar::{
        Address, CheckIdText, Id, InstanceIdText, Jitter, Objective, ServiceNameText,
    };
}

mod daemon_config_schema {
    use rollcall::daemon::config::schema::schema;
}

mod daemon_config_tree {
    use rollcall::daemon::config::tree::{Entry, Node, Span, Value, parse};
}

mod daemon_config_budget {
    use rollcall::daemon::config::budget::{Budget, Busiest, Means, Reuse, Tracked};
}

mod daemon_config_check {
    use rollcall::daemon::config::check::{Check, CheckDefaults, runs_per_hang};
}

mod daemon_config_detection_time {
    use rollcall::daemon::config::detection_time::{Manner, false_alarms, noticed};
}

mod daemon_config_discovery {
    use rollcall::daemon::config::discovery::Discovery;
}

mod daemon_config_service {
    use rollcall::daemon::config::service::{Endpointed, Service};
}

mod cli {
    use rollcall::cli::{Cli, Exit, main};
}

mod consul {
    use rollcall::consul::{
        CheckDefinition, CheckTls, DecodeError, Invalid, InvalidCheck, Kind, Naming, Programs,
        ServiceAddress, ServiceDefinition, Status, Time, Weights, add, catalog, decode_json, mesh,
        numbered, same_key, sidecar_id, type_word, validate_meta, vet_meta,
    };
}

mod dns {
    use rollcall::dns::{
        Answered, Asking, Config, Directory, Domain, DomainError, Health, Incoming, Instance, Node,
        Transport, Zone, answer, registry, serve,
    };
}

mod doubt {
    use rollcall::doubt::{
        Change, Confidence, DEFAULT_ABSTAIN_AT, Doubt, Headroom, MAX_SCORE, Reachability, Report,
        Room, Seen, SelfHealth, Sight, Symptom, Symptoms, Taken,
    };
}

mod leases {
    use rollcall::leases::{Expirer, Keeper, Renewer, Stopping, leases};
}

mod metrics {
    use rollcall::metrics::{
        CheckState, ClassSlot, ClassState, ClassTotals, Config, DURATION_BUCKETS, Daemon, Doubts,
        Facts, Glance, Kept, PerTarget, Sample, SelfHealthMetrics, Skip, Slot, Stats, Void,
        catalogue, text,
    };
}

mod publish {
    use rollcall::publish::{
        Board, Brake, Counts, Crowd, Decision, Evidence, Groups, Held, HeldBy, Input, Place,
        Policy, Sight, Standing, damping, guard,
    };
}

mod registry {
    use rollcall::registry::{
        Assigned, Changes, Check, CheckSpec, CheckTable, Class, Command, CommandSenders,
        Definition, Difference, DirtySet, Instance, InstanceView, Intake, Listed, News, Order,
        Orders, Registration, Registry, Shape, Source, Start, UnknownInstance, Walk, checkpoint,
        recent, snapshot,
    };
}

mod registry_snapshot {
    use rollcall::registry::snapshot::{
        Checkpoint, Error, Known, MAX_AGE, Maintained, Snapshot, log,
    };
}

mod vantage {
    use rollcall::vantage::{Anchor, AnchorError, Canary, Config, Vantage};
}
