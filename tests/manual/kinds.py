"""Tells by its language and its first keys which program reads a block of the manual."""

import functools
import json
import re

import readers
import yaml
from pages import ROOT
from pods import kubernetes
from programs import run

# Languages of blocks that are no configuration. PromQL has a test of its own.
NO_CONFIGURATION = {"console", "markdown", "promql", "python", "rust", "sh", "text"}

# A key at the top of a YAML mapping that neither rollcall nor the chart has.
MAPPINGS = {
    "modules": readers.blackbox_modules,
    "basic_auth_users": readers.blackbox_web,
    "tls_server_config": readers.blackbox_web,
    "global": readers.prometheus,
    "scrape_configs": readers.prometheus,
    "scheme": readers.scrape_job,
    "groups": readers.rules,
    "route": readers.routes,
    "metadata": kubernetes,
    "spec": kubernetes,
}


@functools.cache
def settings():
    return json.loads(run(ROOT, "rollcall", "schema"))["properties"]


@functools.cache
def chart_values():
    return yaml.safe_load((readers.CHART / "values.yaml").read_text())


def is_for_chart(key, value):
    """The chart shares some keys with rollcall, such as `cluster`, but not those below them."""
    if key in settings() and key in chart_values():
        return isinstance(value, dict) and value.keys() <= chart_values()[key].keys()
    return key in chart_values()


def first_keys(value):
    is_list_of_mappings = isinstance(value, list) and value and isinstance(value[0], dict)
    return value[0].keys() if is_list_of_mappings else set()


def of_yaml(text):
    # Its anchors are in another file, so it is no document by itself.
    if re.search(r"(?m)^\s+(slack|pagerduty|email|webhook)_configs:", text):
        return readers.receivers
    document = yaml.safe_load(text)
    if isinstance(document, list):
        return readers.scrape_jobs if "job_name" in first_keys(document) else readers.checks
    if not isinstance(document, dict):
        return None
    if "provider" in first_keys(document.get("metrics")) or "type" in first_keys(
        document.get("webhooks")
    ):
        return readers.only_yaml
    if "configs" in document:
        return readers.compose
    if any(is_for_chart(*item) for item in document.items()):
        return readers.helm
    if document.keys() & settings().keys():
        return readers.rollcall
    return next((MAPPINGS[key] for key in document if key in MAPPINGS), None)


def of_json(text):
    document = json.loads(text.replace("{…}", "{}"))
    if "targets" in first_keys(document):
        return readers.targets
    top = document[0] if isinstance(document, list) else document
    if any(
        isinstance(top.get(key), dict | list) for key in ("service", "services", "check", "checks")
    ):
        return readers.service_json
    # Listings, probes, maintenance, events and incidents.
    if top.keys() & {"instances", "outcome", "until", "sequence", "incidents"}:
        return readers.only_json
    return None


def of_hcl(text):
    return readers.consul_policy if re.search(r"\bpolicy\s*=", text) else readers.service_hcl


def reader_of(block):
    match block.language:
        case "yaml":
            reader = of_yaml(block.text)
        case "json":
            reader = of_json(block.text)
        case "hcl":
            reader = of_hcl(block.text)
        case "toml" if block.text.startswith("[dependencies]"):
            reader = readers.cargo_dependencies
        case "nginx":
            reader = readers.nginx
        case _:
            reader = None
    assert reader, (
        "no program is known to read this: give it a language, or add it to tests/manual/kinds.py"
    )
    return reader
