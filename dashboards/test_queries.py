#!/usr/bin/env python3
"""Ask the dashboards' queries of made-up series, with promtool and the shipped recording rules.

usage: test_queries.py [unittest's arguments]
"""

import json
import re
import subprocess
import tempfile
import unittest
from operator import itemgetter
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
RULES = HERE.parent / "alerts" / "rollcall.rules.yml"
DAY = 86400
RANGES = {"__range": "1h", "__interval": "1m", "__rate_interval": "4m"}

Json = dict[str, Any]
Labels = dict[str, str]
Row = tuple[Labels, float]


def load(name: str) -> Json:
    board: Json = json.loads((HERE / f"rollcall-{name}.json").read_text("utf-8"))
    return board


def panel(name: str, title: str) -> Json:
    found: Json = next(it for it in load(name)["panels"] if it["title"] == title)
    return found


def query(name: str, title: str) -> str:
    return str(panel(name, title)["targets"][0]["expr"])


def annotations(name: str) -> dict[str, str]:
    """The queries of a dashboard's annotations, by their names."""
    notes = load(name)["annotations"]["list"]
    return {it["name"]: it["expr"] for it in notes if "expr" in it}


def column(shown: Json, name: str) -> Json:
    """The settings of a column or series, by their ids."""
    return {
        setting["id"]: setting["value"]
        for override in shown["fieldConfig"]["overrides"]
        if override["matcher"]["options"] == name
        for setting in override["properties"]
    }


def selector(labels: Labels) -> str:
    return "{" + ", ".join(f'{name}="{it}"' for name, it in labels.items()) + "}"


def series(metric: str, values: float | str = 1, **labels: str) -> Json:
    """A series of one daemon, with a sample each minute. A number lasts for an hour."""
    own = {"job": "rollcall", "instance": "a:8500"} | labels
    return {
        "series": metric + selector(own),
        "values": values if isinstance(values, str) else f"{values}x60",
    }


def failure(service: str, since: int, incident: str) -> list[Json]:
    """The series of a service with a critical target."""
    check = {"service_name": service, "check": "tcp", "target_namespace": "shop"}
    target = check | {"target": service, "target_node": "n1"}
    return [
        series("rollcall_targets", 1, state="critical", **check),
        series("rollcall_target_healthy", 0, **target),
        series("rollcall_target_failing_timestamp_seconds", since, **target),
        series(
            "rollcall_service_failing_timestamp_seconds",
            since,
            service_name=service,
            incident=incident,
            cause=f"why {service}. More",
        ),
    ]


def incident(service: str, since: int, **labels: str) -> list[Json]:
    """The series of an incident that has the name of its first service."""
    labels |= {"incident": service, "services": service, "cause": f"why {service}"}
    start = series("rollcall_incident_start_timestamp_seconds", since, **labels)
    return [start, *failure(service, since, service)]


def alert(name: str, service: str, since: int | None) -> list[Json]:
    """A direct alert. A daemon of an older release does not tell since when."""
    labels = {"alert": name, "service_name": service}
    found = [series("rollcall_alert_delivered", 1, **labels)]
    if since is not None:
        found.append(series("rollcall_alert_start_timestamp_seconds", since, **labels))
    return found


DAEMON = [series("rollcall_build_info"), series("up")]
OUTAGE = [
    *incident("db", 100, severity="critical"),
    *failure("api", 110, "db"),
    series("rollcall_service_follows", service_name="api", dependency="db"),
]
OF_AN_OLDER_RELEASE = incident("old", 200)
WARNING = incident("search", 300, severity="warning")
ALL = [*DAEMON, *OUTAGE, *OF_AN_OLDER_RELEASE, *WARNING]


class Case(unittest.TestCase):
    def answers(
        self, given: list[Json], expr: str, rows: list[Row], at: str = "10m"
    ) -> None:
        """The query has these rows, with every variable set to All."""
        filled = re.sub(r"\$([a-z_]+)", lambda it: RANGES.get(it[1], ".+"), expr)
        wanted = [{"labels": selector(it), "value": value} for it, value in rows]
        asked = {"expr": filled, "eval_time": at, "exp_samples": wanted}
        test = {"interval": "1m", "input_series": given, "promql_expr_test": [asked]}
        suite = {
            "rule_files": [str(RULES)] if ":rollcall_" in expr else [],
            "evaluation_interval": "1m",
            "tests": [test],
        }
        with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
            json.dump(suite, file)
            file.flush()
            command = ["promtool", "test", "rules", file.name]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def lists(
        self, name: str, title: str, given: list[Json], rows: list[Row], colours: str
    ) -> None:
        """A table has these rows in this order, and its first column these colours."""
        self.answers(given, query(name, title), rows)
        table = panel(name, title)
        renamed = table["transformations"][-1]["options"]["renameByName"]
        label = {shown: label for label, shown in renamed.items()}
        keys = table["options"]["sortBy"]
        cells: list[Json] = [{**labels, "Value": value} for labels, value in rows]
        order = cells[::-1]
        for key in reversed(keys):
            by = itemgetter(label[key["displayName"]])
            order.sort(key=by, reverse=key["desc"])
        self.assertEqual(order, cells)
        first = keys[0]["displayName"]
        mapped = column(table, first)["mappings"][0]["options"]
        drawn = [mapped[it[label[first]]]["color"] for it in cells]
        self.assertEqual(drawn, colours.split())


class WorstFirst(Case):
    def test_incidents(self) -> None:
        ranks = [("1 outage", "db"), ("3 failing", "old"), ("4 warning", "search")]
        for name in "overview", "kubernetes", "daemon", "incident":
            label = "state" if name == "incident" else "severity"
            rows: list[Row] = [
                (
                    {label: rank, "incident": it, "services": it, "cause": f"why {it}"},
                    100_000 * nth,
                )
                for nth, (rank, it) in enumerate(ranks, 1)
            ]
            with self.subTest(name):
                self.lists(name, "Incidents", ALL, rows, "red red orange")

    def test_incidents_of_a_hub(self) -> None:
        condition = "rollcall_workload_condition_timestamp_seconds"
        for verdict in (
            series(condition, service_name="db", target_namespace="shop"),
            series(condition, service_name="db"),
            series(
                "rollcall_node_condition_timestamp_seconds",
                service_name="db",
                target_node="n1",
            ),
        ):
            start, *_, failing = incident("db", 100, severity="critical")
            row = {"incident": "db", "services": "db", "cause": "why db"}
            rows: list[Row] = [({"severity": "1 outage", **row}, 100_000)]
            given = [*DAEMON, start, failing, verdict]
            self.lists("kubernetes", "Incidents", given, rows, "red")

    def test_an_outage_of_several_services_leads(self) -> None:
        wide = {"incident": "zone", "services": "a, b and 2 more", "cause": "why"}
        start = "rollcall_incident_start_timestamp_seconds"
        given = [*DAEMON, *OUTAGE, series(start, 50, severity="critical", **wide)]
        single = {"incident": "db", "services": "db", "cause": "why db"}
        rows: list[Row] = [
            (wide | {"severity": "0 outage"}, 50_000),
            (single | {"severity": "1 outage"}, 100_000),
        ]
        self.lists("overview", "Incidents", given, rows, "red red")

    def test_the_worse_of_two_daemons_counts(self) -> None:
        other = incident("db", 50, severity="warning", instance="b:8500")[0]
        row = {"incident": "db", "services": "db", "cause": "why db"}
        rows: list[Row] = [(row | {"severity": "1 outage"}, 100_000)]
        self.lists("overview", "Incidents", [*DAEMON, *OUTAGE, other], rows, "red")

    def test_an_outage_that_is_over_follows_a_warning(self) -> None:
        over = incident("db", 400, severity="critical")[0] | {"values": "400 400 stale"}
        rows: list[Row] = [
            ({"state": rank, "incident": it, "services": it, "cause": f"why {it}"}, at)
            for rank, it, at in [
                ("4 warning", "search", 300_000),
                ("7 ended", "db", 400_000),
            ]
        ]
        given = [*DAEMON, *WARNING, over]
        self.lists("incident", "Incidents", given, rows, "orange green")

    def test_services_and_targets(self) -> None:
        ranks = [
            ("1 outage", "db", "db", 100_000),
            ("2 affected", "api", "db", 110_000),
            ("3 failing", "old", "old", 200_000),
            ("4 warning", "search", "search", 300_000),
        ]
        colours = "red red red orange"
        rows: list[Row] = [
            ({"state": rank, "service_name": it, "cause": f"why {it}. More"}, since)
            for rank, it, _, since in ranks
        ]
        self.lists("incident", "Services", ALL, rows, colours)
        for name in "overview", "incident", "check", "target", "kubernetes":
            rows = []
            for rank, it, of, since in ranks:
                row = {"severity": rank, "target": it, "check": "tcp", "incident": of}
                row["cause"] = f"why {it}"
                in_cluster = name == "kubernetes"
                row |= {"target_node": "n1"} if in_cluster else {"service_name": it}
                rows.append((row, since))
            with self.subTest(name):
                self.lists(name, "Failing targets", ALL, rows, colours)

    def test_direct_alerts_have_a_severity_and_a_time(self) -> None:
        given = [
            *ALL,
            *alert("RollcallCheckDown", "db", 100),
            *alert("RollcallTargetDown", "search", 300),
            *alert("RollcallTargetDown", "old", None),
        ]
        rows: list[Row] = [
            ({"severity": how, "alertname": it, "about": of, "sender": "rollcall"}, at)
            for how, it, of, at in [
                ("critical", "RollcallCheckDown", "db    a:8500", 100_000),
                ("warning", "RollcallTargetDown", "search    a:8500", 300_000),
                ("warning", "RollcallTargetDown", "old    a:8500", 0),
            ]
        ]
        for name in "overview", "kubernetes":
            with self.subTest(name):
                self.lists(name, "Alerts", given, rows, "red orange orange")

    def test_an_alert_of_a_rule_names_its_subject_once(self) -> None:
        page = {"service_name": "db", "service": "db", "instance": "db"}
        node = {"node": "n1", "instance": "n1"}
        given = [*DAEMON]
        rows: list[Row] = []
        for name, severity, labels, about in [
            ("RollcallCheckDown", "critical", page, "db"),
            ("RollcallNodeUnreachable", "warning", node, "n1"),
        ]:
            kind = {"alertname": name, "severity": severity}
            given.append(series("ALERTS", 1, alertstate="firing", **kind, **labels))
            rows.append((kind | {"about": about}, 0))
        for name in "overview", "kubernetes":
            with self.subTest(name):
                self.lists(name, "Alerts", given, rows, "red orange")

    def test_a_direct_alert_is_critical_in_a_certificate_s_last_days(self) -> None:
        for days, severity in (11, "warning"), (2, "critical"):
            of = {"service_name": "shop"}
            given = [
                *alert("RollcallCertificateExpiry", "shop", 100),
                series(
                    "rollcall_target_cert_expiry_timestamp_seconds", days * DAY, **of
                ),
                series("rollcall_target_cert_lifetime_seconds", 90 * DAY, **of),
            ]
            expr = f"count by (severity) (\n{query('overview', 'Alerts')}\n)"
            self.answers(given, expr, [({"severity": severity}, 1)])


class Warnings(Case):
    def test_a_tile_is_orange_if_it_counts_only_warnings(self) -> None:
        mild = [*DAEMON, *WARNING, *alert("RollcallTargetDown", "search", 300)]
        page = alert("RollcallCheckDown", "db", 100)
        for name, title in [
            ("overview", "Open incidents"),
            ("overview", "Targets unhealthy"),
            ("overview", "Firing alerts"),
            ("kubernetes", "Pods unhealthy"),
        ]:
            with self.subTest(title):
                expr = query(name, title)
                self.answers(mild, expr, [({"worst": "warning"}, 1)])
                for worse in (
                    incident("db", 100, severity="critical"),
                    incident("db", 1),
                ):
                    self.answers([*mild, *worse, *page], expr, [({}, 2)])
                tile = panel(name, title)
                legend = tile["targets"][0]["legendFormat"]
                own = column(tile, legend.replace("{{worst}}", "warning"))
                self.assertEqual(own["thresholds"]["steps"][-1]["color"], "orange")

    def test_a_warning_has_its_own_state_in_the_timeline(self) -> None:
        rows: list[Row] = [
            ({"service_name": it, "check": "tcp"}, 0.25 if it == "search" else 0)
            for it in ("db", "api", "old", "search")
        ]
        self.answers(ALL, query("overview", "Check health"), rows)

    def test_graphs_mark_warnings_apart_from_outages(self) -> None:
        marks = {"Outages": ("red", ["db", "old"]), "Warnings": ("orange", ["search"])}
        for name in "overview", "incident", "check", "target", "slo", "kubernetes":
            notes = {it["name"]: it for it in load(name)["annotations"]["list"]}
            for title, (colour, services) in marks.items():
                with self.subTest(f"{name}, {title}"):
                    self.assertEqual(notes[title]["iconColor"], colour)
                    expr = f"group by (services) ({notes[title]['expr']})"
                    self.answers(ALL, expr, [({"services": it}, 1) for it in services])


class Figures(Case):
    def budget(self, objective: float, failing: str) -> list[Json]:
        """A new check with one target."""
        of = {"service_name": "db", "check": "tcp"}
        return [
            series("rollcall_check_slo_objective_ratio", objective, **of),
            series("rollcall_check_observed_seconds_total", "0+60x60", **of),
            series("rollcall_check_failing_seconds_total", failing, **of),
        ]

    def service(self, downtime: str, instance: str = "a:8500") -> list[Json]:
        """What a daemon that sees the service whole adds."""
        of = {"service_name": "db", "instance": instance}
        return [
            series("rollcall_service_observed_seconds_total", "0+60x60", **of),
            series("rollcall_service_downtime_seconds_total", downtime, **of),
        ]

    def row(self, given: list[Json], cells: dict[str, float]) -> None:
        """The SLO table has only the row of db, with these cells to three decimals."""
        table = panel("slo", "Services (30d)")
        names = table["transformations"][-1]["options"]["renameByName"]
        exprs = {names[f"Value #{it['refId']}"]: it["expr"] for it in table["targets"]}
        for name, value in cells.items():
            with self.subTest(name):
                rows: list[Row] = [({"service_name": "db"}, round(1000 * value))]
                self.answers(given, f"round(1000 * ({exprs[name]}))", rows)

    def test_three_minutes_of_a_new_service_spend_three_minutes(self) -> None:
        down = "0 0 0 60 120 180x55"
        cells = {"Objective": 0.99, "Availability": 0.7, "Budget left": 0.993}
        cells |= {"Downtime": 180, "Burn rate 1h": 30, "Alerts": 0}
        self.row(self.budget(0.99, down), cells | {"Counted by": 0})
        hubs = [*self.service(down, "hub-1"), *self.service(down, "hub-2")]
        self.row(hubs, cells | {"Counted by": 1})

    def test_no_less_than_nothing_is_left(self) -> None:
        given = self.budget(0.9999, "0+60x60")
        self.row(given, {"Budget left": 0})
        self.row([*given, *self.service("0+60x60")], {"Budget left": 0})

    def test_a_dead_replica_costs_nothing(self) -> None:
        by_check = self.budget(0.999, "0+15x60")
        given = [*by_check, *self.service("0x60")]
        cells = {"Objective": 0.999, "Availability": 1, "Budget left": 1}
        self.row(given, cells | {"Downtime": 0, "Burn rate 1h": 0})
        graph = query("slo", "Burn rate 1h")
        self.answers(given, graph, [({"service_name": "db"}, 0)])
        tile = f"round(100 * ({query('overview', 'Availability')}))"
        self.answers(given, tile, [({}, 100)])
        self.answers(by_check, tile, [({}, 75)])

    def test_a_service_shows_its_worst_alert(self) -> None:
        given = self.service("0x60")
        burn = {"alertname": "RollcallErrorBudgetBurn", "alertstate": "firing"}
        for rank, severity in (1, "warning"), (2, "critical"):
            given.append(series("ALERTS", service_name="db", severity=severity, **burn))
            self.row(given, {"Alerts": rank})
        self.row([*given, *alert("RollcallCheckDown", "db", 100)], {"Alerts": 3})
        self.answers(given, f"count({annotations('slo')['Firing alerts']})", [({}, 2)])

    def test_a_percentile_is_not_above_the_slowest_probe(self) -> None:
        of = {"service_name": "db", "check": "tcp"}
        name = "rollcall_probe_duration_seconds"
        # The ten probes of each minute, the one that a scrape sees, and the p99 in ms.
        for probes, seen, shown in [
            ([0.109] * 10, 0.109, 109),
            ([1.4] * 10, 1.4, 1400),
            ([1.4] * 10, None, 1400),
            ([0.05] * 9 + [1.4], 1.4, 1400),
            ([0.05] * 9 + [1.4], 0.05, 1000),
            ([2.5] * 10, 2.5, 2485),
        ]:
            given = [
                series(f"{name}_sum", f"0+{sum(probes)}x60", **of),
                series(f"{name}_count", "0+10x60", **of),
            ]
            for le in "0.1", "0.25", "1.0", "2.5", "+Inf":
                count = sum(it <= float(le) for it in probes)
                given.append(series(f"{name}_bucket", f"0+{count}x60", le=le, **of))
            if seen:
                last = "rollcall_target_last_probe_duration_seconds"
                given.append(series(last, seen, target="db", **of))
            p99 = panel("check", "Probe duration and timeout")["targets"][2]["expr"]
            for expr in p99, query("overview", "p99 duration by check"):
                with self.subTest(probes=probes, seen=seen):
                    self.answers(given, f"round(1000 * sum({expr}))", [({}, shown)])

    def test_an_incident_has_an_end_and_a_length(self) -> None:
        over = incident("db", 30)[0] | {"values": "_ 30x3 stale"}
        given = [*DAEMON, *WARNING, over]
        _, end, length = panel("incident", "Incidents")["targets"]
        db, search = {"incident": "db"}, {"incident": "search"}
        self.answers(given, end["expr"], [(db, 240_000), (search, 0)])
        self.answers(given, length["expr"], [(db, 210), (search, 300)])

    def test_reloads_versions_and_changes_are_marked(self) -> None:
        loaded = "rollcall_config_last_reload_success_timestamp_seconds"
        change = {"service_name": "db", "change": "version from 1.4 to 1.5"}
        given = [
            series("process_start_time_seconds", 0),
            series(loaded, "1x7 450x9"),
            series("rollcall_build_info", "1x9 stale", version="1"),
            series("rollcall_build_info", "_x10 1x9", version="2"),
            series("rollcall_service_change_timestamp_seconds", "_x9 500x9", **change),
        ]
        marks: dict[str, Row] = {
            "Reloads": ({"instance": "a:8500"}, 450_000),
            "New versions": ({"job": "rollcall", "version": "2"}, 1),
            "Changes": (change, 500_000),
        }
        for name in "overview", "incident", "check", "target", "slo", "kubernetes":
            notes = annotations(name)
            for title, row in marks.items():
                with self.subTest(f"{name}, {title}"):
                    self.answers(given, notes[title], [row])
                    self.answers(given, notes[title], [], at="0m")
        self.answers(given, notes["New versions"], [], at="12m")

    def test_a_slow_service_is_orange(self) -> None:
        check = {"service_name": "db", "check": "tcp"}
        well = [
            series("rollcall_targets", 1, state="passing", **check),
            series("rollcall_target_healthy", 1, target="db", **check),
        ]
        self.answers(well, query("overview", "Slow"), [({}, 0)])
        for slow in (
            series("rollcall_targets", 1, state="warning", **check),
            series("rollcall_service_warning", 1, service_name="db"),
        ):
            given = [*well, slow]
            self.answers(given, query("overview", "Slow"), [({}, 1)])
            self.answers(given, query("overview", "Check health"), [(check, 0.25)])
        tile = panel("overview", "Slow")["fieldConfig"]["defaults"]
        self.assertEqual(tile["thresholds"]["steps"][-1]["color"], "orange")

    def test_a_certificate_has_days(self) -> None:
        of = {"service_name": "shop", "check": "tls", "target": "shop"}
        end = 600 + 11 * DAY
        given = [series("rollcall_target_cert_expiry_timestamp_seconds", end, **of)]
        self.answers(given, query("overview", "Certificates by expiry"), [(of, 11)])
        self.answers(given, query("target", "Certificate expires in"), [({}, 11)])
        table = column(panel("overview", "Certificates by expiry"), "Expires in")
        tile = panel("target", "Certificate expires in")["fieldConfig"]["defaults"]
        self.assertEqual({table["unit"], tile["unit"]}, {"suffix: days"})

    def test_a_job_that_has_not_been_due_is_not_unknown(self) -> None:
        given = [
            series("rollcall_targets", 1, check=it, protocol="ttl", state="unknown")
            for it in ("heartbeat", "service:web")
        ]
        self.answers(given, query("overview", "Targets unknown"), [({}, 1)])

    def test_a_target_in_warning_is_not_called_healthy(self) -> None:
        check = {"service_name": "login", "check": "http"}
        pod = {"target_namespace": "shop", "target_node": "n1"}
        given = [
            series("rollcall_targets", 1, state="passing", **check),
            series("rollcall_targets", 1, state="warning", **check),
            series("rollcall_target_healthy", 1, target="fast", **check),
            series("rollcall_target_healthy", 1, target="slow", **check, **pod),
            series("rollcall_target_warning", 1, target="slow", **check, **pod),
        ]
        slow: Row = ({"target": "slow"}, 0.25)
        self.answers(given, query("overview", "Targets healthy"), [({}, 1)])
        note = {"note": "No target is known to fail, but some are in warning"}
        for name in ("overview", "check", "target", "kubernetes"):
            self.answers(given, query(name, "Failing targets"), [(note, 0)])
        shown: dict[tuple[str, str], list[Row]] = {
            ("overview", "Check health"): [(check, 0.25)],
            ("check", "Targets"): [slow, ({"target": "fast"}, 1)],
            ("target", "State"): [slow],
        }
        for place, rows in shown.items():
            self.answers(given, query(*place), rows)
            words = panel(*place)["fieldConfig"]["defaults"]["mappings"][0]["options"]
            self.assertEqual(words["0.25"]["text"], "Warning")

    def test_a_probe_that_fails_has_a_cause(self) -> None:
        causes: dict[str, dict[str, float]] = {
            "its certificate has expired": {"ssl_earliest_cert_expiry": 1},
            "it answers with HTTP status 503": {"http_status_code": 503},
            "its answer does not match": {
                "http_status_code": 200,
                "failed_due_to_regex": 1,
            },
            "the module rejects its answer with HTTP status 302": {
                "http_status_code": 302
            },
            "it does not answer in time": {"duration_seconds": 5, "timeout_seconds": 5},
            "its name does not resolve": {"ip_protocol": 0, "http_status_code": 0},
            "no HTTP answer: the connection or TLS fails": {"http_status_code": 0},
            "not exported; add debug=true to the request for /probe": {},
        }
        given = [
            series(f"probe_{metric}", value, instance=str(nth))
            for nth, values in enumerate(causes.values())
            for metric, value in (values | {"success": 0}).items()
        ]
        rows: list[Row] = [
            ({"job": "rollcall", "instance": str(nth), "cause": cause}, 0)
            for nth, cause in enumerate(causes)
        ]
        self.answers(given, query("blackbox", "Failing targets"), rows)


if __name__ == "__main__":
    unittest.main()
