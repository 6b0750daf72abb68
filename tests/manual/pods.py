"""Has an agent judge a fragment of a pod, which a stand-in for the API server lists."""

import json
import time

import yaml
from harness import Response
from programs import PATIENCE, Background, eventually, http_server, run

KUBECONFIG = """
current-context: c
clusters: [{ name: c, cluster: { server: "http://127.0.0.1:6443" } }]
users: [{ name: u, user: {} }]
contexts: [{ name: c, context: { cluster: c, user: u, namespace: rollcall } }]
"""
INVALID = "rollcall_kubernetes_invalid_annotations{"


def pod(name, fragment):
    metadata = fragment.get("metadata", {}) | {"name": name, "namespace": "shop", "uid": name}
    spec = {"containers": [{"name": "app"}]} | fragment.get("spec", {}) | {"nodeName": "node"}
    return {
        "metadata": metadata,
        "spec": spec,
        "status": {"phase": "Running", "podIP": "127.0.0.2"},
    }


def kubernetes(folder, text):
    # Once the agent complains of the second pod, it has read the first.
    wrong = {"metadata": {"annotations": {"rollcall.dev/interval": "soon"}}}
    pods = [pod("example", yaml.safe_load(text)), pod("wrong", wrong)]

    def answer(request):
        if "watch=true" in request.path:
            time.sleep(PATIENCE)
            return Response()
        items = pods if request.path.startswith("/api/v1/pods?") else []
        return Response(200, json.dumps({"metadata": {"resourceVersion": "1"}, "items": items}).encode())

    def complaints():
        lines = run(folder, "curl", "--fail", "http://127.0.0.1:8500/metrics").splitlines()
        found = [line for line in lines if line.startswith(INVALID)]
        assert any('"wrong"' in line for line in found), "the agent has not read the pods"
        return found

    (folder / "kubeconfig").write_text(KUBECONFIG)
    (folder / "agent.yml").write_text("node_name: node\nkubernetes: { enabled: true, peers: 0 }")
    agent = ["rollcall", "run", "--config=agent.yml"]
    with http_server(6443, answer), Background(folder, *agent, KUBECONFIG="kubeconfig"):
        eventually(complaints)
        assert len(complaints()) == 1, "the agent finds an annotation invalid"
