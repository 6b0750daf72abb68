"""Gives an example to the program that reads it.

Each function takes an empty folder and the text, and raises AssertionError if that is refused.
"""

import json
import re
import shutil
import textwrap
import tomllib

import yaml
from pages import ROOT
from programs import Background, eventually, run
from supplies import supply

CHART = ROOT / "deploy/helm/rollcall"


def nested(head, text):
    return f"{head}\n{textwrap.indent(textwrap.dedent(text), '      ')}"


def rollcall(folder, text):
    document = yaml.safe_load(text)
    # Limits of an identity are a warning unless it exists.
    if "auth" not in document and (names := document.get("limits", {}).get("identities")):
        tokens = [{"name": name, "role": "reader", "token_file": f"{name}.token"} for name in names]
        text += f"\nauth: {json.dumps({'tokens': tokens})}"
    # Whether pings are allowed depends on the host.
    strict = [] if "icmp" in text else ["--strict"]
    run(folder, "rollcall", "validate", *strict, "--config", supply(folder, text))


def interpolate(text, variables):
    """As Compose does, for the one form that stops it if the variable is not set."""
    text = re.sub(r"\$\{(\w+):\?[^}]+\}", lambda match: variables[match[1]], text)
    assert "$" not in text, "a variable is not of the form ${NAME:?message}"
    return text


def compose(folder, text):
    """Only the configurations in it, with a URL for each variable."""
    variables = dict.fromkeys(re.findall(r"\$\{(\w+)", text), "https://example.org/")
    for config in yaml.safe_load(interpolate(text, variables))["configs"].values():
        rollcall(folder, config["content"])


def checks(folder, text):
    # The instance has a check of its own, since those of the example may all go to a URL.
    instance = "{ address: 10.0.0.1, port: 8080, checks: [{ id: own, tcp: {} }] }"
    service = f"services:\n  - name: a\n    instances: [{instance}]\n    checks:"
    rollcall(folder, nested(service, text))


def service_json(folder, text):
    run(folder, "rollcall", "validate", "--strict", supply(folder, text, "service.json"))


def service_hcl(folder, text):
    (folder / "service.hcl").write_text(text)
    run(folder, "rollcall", "validate", "--strict", "service.hcl")


def targets(folder, text):
    (folder / "targets.json").write_text(text)
    scrape_job(folder, "file_sd_configs: [{ files: [targets.json] }]")
    rollcall(folder, "discovery: [{ name: a, files: [targets.json], checks: [tcp: {}] }]")


def blackbox_modules(folder, text):
    run(folder, "rollcall", "blackbox", "--config.check", f"--config.file={supply(folder, text)}")


def blackbox_web(folder, text):
    """`--config.check` does not read this file, so the server is started."""
    (folder / "blackbox.yml").write_text("modules: { tcp: { prober: tcp } }")
    name = supply(folder, text)
    run(folder, "promtool", "check", "web-config", name)
    options = ["--web.listen-address=127.0.0.1:9115", f"--web.config.file={name}"]
    url = f"{'https' if 'tls_server_config' in text else 'http'}://127.0.0.1:9115/-/healthy"
    with Background(folder, "rollcall", "blackbox", *options) as server:
        server.await_answer("--insecure", url)


def helm(folder, text):
    """Also validates the configurations that the chart makes of the values."""
    (folder / "values.yaml").write_text(text)
    objects = yaml.safe_load_all(run(folder, "helm", "template", CHART, "--values=values.yaml"))
    maps = [one.get("data", {}) for one in objects if one and one["kind"] == "ConfigMap"]
    configurations = [data["rollcall.yml"] for data in maps if "rollcall.yml" in data]
    assert configurations, "the chart makes no rollcall.yml"
    for configuration in configurations:
        rollcall(folder, configuration)


def prometheus(folder, text):
    name = supply(folder, text)
    if "kubernetes_sd_configs" not in text:
        run(folder, "promtool", "check", "config", name)
        return
    # Debian's promtool lacks that discovery, and conda-forge has only the server.
    options = [f"--config.file={name}", "--web.listen-address=127.0.0.1:9090"]
    with Background(folder, "prometheus-with-discovery", *options) as server:
        server.await_answer("--fail", "http://127.0.0.1:9090/-/ready")


def scrape_jobs(folder, text):
    prometheus(folder, nested("scrape_configs:", text))


def scrape_job(folder, text):
    prometheus(folder, nested("scrape_configs:\n    - job_name: a", text))


def rules(folder, text):
    (folder / "rules.yml").write_text(text)
    run(folder, "promtool", "check", "rules", "rules.yml")


def receivers(folder, text):
    """In the shipped configuration, whose anchors they use, and beside its receivers."""
    shipped = (ROOT / "alerts/alertmanager.yml").read_text()
    added = textwrap.indent(textwrap.dedent(text).replace("- name: ", "- name: example-"), "  ")
    (folder / "alertmanager.yml").write_text(f"{shipped}\n{added}")
    shutil.copy(ROOT / "alerts/alertmanager.tmpl", folder)
    run(folder, "amtool", "check-config", "alertmanager.yml")


def routes(folder, text):
    """Before the shipped routes, whose receivers they name."""
    shipped = yaml.safe_load((ROOT / "alerts/alertmanager.yml").read_text())
    shipped["route"]["routes"][:0] = yaml.safe_load(text)["route"]["routes"]
    (folder / "alertmanager.yml").write_text(yaml.safe_dump(shipped))
    shutil.copy(ROOT / "alerts/alertmanager.tmpl", folder)
    run(folder, "amtool", "check-config", "alertmanager.yml")


def consul_policy(folder, text):
    (folder / "policy.hcl").write_text(text)
    settings = 'disable_update_check = true, acl { enabled = true, tokens { master = "t" } }'
    create = ["consul", "acl", "policy", "create", "-token=t"]
    with Background(
        folder, "consul", "agent", "-dev", "-node=a", "-bind=127.0.0.1", f"-hcl={settings}"
    ):
        eventually(lambda: run(folder, *create, "-name=empty"))
        run(folder, *create, "-name=example", "-rules=@policy.hcl")


def nginx(folder, text):
    kinds = ("client_body", "fastcgi", "proxy", "scgi", "uwsgi")
    own = "access_log off; " + " ".join(f"{kind}_temp_path {folder}/{kind};" for kind in kinds)
    server = f"server {{ listen 127.0.0.1:8080;\n{text}}}"
    (folder / "nginx.conf").write_text(
        f"pid pid; error_log stderr; events {{}} http {{ {own} {server} }}"
    )
    run(folder, "nginx", "-t", "-e", "stderr", "-p", folder, "-c", "nginx.conf")


def cargo_dependencies(_, text):
    """Those with a path name a package of a clone called `rollcall`."""
    for name, source in tomllib.loads(text)["dependencies"].items():
        if isinstance(source, dict) and "path" in source:
            manifest = ROOT / source["path"].partition("rollcall")[2].lstrip("/") / "Cargo.toml"
            assert manifest.exists(), f"there is no {manifest}"
            assert tomllib.loads(manifest.read_text())["package"]["name"] == name, (
                f"{name} is not there"
            )


def only_json(_, text):
    """What the daemon writes. An object may be abbreviated."""
    json.loads(text.replace("{…}", "{}"))


def only_yaml(_, text):
    """What Argo Rollouts and Flagger read, for which there is no package."""
    yaml.safe_load(text)
