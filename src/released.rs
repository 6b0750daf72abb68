//! The released items of the inner crates, each under its released path.
//!
//! They are named one by one, so that an inner crate can open an item to its siblings without releasing
//! it. Never re-export a module of an inner crate, or all of its items.

/// The domain types (ids, observations, statuses and transitions), and the time, number and container
/// types that all modules use.
pub mod model {
    pub use rollcall_model::{
        Answer, Cause, Certificate, CheckId, CheckKey, Extra, IdError, InstanceId, MAX_ID_LEN,
        Observation, Outcome, Pace, Phase, Phases, Publication, Reason, Registered, Schedule,
        ServiceName, Serving, Status, TimeError, Transition, Tripwire, Turn,
    };

    /// The only place that reads the wall clock.
    pub mod clock {
        pub use rollcall_model::clock::{Ages, Anchor, ShortTimestamp, Timestamp, now};
    }

    /// Containers with little overhead per entry, for use in hundreds of thousands of places.
    pub mod compact {
        pub use rollcall_model::compact::{
            Blanks, Blocks, Few, Interner, Lookup, Pairs, RecentTexts, Slab, Sorted, Template,
        };
    }

    /// Durations in human-readable form: `250ms`, `5s`, `1m30s`, `1.5h`, `1d`.
    pub mod duration {
        pub use rollcall_model::duration::{ParseError, Period};
    }

    /// The hash by which checks are spread over time and threads, and found in files.
    pub mod hash {
        pub use rollcall_model::hash::{check, mix};
    }

    /// Shares in human-readable form: `15%` or `0.15`.
    pub mod share {
        pub use rollcall_model::share::{Share, Spelling};
    }

    /// The edit distance between words, used to suggest corrections.
    pub mod spelling {
        pub use rollcall_model::spelling::distance;
    }
}

/// The state machine that turns the outcomes of probes into a status. Pure.
pub mod judge {
    pub use rollcall_judge::{
        Change, Machine, Maintenance, Step, Streak, ThresholdError, Thresholds, Turn, Verdict,
        worst,
    };

    /// Decides which observed statuses are published. Pure.
    pub mod policy {
        pub use rollcall_judge::policy::{
            Counts, Crowd, Decision, Evidence, Groups, Held, HeldBy, Input, Policy, Standing,
        };

        /// Damping of flapping checks.
        pub mod damping {
            pub use rollcall_judge::policy::damping::Config;
        }

        /// The guard against mass removal.
        pub mod guard {
            pub use rollcall_judge::policy::guard::{Config, Limit, Release};
        }
    }

    /// How far this daemon trusts its own observations.
    pub mod self_health {
        pub use rollcall_judge::self_health::{
            Change, Confidence, DEFAULT_ABSTAIN_AT, Headroom, MAX_SCORE, Reachability, Report,
            Seen, SelfHealth, Symptom, Symptoms, Taken,
        };
    }
}

/// Probes: one attempt at a check of one target, from name resolution to outcome.
pub mod probe {
    pub use rollcall_probe::{
        Alias, Close, Detour, Dialect, Endpoint, Held, Host, HostError, HttpUrl, Malformed,
        Network, Passive, Pattern, PatternError, Poller, PrepareError, Probe, Prober, Protocol,
        ReuseSockets, Spec, Target, Ticket, UrlError, parse_url,
    };

    #[doc(hidden)]
    pub use self::{Dialect as Form, Passive as Pushed, Poller as Plain};

    /// The modules of Prometheus's `blackbox_exporter`: its file, its verdicts and its metrics.
    pub mod blackbox {
        pub use rollcall_probe::blackbox::Modules;
    }

    /// The certificate probe: succeeds if the target's certificate is trusted, issued for the right
    /// name, and valid for long enough.
    pub mod certificate {
        pub use rollcall_probe::certificate::Spec;
    }

    /// How a check finds and reaches its target: which addresses of a name it uses, which resolver it
    /// asks, and which source address it connects from.
    pub mod dial {
        pub use rollcall_probe::dial::{Addresses, Family, Require, Spec};
    }

    /// The DNS probe: sends one query to the probed server; succeeds if the code, flags and records of
    /// the response are as expected.
    pub mod dns {
        pub use rollcall_probe::dns::{
            QueryName, QueryNameError, QueryType, Rcode, Spec, Transport,
        };
    }

    /// Where probes may go: a pure decision about an address, made before every connection.
    pub mod egress {
        pub use rollcall_probe::egress::{
            ApiConfig, Cidr, CidrError, Config, Denied, Improper, Origin, Policy, RequestParts,
        };

        #[doc(hidden)]
        pub use self::RequestParts as Asked;
    }

    /// The etcd probe: queries every member of a cluster; succeeds if all of them answer, agree on the
    /// leader and the term, raise no alarm, have space left, and are as fast as required.
    pub mod etcd {
        pub use rollcall_probe::etcd::{Address, SickMember, Spec};
    }

    /// The exec probe: runs a program and judges it by its exit code, as Nagios does.
    pub mod exec {
        pub use rollcall_probe::exec::{Allowed, Config, Spec};
    }

    /// The gRPC probe: one `grpc.health.v1.Health/Check` call; success is `SERVING`.
    pub mod grpc {
        pub use rollcall_probe::grpc::{MetadataName, MetadataNameError, Spec};
    }

    /// The HTTP/2 ping: succeeds if the target acknowledges a PING frame with the bytes that were sent,
    /// over TLS unless the check uses plaintext.
    pub mod h2ping {
        pub use rollcall_probe::h2ping::Spec;
    }

    /// The HTTP probe: sends one request, on a fresh connection unless the check keeps it; succeeds if
    /// the status, headers and body of the response are as expected.
    pub mod http {
        pub use rollcall_probe::http::{
            AnswerHeader, Auth, AuthError, Authority, Basic, FieldError, HeaderExpectation,
            HeaderName, HeaderValue, HeaderValues, JsonExpectation, JsonPath, JsonPathError,
            Method, Path, Proxy, Spec, StatusSet, StatusSetError, Traceparent, User, Version,
            VersionError,
        };
    }

    /// The ICMP probe: sends echo requests (ping); succeeds if enough of them are answered.
    pub mod icmp {
        pub use rollcall_probe::icmp::Spec;
    }

    /// The TCP probe: succeeds if a connection is established, with TLS or STARTTLS if configured, and
    /// the target then responds as expected.
    pub mod tcp {
        pub use rollcall_probe::tcp::{Bytes, BytesError, Spec, Step};
    }

    /// TLS for probes: trusted authorities, the handshake, and what its failures mean.
    pub mod tls {
        pub use rollcall_probe::tls::{Name, NameError, PrepareError, Spec, Starttls};
    }

    /// The UDP probe: sends one datagram; success is any response, the expected response, or silence.
    pub mod udp {
        pub use rollcall_probe::udp::Spec;
    }
}

/// What every part of a running daemon relies on: supervised tasks, the log and metrics.
pub mod runtime {
    #[doc(hidden)]
    pub use crate::compat::moved::runtime::*;

    /// Build information about this binary.
    pub mod build {
        pub use rollcall_runtime::build::{LABELS, REVISION, RUST_VERSION, VERSION};
    }

    /// The daemon's own log: its destination, format and filter.
    pub mod log {
        pub use rollcall_runtime::log::{
            Config, Error, Flush, Form, Format, Handle, Listener, Streams, init, parse_filter,
        };
    }

    /// Metrics: what is counted, and how it is exported.
    pub mod metrics {
        pub use rollcall_runtime::metrics::{
            Config, Daemon, PerTarget, SelfHealthMetrics, Skip, Void,
        };

        /// The table of all metrics: the only source of their names, types, labels and help texts.
        pub mod catalogue {
            pub use rollcall_runtime::metrics::catalogue::{
                ABSTAINING, ALERT_DELIVERED, ALERT_START, ALERTS, ALERTS_DIRECT, ALL, ANCHORS,
                BLIND_SPOT, BLOCKING_QUERIES, BLOCKING_QUERIES_LIMIT, BLOCKING_QUERIES_REFUSED,
                BUILD_INFO, CANARY_DURATION, CANARY_FAILURES, CHECK_FAILING, CHECK_INTERVAL,
                CHECK_OBSERVED, CHECK_SLO, CHECK_SLO_CONFIGURED, CHECK_TIMEOUT, CHECKS_FLAPPING,
                CHECKS_STALE, CLUSTER, CLUSTER_CATALOG_STALE, CLUSTER_ETCD_FULL, CLUSTER_JOINED,
                CLUSTER_JOINS, CLUSTER_MEMBERS, CLUSTER_SYNC_ERRORS, CLUSTER_SYNC_PENDING,
                CONFIG_RELOAD_SUCCESSFUL, CONFIG_RELOAD_TIME, CONNECTIONS_REFUSED, Class,
                DEPENDENCY_PROBLEMS, DEREGISTRATIONS_HELD, DETECTION, DISCOVERY_LAST_SUCCESS,
                DISCOVERY_REFRESHES, DISCOVERY_UP, DNS_DURATION, DNS_REQUESTS, EVENTS,
                EXTRA_PROBES, FAILURES, Family, GRPC_DURATION, GRPC_REQUESTS, GUARD_ACTIVE,
                GUARD_HOLDS, HEARTBEATS, HEARTBEATS_MISSED, HTTP_DURATION, HTTP_REQUESTS,
                HUB_EXPECTED, HUB_LEADER, HUB_READY, HUB_REPORT_WRITES, HUB_REPORTS_REJECTED,
                INCIDENT_START, INCIDENTS, INCIDENTS_OPEN, JOB_DURATION, JOB_START, JOBS,
                KUBERNETES, KUBERNETES_AGENTS, KUBERNETES_FORBIDDEN,
                KUBERNETES_INVALID_ANNOTATIONS, KUBERNETES_PODS, Kind, LOCAL_HEALTH_SCORE,
                NODE_CONDITION, NODES, NOTIFICATIONS_DROPPED, NOTIFICATIONS_ERRORS,
                NOTIFICATIONS_LATENCY, NOTIFICATIONS_QUEUE_CAPACITY, NOTIFICATIONS_QUEUE_LENGTH,
                NOTIFICATIONS_SENT, OBJECTIVES, OUTBOUND, OUTBOUND_CIRCUIT_OPEN, OUTBOUND_REQUESTS,
                PAGES_EXPORTED, PROBE_DURATION, PROBE_FAILURES, PROBE_FAILURES_BY_REASON,
                PROBE_FAILURES_VOID, PROBE_GRPC_RESPONSES, PROBE_HTTP_RESPONSES,
                PROBE_INCONCLUSIVE, PROBE_PANICS, PROBE_PHASES, PROBES, PROBES_IN_FLIGHT,
                PROBES_IN_FLIGHT_LIMIT, PROCESS_CPU, PROCESS_FDS, PROCESS_MAX_FDS,
                PROCESS_RESIDENT, PROCESS_START, PROCESS_THREADS, PROCESS_VIRTUAL, PUBLISHED_HELD,
                QUORUM_DISSENTING, QUORUM_PROBES, READINESS_GATE_PODS, READINESS_GATE_UPDATES,
                REGISTRATION_CONFLICTS, REGISTRATIONS, REGISTRY_CHANGES, REGISTRY_COMMIT_DURATION,
                REGISTRY_COMMIT_FAILURES, REGISTRY_INDEX, REGISTRY_LOG_BYTES, REGISTRY_ROWS,
                REGISTRY_SNAPSHOTS, REQUESTS_REFUSED, SCHEDULER_LAG, SCHEDULER_QUEUE,
                SCHEDULER_SKIPPED, SELF_SYMPTOMS, SERIES, SERIES_DROPPED, SERVICE_DELAYED,
                SERVICE_FAILING, SERVICE_FOLLOWS, SERVICE_INFO, SERVICE_INSTANCES,
                SERVICE_INTERMITTENT, SERVICE_LABELS, SERVICE_LEFT_TO_HUB, SERVICE_MUTED,
                SERVICE_NEVER_PAGES, SERVICE_NOW_DOWN, SERVICE_OUTAGE, SERVICE_PAGE,
                SESSIONS_EXPIRED, SHARED_ADOPTED, SHARED_CHECKS, SHARED_CONFIGURATIONS,
                SHARED_SLOTS, SHARED_UNPROBED, SHARED_UNWRITTEN, SHARED_WRITES, STATE_SAVES,
                TARGET_CERT_CHAIN_EXPIRY, TARGET_CERT_CHAIN_LIFETIME, TARGET_CERT_EXPIRY,
                TARGET_CERT_LIFETIME, TARGET_CHANGES, TARGET_CONSECUTIVE_FAILURES, TARGET_FAILING,
                TARGET_HEALTHY, TARGET_INFO, TARGET_LAST_CHANGE, TARGET_LAST_DURATION,
                TARGET_LAST_PROBE, TARGET_UNREACHABLE, TARGETS, TLS, TLS_EXPIRY,
                TLS_HANDSHAKE_FAILURES, TLS_LIFETIME, TRACE_SPANS, TRIPWIRE_CUTS, TRIPWIRES,
                WORKLOAD_CONDITION, WORKLOAD_INCIDENT, WORKLOAD_PODS, WORKLOADS, markdown,
            };
        }

        /// A writer for the Prometheus text format 0.0.4, OpenMetrics 1.0 and, through `protobuf`, the
        /// protobuf format.
        pub mod text {
            pub use rollcall_runtime::metrics::text::{
                CONTENT_TYPE, Value, Writer, push_escaped, push_label, push_label_of,
            };
        }
    }

    /// Spawns, supervises and names the daemon's long-lived tasks.
    pub mod tasks {
        pub use rollcall_runtime::tasks::{Ended, How, Progress, Tasks, finish, step_ahead};
    }
}

/// Processes observations: counts them, judges them, and passes on what has changed.
pub mod monitor {
    pub use rollcall_monitor::Monitor;

    /// The check table, which holds what is probed: services, their instances, and their checks.
    pub mod checks {
        pub use rollcall_monitor::checks::{
            Changes, Check, CheckSpec, CheckTable, Class, Command, CommandSenders, Definition,
            Difference, DirtySet, Instance, InstanceView, Intake, Registration, Shape, Source,
            Start, UnknownInstance, Walk,
        };

        /// The checkpoint, which survives a restart: the state of every check, and what is in maintenance.
        pub mod checkpoint {
            pub use rollcall_monitor::checks::checkpoint::{
                Checkpoint, Error, Known, MAX_AGE, Maintained,
            };

            /// Results since the state file was written, so that none is lost when the daemon is killed.
            pub mod log {
                pub use rollcall_monitor::checks::checkpoint::log::{
                    Batch, End, Log, Recent, Recording, Waiting,
                };
            }
        }
    }

    /// The latest transitions, in a ring buffer for queries and a broadcast channel for subscribers.
    pub mod events {
        pub use rollcall_monitor::events::{Event, LOOK_BACK, Log, Missed, Subscription};
    }

    /// The single results of chosen services: kept for a replay or a release gate, or passed on to a gate
    /// that is watching.
    pub mod recording {
        pub use rollcall_monitor::recording::Config;
    }

    /// The state of each check, which probes write their results into.
    pub mod state {
        pub use rollcall_monitor::state::{
            CheckState, ClassState, ClassTotals, DURATION_BUCKETS, Kept, Sample, Stats,
        };
    }
}

/// The registry's data: nodes, instances, checks, key-value pairs and sessions, under one index
/// that only grows.
pub mod store {
    pub use rollcall_store::{
        COMMIT_BUCKETS, Change, CheckRef, Checked, Closed, Commits, Compacted, Delta, Deltas,
        Listener, OpenError, PackedCheck, Rows, Seen, Store, Subscription, Tables, TakenBack,
        Tally, Topic, Totals, Tx, WriteError, Writer, folded,
    };

    #[doc(no_inline)]
    pub use self::row::{Index, Key, Row};
    #[doc(hidden)]
    pub use self::{Compacted as Gone, WriteError as Unwritten, Writer as Keeper};

    /// Ends sessions that are not renewed.
    pub mod expiry {
        pub use rollcall_store::expiry::{Expirer, Renewer, Stopping, leases};
    }

    /// Key-value pairs and locks.
    pub mod kv {
        pub use rollcall_store::kv::{Entry, InvalidSession};
    }

    /// The durable log, which survives a crash of the process and a power failure.
    pub mod log {
        pub use rollcall_store::log::{Entry, Error, Log, Options, SnapshotWriter, open};
    }

    /// The rows of the store.
    pub mod row {
        pub use rollcall_store::row::{
            Behavior, Check, CheckShape, Coordinate, Extras, Health, Index, Key, Map, Node, Note,
            Origin, Pair, Row, Service, ServiceShape, Session, Stamp, TaggedAddress, Tombstone,
            Weights,
        };

        #[doc(hidden)]
        pub use self::TaggedAddress as Place;
    }

    /// Sessions: leases that locks depend on.
    pub mod session {
        pub use rollcall_store::session::{MAX_DELAY, Untenable};
    }
}

/// The scheduler decides when checks are probed.
pub mod scheduler {
    pub use rollcall_scheduler::{Config, Pulse, Scheduler};

    /// The daemon's self-monitoring: can it reach itself, and targets that should always be reachable?
    pub mod canary {
        pub use rollcall_scheduler::canary::{Anchor, AnchorError, Canary, Config};
    }
}

/// Sources of instances other than the configuration and the API.
pub mod source {
    /// Follows the external nodes in the catalog of another Consul, and their checks.
    pub mod consul {
        pub use rollcall_source::consul::Config;

        #[doc(hidden)]
        pub use crate::compat::moved::consul::*;

        /// Service mesh settings, which mean nothing here but are shown to clients.
        pub mod mesh {
            pub use rollcall_definition::mesh::{connect, locality, proxy, shown};
        }
    }

    /// Kubernetes as a source: the pods of this node, annotated Services, Ingresses and routes, and some
    /// of the other agents.
    pub mod kubernetes {
        pub use rollcall_source::kubernetes::{Config, Pods};
    }

    /// Instances from lists in the formats of Prometheus' `file_sd` and `http_sd`, and from etcd.
    pub mod sd {
        pub use rollcall_source::sd::List;
    }
}

/// The daemon's own registrations: kept in the store, probed by the scheduler.
pub mod agent {
    pub use rollcall_agent::{
        ALIVE, Agent, CONSUL, CONSUL_VERSION, FileDefinitions, Hold, NODE_MAINTENANCE, SERVER_PORT,
        SERVICE_MAINTENANCE, Standing,
    };

    #[doc(hidden)]
    pub use crate::compat::moved::agent::*;

    /// Maintenance: operators take instances or the whole node out of service and put them back.
    pub mod maintain {
        pub use rollcall_agent::maintain::{NO_NODE_REASON, NO_SERVICE_REASON, Unmaintained};
    }

    /// Passive checks, whose results are pushed: TTL checks and aliases of other checks.
    pub mod passive {
        pub use rollcall_agent::passive::{Engine, Heartbeat, MAX_OUTPUT};

        #[doc(hidden)]
        pub use self::Heartbeat as Heard;
    }

    /// Publishes the observed state, so that consumers see it.
    pub mod publish {
        pub use rollcall_agent::publish::{RECONSIDER, SAY_EVERY};
    }

    /// Registration and deregistration through the API.
    pub mod register {
        pub use rollcall_agent::register::{Refused, Terms};
    }
}

/// Sinks: tasks that push statuses to other systems. Each has a bounded queue, and none can hold up
/// probing.
pub mod sink {
    pub use crate::compat::file::{Alerting, Webhook};
}

/// The HTTP, gRPC and DNS listeners and everything they serve.
pub mod api {
    pub use rollcall_api::{
        Binding, Limits, Listen, OnDemand, PendingProbe, Readiness, ReloadHandle, ReloadReport,
        ReloadRequest, ReloadRequests, StatusPage, compat::view::View, reload_channel,
    };

    #[doc(hidden)]
    pub use self::{OnDemand as Asking, PendingProbe as Asked};
    /// Access control: who is asking, and what they may do.
    pub mod auth {
        pub use rollcall_api::auth::{
            Access, AllowedHost, ClientCertificate, Config, Digest, Grants, Level, Policy,
            RoleConfig, Token,
        };
    }

    /// `/probe`, the endpoint of `blackbox_exporter`: in the daemon, and in a server of its own.
    pub mod blackbox {
        pub use rollcall_api::blackbox::{Config, Listener, Settings};
    }

    /// Service discovery over DNS, with Consul's names: `web.service.consul`.
    pub mod dns {
        pub use rollcall_api::dns::{
            Answered, Config, Directory, Domain, DomainError, Health, Incoming, Instance, Node,
            Transport, Zone, answer,
        };

        /// The store as a `Directory`.
        pub mod registry {
            pub use rollcall_api::dns::registry::Registered;
        }

        /// Serves DNS over UDP and TCP until told to stop.
        pub mod serve {
            pub use rollcall_api::dns::serve::{Responder, tcp, udp};
        }
    }

    /// `/metrics`, rendered in chunks straight from the states.
    pub mod exposition {
        pub use rollcall_api::exposition::Scrape;
    }

    /// The native JSON API: services with all their details, explanations of checks, and events.
    pub mod native {
        pub use rollcall_api::native::{
            Ahead, Attempt, Certificate, Check, EVENTS, EXPLAIN, Event, Explanation, Holding,
            Instance, Missed, Observed, PROBE, Probe, Published, REGISTER, Report, SELF, SERVICES,
            Service, Thresholds,
        };
    }

    /// Limits each client's requests by kind: a burst, a sustained rate, and how many run at once.
    pub mod overload {
        pub use rollcall_api::overload::{Kinds, Limit};
    }

    /// The accept loop: serves connections, within limits, until told to stop.
    pub mod serve {
        pub use rollcall_api::compat::view::{grpc, http};
    }

    /// TLS on the listeners: its settings, certificates that follow their files, and the handshake.
    pub mod tls {
        pub use rollcall_api::tls::{Config, Port};
    }
}
