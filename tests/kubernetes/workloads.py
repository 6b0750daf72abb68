"""Pods to be probed: busybox's httpd, whose pages can be taken away and put back."""

from pathlib import Path

from lab import RUN, Json, api, is_ready, items, path, until

GATE = [{"conditionType": "rollcall.dev/ready"}]

# /healthz is for kubelet's probes and /deep for those of annotations. Like many servers, this one
# takes a while to start, and stops answering at once when told to end.
SERVER = """
trap 'exit 0' TERM
for page in index.html healthz deep; do echo ok >/www/$page; done
sleep ${START:-0}
httpd -f -p $PORT -h /www &
echo $! >/www/pid
wait $!
"""


def http_probe(period: int = 2, **more: object) -> Json:
    return {
        "httpGet": {"path": "/healthz", "port": "http"},
        "periodSeconds": period,
        "timeoutSeconds": 2,
        **more,
    }


def container(
    name: str = "web", port: int = 8080, start: int = 0, **more: object
) -> Json:
    return {
        "name": name,
        "image": "localhost/busybox:lab",
        "imagePullPolicy": "Never",
        "command": ["sh", "-c", SERVER],
        "env": [
            {"name": "PORT", "value": str(port)},
            {"name": "START", "value": str(start)},
        ],
        "ports": [{"name": "http", "containerPort": port}],
        "volumeMounts": [{"name": "www", "mountPath": "/www"}],
        "readinessProbe": http_probe(),
        **more,
    }


def annotated(annotations: dict[str, str] | None) -> dict[str, str]:
    return {f"rollcall.dev/{key}": value for key, value in (annotations or {}).items()}


def template(
    app: str, annotations: dict[str, str] | None = None, **spec: object
) -> Json:
    spread = {
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "DoNotSchedule",
    }
    return {
        "metadata": {"labels": {"app": app}, "annotations": annotated(annotations)},
        "spec": {
            "automountServiceAccountToken": False,
            "topologySpreadConstraints": [
                spread | {"labelSelector": {"matchLabels": {"app": app}}}
            ],
            "volumes": [{"name": "www", "emptyDir": {}}],
            "containers": [container()],
            **spec,
        },
    }


def create_pod(
    namespace: str, name: str, annotations: dict[str, str] | None = None, **spec: object
) -> None:
    pod = template(name, annotations, **spec)
    pod["metadata"]["name"] = name
    api("POST", path("pods", namespace), pod)


def create_deployment(
    namespace: str,
    name: str,
    replicas: int,
    annotations: dict[str, str] | None = None,
    **spec: object,
) -> None:
    pod = template(name, annotations, **spec)
    deployment = {
        "replicas": replicas,
        "selector": {"matchLabels": {"app": name}},
        "template": pod,
    }
    api(
        "POST",
        path("deployments", namespace),
        {"metadata": {"name": name}, "spec": deployment},
    )


def create_service(
    namespace: str, name: str, annotations: dict[str, str] | None = None
) -> None:
    spec = {
        "selector": {"app": name},
        "ports": [{"name": "http", "port": 80, "targetPort": "http"}],
    }
    metadata = {"name": name, "annotations": annotated(annotations)}
    api("POST", path("services", namespace), {"metadata": metadata, "spec": spec})


def ready_pods(namespace: str, app: str, count: int = 1) -> list[Json]:
    """Waits until the app has this many pods, all ready, and returns them in the order of their nodes."""

    def look() -> list[Json]:
        pods = items("pods", namespace, f"app={app}")
        return pods if len(pods) == count and all(map(is_ready, pods)) else []

    pods = until(f"{count} ready pod(s) of {app}.{namespace}", look, seconds=120)
    return sorted(pods, key=lambda pod: pod["spec"]["nodeName"])


def endpoints(namespace: str, service: str) -> set[str]:
    """The pods to which the Service sends traffic."""
    slices = items("endpointslices", namespace, f"kubernetes.io/service-name={service}")
    listed = [endpoint for each in slices for endpoint in each["endpoints"] or []]
    return {
        endpoint["targetRef"]["name"]
        for endpoint in listed
        if endpoint["conditions"]["ready"]
    }


def name_of(pod: Json) -> str:
    return str(pod["metadata"]["name"])


def target_of(pod: Json) -> str:
    return f"{name_of(pod)}.{pod['metadata']['namespace']}"


def page(pod: Json, name: str) -> Path:
    """The file on the pod's node, which can be reached while the API server is away."""
    pods = RUN / str(pod["spec"]["nodeName"]) / "lib/kubelet/pods"
    return (
        pods
        / str(pod["metadata"]["uid"])
        / "volumes/kubernetes.io~empty-dir/www"
        / name
    )


def fail(pod: Json, name: str = "healthz") -> None:
    page(pod, name).unlink()


def mend(pod: Json, name: str = "healthz") -> None:
    page(pod, name).write_text("ok\n")
    page(pod, name).chmod(0o644)
