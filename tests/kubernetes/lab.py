"""The cluster of cluster.sh, for a program that `cluster.sh exec` runs on its network."""

import json
import os
import ssl
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any, TypeVar

import yaml
from harness import Failure, wait

T = TypeVar("T")
Json = dict[str, Any]

# libyaml is ten times as fast, but not every build of PyYAML has it.
LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "deploy/helm/rollcall"
CLUSTER = ROOT / "tests/kubernetes/cluster.sh"
PROMETHEUS = ROOT / "target/conda/prometheus/bin/prometheus"
RUN = Path(os.environ["ROLLCALL_K8S_DIR"]) / "run"
WORK = Path(os.environ["WORK"])
ADDRESS = "10.200.0.1"
API = f"https://{ADDRESS}:6443"
IMAGE = {"repository": "localhost/rollcall", "tag": "test"}

# No wait gives up sooner than this many seconds. It is for stages that assert no bound on time.
PATIENCE = float(os.environ.get("LAB_PATIENCE", "0"))

GROUPS = {
    "cronjobs": "apis/batch/v1",
    "daemonsets": "apis/apps/v1",
    "deployments": "apis/apps/v1",
    "endpointslices": "apis/discovery.k8s.io/v1",
    "gateways": "apis/gateway.networking.k8s.io/v1",
    "httproutes": "apis/gateway.networking.k8s.io/v1",
    "ingresses": "apis/networking.k8s.io/v1",
    "jobs": "apis/batch/v1",
    "leases": "apis/coordination.k8s.io/v1",
    "statefulsets": "apis/apps/v1",
}

AS_ADMIN = ssl.create_default_context(cafile=RUN / "pki/ca.crt")
AS_ADMIN.load_cert_chain(RUN / "pki/admin.crt", RUN / "pki/admin.key")
AS_NOBODY = ssl.create_default_context(cafile=RUN / "pki/ca.crt")

# The cluster's network leads to no proxy.
os.environ["no_proxy"] = os.environ["NO_PROXY"] = "*"


def expect(what: str, found: object, wanted: object = True) -> None:
    if found != wanted:
        raise Failure(f"{what}: wanted {wanted!r}, found {found!r}")


def until(
    what: str, look: Callable[[], T], wanted: object = ..., seconds: float = 60
) -> T:
    """Waits until `look` returns `wanted`, or without that, anything true."""
    return wait(what, look, max(seconds, PATIENCE), wanted=wanted, pause=0.5)


def throughout(
    what: str, look: Callable[[], object], wanted: object, seconds: float
) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        expect(what, look(), wanted)
        time.sleep(0.25)


def attempt(*command: object, stdin: str = "") -> subprocess.CompletedProcess[str]:
    words = [str(word) for word in command]
    limit = max(240, PATIENCE)
    return subprocess.run(
        words, input=stdin, capture_output=True, text=True, check=False, timeout=limit
    )


def run(*command: object, stdin: str = "") -> str:
    done = attempt(*command, stdin=stdin)
    if done.returncode:
        raise Failure(f"{' '.join(done.args)}: {done.stdout}{done.stderr}")
    return done.stdout


@contextmanager
def background(
    name: str, *command: object, **env: str
) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a program until the block ends, or this process does."""
    words = ["setpriv", "--pdeathsig", "TERM", *map(str, command)]
    with (WORK / f"{name}.log").open("w") as log:
        process = subprocess.Popen(words, stdout=log, stderr=log, env=os.environ | env)
    try:
        yield process
    finally:
        process.terminate()
        process.wait()


def write_yaml(name: str, content: object) -> Path:
    file = WORK / name
    file.parent.mkdir(exist_ok=True)
    file.write_text(yaml.safe_dump(content))
    return file


def fetch(
    request: str | urllib.request.Request, tls: ssl.SSLContext = AS_NOBODY
) -> tuple[int, str]:
    """The status and body of the response; the status is 0 if there was none."""
    limit = max(30, PATIENCE)
    try:
        with urllib.request.urlopen(request, timeout=limit, context=tls) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError as error:
        return 0, str(error)


def status_of(url: str) -> int:
    return fetch(url)[0]


def call(
    method: str, path: str, body: object = None, token: str = ""
) -> tuple[int, str]:
    """A request to the API server, as cluster-admin unless there is a token."""
    kind = "strategic-merge-patch+json" if method == "PATCH" else "json"
    headers = {"Content-Type": f"application/{kind}"}
    if token:
        headers["Authorization"] = f"Bearer {token}"
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(API + path, data, headers, method=method)
    return fetch(request, AS_NOBODY if token else AS_ADMIN)


def api(method: str, path: str, body: object = None) -> Json:
    status, text = call(method, path, body)
    if not 200 <= status < 300:
        raise Failure(f"{method} {path}: {status} {text}")
    answer: Json = json.loads(text)
    return answer


def path(resource: str, namespace: str = "", name: str = "") -> str:
    parts = [
        GROUPS.get(resource, "api/v1"),
        namespace and f"namespaces/{namespace}",
        resource,
        name,
    ]
    return "/" + "/".join(filter(None, parts))


def items(resource: str, namespace: str = "", selector: str = "") -> list[Json]:
    query = urllib.parse.urlencode({"labelSelector": selector})
    found: list[Json] = api("GET", f"{path(resource, namespace)}?{query}")["items"]
    return found


def create_namespace(name: str, **labels: str) -> None:
    api("POST", path("namespaces"), {"metadata": {"name": name, "labels": labels}})
    account = path("serviceaccounts", name, "default")
    until(f"the service account of {name}", lambda: call("GET", account)[0], 200)


def helm(*arguments: object, **values: object) -> str:
    """Runs helm on the release `rollcall` with the test's image and these values."""
    stdin = yaml.safe_dump({"image": IMAGE, **values})
    return run(
        "helm",
        *arguments,
        "rollcall",
        CHART,
        "--namespace=rollcall",
        "--values=-",
        stdin=stdin,
    )


@cache
def manifest(values: str) -> str:
    return helm("template", **json.loads(values))


def rendered(**values: object) -> list[Json]:
    """The chart's objects, which the caller may change. Helm runs once for each set of values."""
    text = manifest(json.dumps(values, sort_keys=True))
    return [found for found in yaml.load_all(text, LOADER) if found]


def agent_token(pod: Json | None = None) -> str:
    """A token of the agents' service account, bound to the pod as kubelet would bind it."""
    spec = (
        {
            "boundObjectRef": {
                "apiVersion": "v1",
                "kind": "Pod",
                "name": pod["metadata"]["name"],
            }
        }
        if pod
        else {}
    )
    return str(
        api(
            "POST",
            path("serviceaccounts", "rollcall", "rollcall/token"),
            {"spec": spec},
        )["status"]["token"]
    )


def hub_token() -> str:
    request = path("serviceaccounts", "rollcall", "rollcall-hub/token")
    return str(api("POST", request, {"spec": {}})["status"]["token"])


def requests_of(account: str) -> list[Json]:
    """The audit log's events for a service account of the release."""
    lines = (RUN / "log/audit.log").read_text().split("\n")[:-1]
    user = f"system:serviceaccount:rollcall:{account}"
    return [it for it in map(json.loads, lines) if it["user"]["username"] == user]


def is_ready(pod: Json) -> bool:
    conditions = {
        each["type"]: each["status"] for each in pod["status"].get("conditions", [])
    }
    return (
        conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]
    )


def agents(namespace: str = "rollcall") -> dict[str, Json]:
    """The ready agents, by node."""
    pods = items("pods", namespace, "app.kubernetes.io/name=rollcall")
    return {pod["spec"]["nodeName"]: pod for pod in pods if is_ready(pod)}


def await_rollout(resource: str, namespace: str, name: str) -> None:
    run(
        "kubectl",
        "--namespace",
        namespace,
        "rollout",
        "status",
        f"{resource}/{name}",
        "--timeout=180s",
    )
