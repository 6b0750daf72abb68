//! The table of all metrics: the only source of their names, types, labels and help texts.
//!
//! `docs/reference/metrics.md` is generated from it, and the exposition uses it. A test compares it with the
//! metrics of a running daemon, and with those used by dashboards and alerts.

use rollcall_model::closed_set;

use std::fmt::Write as _;

closed_set! {
    /// The type of a metric family.
    pub Kind {
        /// A value that only increases while the process runs.
        Counter = "counter",
        /// A value that can go up and down.
        Gauge = "gauge",
        /// Observations counted in buckets.
        Histogram = "histogram",
    }
}

closed_set! {
    /// What the number of series depends on.
    pub Class {
        /// It is constant.
        Process = "process",
        /// The number of check definitions.
        Check = "check",
        /// The number of targets.
        Target = "target",
    }
}

/// A metric family.
#[derive(Debug)]
pub struct Family {
    /// The name.
    pub name: &'static str,
    /// The type.
    pub kind: Kind,
    /// What the number of series depends on.
    pub class: Class,
    /// The names of the labels, without `le`.
    pub labels: &'static [&'static str],
    /// The help text.
    pub help: &'static str,
}

macro_rules! families {
    ($(#[$doc:meta])* $list:ident: $($id:ident = $name:literal $kind:ident $class:ident [$($label:literal),*] $help:literal;)+) => {
        $(
            #[doc = $help]
            pub const $id: Family = Family {
                name: $name,
                kind: Kind::$kind,
                class: Class::$class,
                labels: &[$($label),*],
                help: $help,
            };
        )+

        $(#[$doc])*
        pub const $list: &[&Family] = &[$(&$id),+];
    };
}

families! {
    /// The families that only a daemon with `tls` has, in the order of the documentation.
    TLS:
    TLS_EXPIRY = "rollcall_tls_cert_expiry_timestamp_seconds" Gauge Process ["file"]
        "When the first certificate in use from `cert_file` or `client_ca_file` expires, in seconds since the Unix epoch.";
    TLS_LIFETIME = "rollcall_tls_cert_lifetime_seconds" Gauge Process ["file"]
        "Whole validity period of that certificate.";
    TLS_HANDSHAKE_FAILURES = "rollcall_tls_handshake_failures_total" Counter Process []
        "TLS handshakes of clients that failed or timed out.";
}

families! {
    /// The families that only a daemon in a cluster has, in the order of the documentation.
    CLUSTER:
    CLUSTER_JOINED = "rollcall_cluster_joined" Gauge Process []
        "1 while the daemon holds its member key, 0 while it has no contact with etcd or another daemon has its name.";
    CLUSTER_JOINS = "rollcall_cluster_joins_total" Counter Process []
        "Times that the daemon has taken its member key: at the start, and after each lost lease.";
    CLUSTER_MEMBERS = "rollcall_cluster_members" Gauge Process ["state"]
        "Daemons of the cluster as this one last saw them: alive or failed.";
    CLUSTER_CATALOG_STALE = "rollcall_cluster_catalog_stale" Gauge Process []
        "1 while the daemon's copy of the catalog does not follow etcd, otherwise 0.";
    CLUSTER_ETCD_FULL = "rollcall_cluster_etcd_full" Gauge Process []
        "1 while etcd refuses this daemon's writes for lack of space, otherwise 0.";
    CLUSTER_SYNC_PENDING = "rollcall_cluster_sync_pending" Gauge Process []
        "Instances of this node whose registration or status waits to be written to the catalog.";
    CLUSTER_SYNC_ERRORS = "rollcall_cluster_sync_errors_total" Counter Process []
        "Failed attempts to write this node's instances to the catalog, and its votes to an etcd that is full.";
    SHARED_SLOTS = "rollcall_shared_slots" Gauge Process []
        "Slots of shared checks that this daemon has claimed, of 4096.";
    SHARED_CHECKS = "rollcall_shared_checks" Gauge Process []
        "Shared checks that this daemon probes as their owner.";
    SHARED_UNWRITTEN = "rollcall_shared_unwritten" Gauge Process []
        "Shared checks of this daemon whose status waits to be written to the catalog.";
    SHARED_UNPROBED = "rollcall_shared_unprobed" Gauge Process []
        "Shared checks that this daemon owns but cannot probe, because their definition is invalid or missing here.";
    SHARED_CONFIGURATIONS = "rollcall_shared_configurations" Gauge Process []
        "Different lists of configured shared checks among the daemons; 1 if all have the same.";
    SHARED_ADOPTED = "rollcall_shared_adopted_total" Counter Process []
        "Shared checks that this daemon has started to probe, new ones and those of other daemons.";
    SHARED_WRITES = "rollcall_shared_writes_total" Counter Process ["result"]
        "Transactions with statuses of shared checks: committed, fenced because a claim or a row had changed, or failed.";
    QUORUM_PROBES = "rollcall_quorum_probes_total" Counter Process []
        "Probes that this daemon has made to vote on the checks of others.";
    QUORUM_DISSENTING = "rollcall_quorum_dissenting" Gauge Check ["check", "service_name", "daemon", "daemon_zone", "role"]
        "Targets of this daemon on which a daemon, as their owner or as a voter, is outvoted for more than two intervals; absent if there are none.";
}

families! {
    /// The families that only a daemon in Kubernetes has, in the order of the documentation.
    KUBERNETES:
    TARGET_UNREACHABLE = "rollcall_target_unreachable" Gauge Target ["check", "service_name", "protocol", "target"]
        "1 while kubelet calls the pod ready and no probe has ever reached it; otherwise absent.";
    DISCOVERY_UP = "rollcall_discovery_up" Gauge Process ["source"]
        "1 while an instance source is being followed, 0 while its last list is used because it does not answer.";
    KUBERNETES_PODS = "rollcall_kubernetes_pods" Gauge Process ["state"]
        "Pods of this node: probed, starting and not probed yet, or ignored because they have no check or are not selected.";
    KUBERNETES_AGENTS = "rollcall_kubernetes_agents" Gauge Process []
        "Ready agents, among which shared targets are divided. Where a hub divides them, only the hub has it.";
    KUBERNETES_INVALID_ANNOTATIONS = "rollcall_kubernetes_invalid_annotations" Gauge Target ["target_namespace", "target_kind", "target_name"]
        "Annotations of an object that are ignored because they are invalid; absent if it has none.";
    KUBERNETES_FORBIDDEN = "rollcall_kubernetes_forbidden" Gauge Process ["resource"]
        "1 for a kind of object that the daemon is to use, and the API server refuses it; otherwise absent.";
    READINESS_GATE_PODS = "rollcall_readiness_gate_pods" Gauge Process ["state"]
        "Pods of this node with the readiness gate: ready, unready, or critical but kept as the last ready pod of their workload.";
    READINESS_GATE_UPDATES = "rollcall_readiness_gate_updates_total" Counter Process ["result"]
        "Attempts to change the readiness gate of a pod, by result.";
    HUB_EXPECTED = "rollcall_hub_expected" Gauge Process []
        "1 at an agent that leaves kubelet's probes to a [hub](hub.md); otherwise absent.";
    HUB_REPORT_WRITES = "rollcall_hub_report_writes_total" Counter Process ["result"]
        "Attempts of an agent to write its report for the hub, by result. A node without failures writes none.";
    HUB_REPORTS_REJECTED = "rollcall_hub_reports_rejected_total" Counter Process ["reason"]
        "Only at a hub: reports that it ignores as malformed, oversized or old, or in part as foreign or unknown.";
    HUB_READY = "rollcall_hub_ready" Gauge Process []
        "Only at a hub: 1 once it has judged the cluster, 0 before. It stays 1 while the API server is away.";
    HUB_LEADER = "rollcall_hub_leader" Gauge Process []
        "Only at a hub: 1 if this replica sends the notifications, otherwise 0.";
    WORKLOADS = "rollcall_workloads" Gauge Check ["target_namespace", "condition"]
        "Workloads by the hub's verdict: fine, degraded, down or maintenance.";
    WORKLOAD_CONDITION = "rollcall_workload_condition_timestamp_seconds" Gauge Check ["service_name", "target_namespace", "workload_kind", "condition", "cause", "pods", "hint"]
        "Since when a workload, Service, Ingress or route is not fine, whether it is degraded or down, why, and where to look next; otherwise absent. At most 10,000 series.";
    WORKLOAD_INCIDENT = "rollcall_workload_incident" Gauge Check ["service_name", "incident"]
        "1 while the page of a workload or a node may be [one page with others](rules.md#one-page-for-an-incident); otherwise absent.";
    WORKLOAD_PODS = "rollcall_workload_pods" Gauge Check ["service_name", "target_namespace", "workload_kind", "state"]
        "Pods that are serving, starting, failing or blocked, with those that are missing; absent for a workload that is fine and whose pods all serve. A Service, Ingress or route counts as one pod.";
    NODES = "rollcall_nodes" Gauge Process ["condition"]
        "Nodes by the hub's verdict: ready, joining, leaving, lost, `long_lost` or maintenance.";
    NODE_CONDITION = "rollcall_node_condition_timestamp_seconds" Gauge Check ["service_name", "target_node", "condition"]
        "Since when a node is leaving, lost, or `long_lost`: lost an hour before the hub was installed; otherwise absent.";
}

families! {
    /// The families of a daemon that calls other systems, in the order of the documentation.
    OUTBOUND:
    ALERTS = "rollcall_alerts" Gauge Process ["state", "severity"]
        "Alerts that the daemon itself sends to Alertmanager; the state is always firing.";
    ALERTS_DIRECT = "rollcall_alerts_direct" Gauge Process ["alert"]
        "1 while the daemon sends this alert itself and all of that name arrive, otherwise 0. The shipped rules use `rollcall_alert_delivered` instead.";
    ALERT_DELIVERED = "rollcall_alert_delivered" Gauge Target ["alert", "service_name", "check", "protocol", "target"]
        "1 for a firing alert whose last repetition an Alertmanager has accepted; otherwise absent. The shipped rule of that name then stands down. At most 10,000 series.";
    ALERT_START = "rollcall_alert_start_timestamp_seconds" Gauge Target ["alert", "service_name", "check", "protocol", "target"]
        "When an alert of `rollcall_alert_delivered` began, in seconds since the Unix epoch.";
    SERVICE_FAILING = "rollcall_service_failing_timestamp_seconds" Gauge Check ["service_name", "incident", "cause", "link", "title"]
        "Since when a service fails; absent if it does not. The shipped rules take their annotations from it. `title` is that of the incident, and empty at a daemon that sees only a part of the service. At most 1,000 series.";
    SERVICE_PAGE = "rollcall_service_page" Gauge Check ["service_name", "check", "incident"]
        "For each check that the [page](../paging.md#what-holds-a-page-back) of a service names, 1 while somebody is to be woken, and 0 while the page is closing or withheld; otherwise absent. `incident` is set if it may be [one page with others](rules.md#one-page-for-an-incident).";
    SERVICE_OUTAGE = "rollcall_service_outage_seconds" Gauge Check ["service_name"]
        "The length of the outage behind the page of a service, without the time in which that is closing; absent once it has closed.";
    SERVICE_NOW_DOWN = "rollcall_service_now_down" Gauge Check ["service_name", "check", "now_down"]
        "1 for each service that has [gone down since](receivers.md#when-an-outage-grows) the page of `service_name` opened; otherwise absent.";
    PAGES_EXPORTED = "rollcall_pages_exported" Gauge Process []
        "1 while the daemon sees its services whole, so that the shipped rules can go by `rollcall_service_page`. Absent at an agent or hub, with `alerting.check_down: false`, in the first minute, while the catalog is stale, and if services have not been judged for two minutes.";
    PAGES_REPLACE_TICKETS = "rollcall_pages_replace_tickets" Gauge Process []
        "1 with `alerting.target_down_with_page: false`; otherwise absent. The rule `RollcallTargetDown` then does not begin for a service in `rollcall_service_page`.";
    SERVICE_FOLLOWS = "rollcall_service_follows" Gauge Check ["service_name", "dependency"]
        "1 while the failure of a service belongs to the outage of a declared dependency; otherwise absent. The shipped rules then raise no alert about it.";
    SERVICE_LABELS = "rollcall_service_labels" Gauge Check ["service_name"]
        "1 for each service that has [labels](../teams.md#labels), with these as further labels. They do not change while its page fires. The shipped rules copy them to their alerts.";
    SERVICE_INFO = "rollcall_service_info" Gauge Check ["service_name", "description", "runbook_url"]
        "1 while a service that has [a description or a runbook](../teams.md#a-description-and-a-runbook) fails or pages; otherwise absent.";
    SERVICE_NEVER_PAGES = "rollcall_service_never_pages" Gauge Check ["service_name"]
        "1 for each service in Kubernetes whose outages are [only tickets](hub.md#what-never-pages); otherwise absent. The shipped rules then raise no critical alert about it.";
    SERVICE_MUTED = "rollcall_service_muted" Gauge Check ["service_name"]
        "1 while a window or an operator mutes all failing instances of a service; otherwise absent. The shipped rules then raise no alert about it.";
    SERVICE_LEFT_TO_HUB = "rollcall_service_left_to_hub" Gauge Check ["service_name"]
        "1 at an agent while a [hub](hub.md) judges all failures of a service that it sees; otherwise absent. The shipped rules then leave the page to that hub.";
    SERVICE_DELAYED = "rollcall_service_delayed" Gauge Check ["service_name"]
        "1 while a service has failed for less than its `notify_after`; otherwise absent. The shipped rules then raise no alert about it.";
    SERVICE_INTERMITTENT = "rollcall_service_intermittent" Gauge Check ["service_name"]
        "1 while a service pages for [intermittent errors](verdicts.md#intermittent-errors) or a crash loop, which a scrape of its targets may miss; otherwise absent.";
    SERVICE_WARNING = "rollcall_service_warning" Gauge Check ["service_name", "target_namespace", "symptom"]
        "1 while a service is due a ticket for being [slow or in warning](receivers.md#services-that-are-slow-or-warn), with the words for it. 0 while such a ticket may go on, but not begin; otherwise absent.";
    NOTIFICATIONS_SENT = "rollcall_notifications_sent_total" Counter Process ["alertmanager"]
        "Alerts delivered to an Alertmanager, and changes or messages delivered to a webhook.";
    NOTIFICATIONS_ERRORS = "rollcall_notifications_errors_total" Counter Process ["alertmanager"]
        "Notifications in requests that failed with all their retries; a request without alerts counts as one.";
    NOTIFICATIONS_DROPPED = "rollcall_notifications_dropped_total" Counter Process ["alertmanager"]
        "Notifications given up because the receiver refused them, or because the queue was full and they were outdated.";
    NOTIFICATIONS_LATENCY = "rollcall_notifications_latency_seconds" Histogram Process ["alertmanager"]
        "Time to deliver a batch of notifications, with retries.";
    NOTIFICATIONS_QUEUE_LENGTH = "rollcall_notifications_queue_length" Gauge Process ["alertmanager"]
        "Notifications waiting for delivery.";
    NOTIFICATIONS_QUEUE_CAPACITY = "rollcall_notifications_queue_capacity" Gauge Process ["alertmanager"]
        "Number of waiting notifications from which on only the latest about each check is kept.";
    TRACE_SPANS = "rollcall_trace_spans_total" Counter Process ["result"]
        "Spans that were exported, or dropped because the collector did not take them in time.";
    OUTBOUND_REQUESTS = "rollcall_outbound_requests_total" Counter Process ["destination", "result"]
        "Requests to Alertmanagers, webhooks, lists of targets and trace collectors, by result; each retry counts.";
    OUTBOUND_CIRCUIT_OPEN = "rollcall_outbound_circuit_open" Gauge Process ["destination"]
        "1 while a destination is mostly left alone because requests to it have failed or it has asked for a pause, otherwise 0.";
}

families! {
    /// The families that have series only while something fails, in the order of the documentation.
    FAILURES:
    TARGET_WARNING = "rollcall_target_warning" Gauge Target ["check", "service_name", "protocol", "target"]
        "1 while the observed status is warning; otherwise absent.";
    TARGET_FAILING = "rollcall_target_failing_timestamp_seconds" Gauge Target ["check", "service_name", "protocol", "target", "reason"]
        "Since when a target is critical, in seconds since the Unix epoch. The reason is that of its last probe, and empty if that did not fail; a check that is not probed, such as a heartbeat, has its protocol instead. At most 1,000 series, shared evenly among the services.";
    INCIDENT_START = "rollcall_incident_start_timestamp_seconds" Gauge Check ["incident", "services", "cause", "severity"]
        "When an open incident began, in seconds since the Unix epoch, with up to three of its failing services and its cause in short. The severity is `critical` while one of them pages, and otherwise `warning`. At most 100 series, for the worst incidents.";
}

families! {
    /// The families of whole services, in the order of the documentation.
    SERVICES:
    SERVICE_OBSERVED = "rollcall_service_observed_seconds_total" Counter Check ["service_name"]
        "Time in which a service has had a verdict, and was not in maintenance. Absent at an agent.";
    SERVICE_DOWNTIME = "rollcall_service_downtime_seconds_total" Counter Check ["service_name"]
        "The part of that time which counts against its [availability](web.md#availability): the time in which it pages, by the share that fails. It grows in a step when an outage is confirmed.";
    SERVICE_CHANGE = "rollcall_service_change_timestamp_seconds" Gauge Check ["service_name", "change"]
        "When the version, a check, an address or the certificate of a service [has changed](incidents.md#what-has-changed), in seconds since the Unix epoch. Absent after 15 minutes.";
}

families! {
    /// The families of jobs that report when they begin, in the order of the documentation.
    JOBS:
    JOB_DURATION = "rollcall_job_duration_seconds" Gauge Check ["service_name"]
        "How long the latest run of a job took, from `/start` to its result.";
    JOB_START = "rollcall_job_start_timestamp_seconds" Gauge Check ["service_name"]
        "When the current run of a job began, in seconds since the Unix epoch. Absent once it has reported its result.";
}

families! {
    /// The families that only a daemon with objectives of its user's has, in the order of the documentation.
    OBJECTIVES:
    CHECK_SLO_CONFIGURED = "rollcall_check_slo_configured" Gauge Check ["check", "service_name"]
        "1 if the objective is not the default, but set by you; otherwise absent. Only then does burning its budget page.";
}

families! {
    /// The families of every daemon, in the order of the documentation.
    ALL:
    PROBES = "rollcall_probes_total" Counter Target ["check", "service_name", "protocol", "target"]
        "Completed probes, without inconclusive ones.";
    PROBE_FAILURES = "rollcall_probe_failures_total" Counter Target ["check", "service_name", "protocol", "target"]
        "Failed probes. Warnings, such as an HTTP 429 response, are not failures.";
    CHECK_OBSERVED = "rollcall_check_observed_seconds_total" Counter Check ["check", "service_name", "protocol"]
        "Time for which the targets of a check had a result, summed over the targets. Time in maintenance, after an inconclusive probe and with a stale result is left out.";
    CHECK_FAILING = "rollcall_check_failing_seconds_total" Counter Check ["check", "service_name", "protocol"]
        "The part of the observed time in which targets were failing: from a failed probe to the next success. A failure that a regular probe finds counts for at least an interval, or a minute if that is less.";
    PROBE_FAILURES_BY_REASON = "rollcall_probe_failures_by_reason_total" Counter Check ["check", "service_name", "protocol", "reason"]
        "Failed probes by reason, summed over all targets of a check.";
    PROBE_INCONCLUSIVE = "rollcall_probe_inconclusive_total" Counter Check ["check", "service_name", "protocol", "reason"]
        "Inconclusive probes by reason, summed over all targets of a check: probes that failed because of a local fault, or while the daemon was stalled or abstaining. They count neither as successes nor as failures. A reason other than internal gets its series when it first occurs.";
    PROBE_DURATION = "rollcall_probe_duration_seconds" Histogram Check ["check", "service_name", "protocol"]
        "Duration of probes, including failed ones.";
    PROBE_PHASES = "rollcall_probe_phase_seconds_total" Counter Check ["check", "service_name", "protocol", "phase"]
        "Time spent in each phase of the probes of a check.";
    PROBE_HTTP_RESPONSES = "rollcall_probe_http_responses_total" Counter Check ["check", "service_name", "protocol", "code"]
        "Responses to HTTP probes, by status code. Beyond the first 20 distinct codes, further ones are counted as other.";
    PROBE_GRPC_RESPONSES = "rollcall_probe_grpc_responses_total" Counter Check ["check", "service_name", "protocol", "serving_status"]
        "Responses to gRPC probes, by serving status.";
    TARGET_HEALTHY = "rollcall_target_healthy" Gauge Target ["check", "service_name", "protocol", "target"]
        "1 if the observed status is passing or warning, 0 if it is critical; absent while it is unknown, while the target is in maintenance, and instead of 1 while the last result is stale.";
    TARGET_LAST_DURATION = "rollcall_target_last_probe_duration_seconds" Gauge Target ["check", "service_name", "protocol", "target"]
        "Duration of the last probe.";
    TARGET_LAST_PROBE = "rollcall_target_last_probe_timestamp_seconds" Gauge Target ["check", "service_name", "protocol", "target"]
        "Start time of the last probe, in seconds since the Unix epoch.";
    TARGET_LAST_CHANGE = "rollcall_target_last_state_change_timestamp_seconds" Gauge Target ["check", "service_name", "protocol", "target"]
        "Time of the last status change, in seconds since the Unix epoch.";
    TARGET_CHANGES = "rollcall_target_state_changes_total" Counter Target ["check", "service_name", "protocol", "target"]
        "Status changes.";
    TARGET_CONSECUTIVE_FAILURES = "rollcall_target_consecutive_failures" Gauge Target ["check", "service_name", "protocol", "target"]
        "Current number of consecutive failed probes.";
    TARGET_CERT_EXPIRY = "rollcall_target_cert_expiry_timestamp_seconds" Gauge Target ["check", "service_name", "protocol", "target"]
        "Expiry time of the certificate presented by the target, even if it was rejected, in seconds since the Unix epoch.";
    TARGET_CERT_CHAIN_EXPIRY = "rollcall_target_cert_chain_expiry_timestamp_seconds" Gauge Target ["check", "service_name", "protocol", "target"]
        "Earliest expiry time on the verified path from the target's certificate to an authority, or else among the issuers that it presented, in seconds since the Unix epoch.";
    TARGET_CERT_LIFETIME = "rollcall_target_cert_lifetime_seconds" Gauge Target ["check", "service_name", "protocol", "target"]
        "Whole validity period of the certificate presented by the target.";
    TARGET_CERT_CHAIN_LIFETIME = "rollcall_target_cert_chain_lifetime_seconds" Gauge Target ["check", "service_name", "protocol", "target"]
        "Whole validity period of the certificate in the target's chain that expires first.";
    TARGET_INFO = "rollcall_target_info" Gauge Target ["check", "service_name", "protocol", "target", "address"]
        "Always 1; the labels carry the address and the configured metadata of the target.";
    TARGETS = "rollcall_targets" Gauge Check ["check", "service_name", "protocol", "state"]
        "Targets of a check, by observed status. Passing and warning ones whose last result is stale count as stale instead.";
    SERVICE_INSTANCES = "rollcall_service_instances" Gauge Check ["service_name", "state"]
        "Instances of a service that this daemon checks, by [state](verdicts.md#when-a-service-is-down); absent if there are none. In a cluster, each daemon counts those of all, and leaves the series out while it cannot.";
    CHECK_INTERVAL = "rollcall_check_interval_seconds" Gauge Check ["check", "service_name", "protocol"]
        "Configured interval.";
    CHECK_TIMEOUT = "rollcall_check_timeout_seconds" Gauge Check ["check", "service_name", "protocol"]
        "Configured timeout.";
    CHECK_SLO = "rollcall_check_slo_objective_ratio" Gauge Check ["check", "service_name"]
        "Configured objective of a check. The highest of a service is the availability that it should have.";

    SCHEDULER_LAG = "rollcall_scheduler_lag_seconds" Histogram Process []
        "Delay between the scheduled and the actual start of probes.";
    SCHEDULER_SKIPPED = "rollcall_scheduler_skipped_runs_total" Counter Process ["reason"]
        "Skipped probe runs, by reason: the previous run had not finished (overrun), too many probes were in flight in total (saturated) or to the same host (destination), the run was already too late (late), or the daemon was stopping (shutdown).";
    EXTRA_PROBES = "rollcall_scheduler_extra_probes_total" Counter Process ["reason"]
        "Probes outside the regular schedule, by reason: the first of a check with a long interval after its registration or a restart (new), instead of a run that could not take place when it was due (late), to confirm a failure or see whether it lasts (confirm), at the request of the target (asked), because the target closed an idle connection or announced a change (tripwire), or on demand, as by an operator, at the end of maintenance or when another check of the instance recovers (operator).";
    TRIPWIRES = "rollcall_tripwires" Gauge Process []
        "Idle connections held to targets to detect immediately when a process dies.";
    TRIPWIRE_CUTS = "rollcall_tripwire_cuts_total" Counter Process ["result"]
        "Tripwire connections closed by targets, by the result of the probe that followed: well or failed.";
    DETECTION = "rollcall_detection_seconds" Histogram Process ["stage"]
        "Time from the last sign of life of a target until it was critical, as observed by this daemon (observed) and as published to consumers (published). The last sign of life is the last successful probe or, if later, the moment the target closed an idle connection. For a process that dies while such a connection is held this is the actual detection time, otherwise an upper bound.";
    SCHEDULER_QUEUE = "rollcall_scheduler_queue_length" Gauge Process []
        "Checks waiting for their next run.";
    PROBES_IN_FLIGHT = "rollcall_probes_in_flight" Gauge Process ["protocol"]
        "Probes in flight.";
    PROBES_IN_FLIGHT_LIMIT = "rollcall_probes_in_flight_limit" Gauge Process ["protocol"]
        "Maximum number of probes in flight, shared by all protocols (any).";
    PROBE_PANICS = "rollcall_probe_panics_total" Counter Process []
        "Probes that panicked because of a bug in rollcall. They do not count against the target.";
    LOCAL_HEALTH_SCORE = "rollcall_local_health_score" Gauge Process []
        "Health of the daemon itself, from 0 (healthy) to 8 (worst).";
    ABSTAINING = "rollcall_abstaining" Gauge Process []
        "1 while the daemon ignores failures because it does not trust itself or its network, otherwise 0.";
    SELF_SYMPTOMS = "rollcall_self_symptom" Gauge Process ["symptom"]
        "1 while the daemon itself shows the symptom, otherwise 0.";
    PROBE_FAILURES_VOID = "rollcall_probe_failures_void_total" Counter Process ["cause"]
        "Failures that were ignored because the daemon was stalled during the probe (stalled) or abstaining (abstaining).";
    CANARY_DURATION = "rollcall_canary_duration_seconds" Histogram Process []
        "Duration of the successful probes of the daemon's own listener.";
    CANARY_FAILURES = "rollcall_canary_failures_total" Counter Process []
        "Failed probes of the daemon's own listener, for example for lack of file descriptors or ports.";
    ANCHORS = "rollcall_anchors" Gauge Process ["state"]
        "Anchors, which are reference targets known to be healthy, by whether they respond.";
    EVENTS = "rollcall_transitions_total" Counter Process ["from", "to"]
        "Status changes of all checks, by old and new status.";

    DISCOVERY_REFRESHES = "rollcall_discovery_refreshes_total" Counter Process ["source", "result"]
        "Refreshes of instance sources, by result.";
    DISCOVERY_LAST_SUCCESS = "rollcall_discovery_last_success_timestamp_seconds" Gauge Process ["source"]
        "Time of the last successful refresh of an instance source, in seconds since the Unix epoch.";
    REGISTRATIONS = "rollcall_registrations_total" Counter Process ["action"]
        "Instances registered (register), deregistered (deregister), deregistered for being critical too long (expire), and restored after that (restore).";
    DEREGISTRATIONS_HELD = "rollcall_deregistrations_held" Gauge Process []
        "Instances that have been critical long enough to be deregistered, but are kept because their service has no healthy instance, the guard holds a failure, or the daemon doubts itself.";
    PUBLISHED_HELD = "rollcall_published_held" Gauge Process ["by"]
        "Checks whose published status differs from the observed one: critical checks that the guard holds at their previous status (guard), and healthy ones that are kept critical because they are flapping (damping).";
    GUARD_ACTIVE = "rollcall_guard_active" Gauge Process []
        "1 while the mass-failure guard holds any check at its previous status, otherwise 0. Nothing is deregistered in the meantime.";
    GUARD_HOLDS = "rollcall_guard_holds_total" Counter Process ["limit"]
        "Failures held back by the mass-failure guard, by the limit reached: too many of all instances (all), of the service (service) or of the zone (zone), or the daemon doubts itself (doubt).";
    CHECKS_FLAPPING = "rollcall_checks_flapping" Gauge Process []
        "Checks that are flapping.";
    CHECKS_STALE = "rollcall_checks_stale" Gauge Process []
        "Checks whose last result is stale: older than three intervals, unless configured otherwise, plus the timeout.";
    REGISTRATION_CONFLICTS = "rollcall_registration_conflicts_total" Counter Process []
        "Registrations that reused the id of another owner's instance, whether accepted or rejected.";
    BLIND_SPOT = "rollcall_blind_spot" Gauge Process ["blind_spot"]
        "For each state in which an outage could go unnoticed or untold: 1 once it has lasted a minute, 2 once it has hidden outages for five, otherwise 0.";
    CONFIG_RELOAD_SUCCESSFUL = "rollcall_config_last_reload_successful" Gauge Process []
        "1 if the last configuration reload succeeded and its changes are on disk, otherwise 0.";
    CONFIG_RELOAD_TIME = "rollcall_config_last_reload_success_timestamp_seconds" Gauge Process []
        "Time of the last successful configuration reload, in seconds since the Unix epoch.";
    STATE_SAVES = "rollcall_state_saves_total" Counter Process ["result"]
        "Attempts to save the state of all checks to the data directory, by result.";

    REGISTRY_INDEX = "rollcall_registry_index" Gauge Process []
        "Index of the last registry change, as used in `X-Consul-Index`.";
    REGISTRY_ROWS = "rollcall_registry_rows" Gauge Process ["kind"]
        "Nodes, service instances, checks, keys and sessions in the registry, including the daemon's own node, service and check.";
    REGISTRY_CHANGES = "rollcall_registry_changes_total" Counter Process []
        "Registry changes written to disk, including internal ones that clients do not see.";
    REGISTRY_COMMIT_DURATION = "rollcall_registry_commit_duration_seconds" Histogram Process []
        "Time to commit a batch of registry changes to disk with one write and one sync.";
    REGISTRY_COMMIT_FAILURES = "rollcall_registry_commit_failures_total" Counter Process []
        "Commits of registry changes that failed. The changes were rolled back and the clients received an error. Also grows while the files of the registry are missing.";
    REGISTRY_LOG_BYTES = "rollcall_registry_log_bytes" Gauge Process []
        "Size of the log written since the last snapshot, which a restart has to replay; updated on every commit.";
    REGISTRY_SNAPSHOTS = "rollcall_registry_snapshots_total" Counter Process ["result"]
        "Snapshots of the registry, by result. Each one makes older log segments obsolete.";
    SESSIONS_EXPIRED = "rollcall_sessions_expired_total" Counter Process []
        "Sessions that expired because they were not renewed.";
    HEARTBEATS = "rollcall_heartbeats_total" Counter Process []
        "Results received for TTL checks.";
    HEARTBEATS_MISSED = "rollcall_heartbeats_missed_total" Counter Process []
        "TTL checks that expired without a heartbeat.";

    BLOCKING_QUERIES = "rollcall_blocking_queries" Gauge Process []
        "Blocking queries currently waiting for a change.";
    BLOCKING_QUERIES_LIMIT = "rollcall_blocking_queries_limit" Gauge Process []
        "Maximum number of blocking queries waiting at once.";
    BLOCKING_QUERIES_REFUSED = "rollcall_blocking_queries_refused_total" Counter Process ["limit"]
        "Blocking queries rejected because too many were waiting, in total (all) or from one client address (client).";

    CONNECTIONS_REFUSED = "rollcall_connections_refused_total" Counter Process []
        "Connections to the HTTP and gRPC ports that were closed at once because their client address had too many.";
    REQUESTS_REFUSED = "rollcall_requests_refused_total" Counter Process ["kind", "limit"]
        "HTTP requests and gRPC calls refused because their client exceeded its rate or its concurrency, by kind of request.";
    HTTP_REQUESTS = "rollcall_http_requests_total" Counter Process ["handler", "method", "code"]
        "HTTP API requests, by route, method and status code.";
    HTTP_DURATION = "rollcall_http_request_duration_seconds" Histogram Process ["handler"]
        "Time until the response headers of an HTTP API request are sent, by route.";
    GRPC_REQUESTS = "rollcall_grpc_requests_total" Counter Process ["method", "code"]
        "gRPC API calls, by method and status code. A stream counts when it opens, as OK unless it is refused.";
    GRPC_DURATION = "rollcall_grpc_request_duration_seconds" Histogram Process ["method"]
        "Time until the response headers of a gRPC API call are sent, by method.";

    DNS_REQUESTS = "rollcall_dns_requests_total" Counter Process ["query_type", "rcode", "transport"]
        "DNS queries, by query type, response code and transport.";
    DNS_DURATION = "rollcall_dns_request_duration_seconds" Histogram Process ["transport"]
        "Time to answer a DNS query, excluding the network.";

    INCIDENTS_OPEN = "rollcall_incidents_open" Gauge Process []
        "Incidents that have not ended. In a cluster, every daemon counts all of them.";
    INCIDENTS = "rollcall_incidents_total" Counter Process []
        "Incidents that have opened, including those that were later merged into another.";
    DEPENDENCY_PROBLEMS = "rollcall_dependency_problems" Gauge Process ["problem"]
        "Declared dependencies that are ignored: sets of services that depend on each other (cycle), and names of no service (unknown).";

    SERIES = "rollcall_series" Gauge Process ["metric"]
        "Series in this response, by metric; only metrics that grow with the number of checks or targets.";
    SERIES_DROPPED = "rollcall_series_dropped_total" Counter Process ["metric"]
        "Series omitted from responses because their metric reached the configured limit.";
    BUILD_INFO = "rollcall_build_info" Gauge Process ["version", "revision", "rustversion"]
        "Always 1; the labels describe the running build.";

    PROCESS_CPU = "process_cpu_seconds_total" Counter Process []
        "Total user and system CPU time spent in seconds.";
    PROCESS_RESIDENT = "process_resident_memory_bytes" Gauge Process []
        "Resident memory size in bytes.";
    PROCESS_VIRTUAL = "process_virtual_memory_bytes" Gauge Process []
        "Virtual memory size in bytes.";
    PROCESS_FDS = "process_open_fds" Gauge Process []
        "Number of open file descriptors.";
    PROCESS_MAX_FDS = "process_max_fds" Gauge Process []
        "Maximum number of open file descriptors.";
    PROCESS_START = "process_start_time_seconds" Gauge Process []
        "Start time of the process since unix epoch in seconds.";
    PROCESS_THREADS = "process_threads" Gauge Process []
        "Number of OS threads in the process.";
}

/// Renders the table as Markdown, for `docs/reference/metrics.md`.
pub fn markdown() -> String {
    let mut out = String::from(
        "# Metrics\n\n\
         All metrics exposed at `/metrics`. The *Series* column shows what the number of series \
         grows with. This file is generated from `crates/runtime/src/metrics/catalogue.rs`.\n\n",
    );
    table(&[ALL, OBJECTIVES].concat(), &mut out);
    out.push_str(
        "\n## Whole services\n\n\
         Each daemon of a cluster, and each replica of a hub, has these for all services. So take \
         their maximum, and not their sum. Each has at most 10,000 series.\n\n",
    );
    table(SERVICES, &mut out);
    out.push_str(
        "\n## While something fails\n\n\
         The [dashboards](../../dashboards/README.md) list [incidents](../incidents.md) and failing \
         targets from these. Of the output of a probe, a cause has only the first few words.\n\n",
    );
    table(FAILURES, &mut out);
    out.push_str(
        "\n## Scheduled jobs\n\n\
         A [job](../recipes.md#a-scheduled-job) that reports when it begins also has these metrics.\n\n",
    );
    table(JOBS, &mut out);
    out.push_str("\n## With TLS\n\nA daemon whose listeners use TLS also has these metrics.\n\n");
    table(TLS, &mut out);
    out.push_str(
        "\n## In a cluster\n\nA member of a [cluster](../cluster.md) also has these metrics.\n\n",
    );
    table(CLUSTER, &mut out);
    out.push_str(
        "\n## In Kubernetes\n\n\
         An agent also has these metrics, and [more labels](kubernetes.md#names-and-labels) on the \
         series of what it discovers.\n\n",
    );
    table(KUBERNETES, &mut out);
    out.push_str(
        "\n## Calls to other systems\n\n\
         A daemon has these metrics for its [alerts and webhooks](../alerts.md), \
         [lists of targets](discovery.md) and [trace collector](traces.md).\n\n",
    );
    table(OUTBOUND, &mut out);
    out.push_str(
        "\n## Counters that appear with their first event\n\n\
         Some series, such as that of a status code, exist only once they have counted something. \
         `increase()` and `rate()` would miss those first events. So Prometheus first gets such a \
         series as 0, and gets its value one scrape later. With several Prometheus servers, the value \
         follows once each has seen the 0, or has not scraped for 150 s.\n\n\
         rollcall knows a Prometheus by the header `X-Prometheus-Scrape-Timeout-Seconds`, and tells \
         servers apart by their addresses. Other clients, such as `curl`, always get the values.\n\n\
         Series that appear with their check or target are not delayed. `increase()` misses what \
         they count before their first scrape.\n",
    );
    out
}

fn table(families: &[&Family], out: &mut String) {
    out.push_str("| Metric | Type | Labels | Series | Description |\n|---|---|---|---|---|\n");
    for family in families {
        let labels = family.labels.iter().map(|l| format!("`{l}`")).collect::<Vec<_>>().join(" ");
        writeln!(
            out,
            "| `{}` | {} | {labels} | {} | {} |",
            family.name,
            family.kind.as_str(),
            family.class.as_str(),
            family.help
        )
        .expect("a String takes all that is written to it");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Labels that Prometheus adds to targets. If a series has one of them, it is renamed on
    /// scrape.
    const RESERVED: &[&str] = &[
        "job",
        "instance",
        "service",
        "namespace",
        "pod",
        "container",
        "endpoint",
        "node",
        "le",
        "quantile",
        "region",
        "zone",
        "cluster",
        "env",
        "environment",
        "type",
        "dc",
        "owner",
    ];

    fn all() -> Vec<&'static Family> {
        [ALL, OBJECTIVES, SERVICES, FAILURES, JOBS, KUBERNETES, OUTBOUND, TLS, CLUSTER].concat()
    }

    #[test]
    fn names_follow_the_rules_of_promlint() {
        for family in all() {
            let counter = family.kind == Kind::Counter;
            assert_eq!(counter, family.name.ends_with("_total"), "{}", family.name);
            assert!(family.help.ends_with('.'), "{}", family.name);
            assert!(
                family.name.bytes().all(|b| b.is_ascii_lowercase() || b == b'_'),
                "{}",
                family.name
            );
        }
    }

    #[test]
    fn names_are_unique() {
        let mut names: Vec<_> = all().iter().map(|family| family.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), all().len());
    }

    #[test]
    fn no_label_collides_with_a_target_label() {
        for family in all() {
            for label in family.labels {
                assert!(!RESERVED.contains(label), "{} has label {label}", family.name);
            }
        }
    }

    #[test]
    fn histograms_never_carry_the_target() {
        for family in ALL.iter().filter(|family| family.kind == Kind::Histogram) {
            assert!(!family.labels.contains(&"target"), "{}", family.name);
        }
    }
}
