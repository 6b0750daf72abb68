"""What an agent needs to check DNS and the path through a Service, when it runs outside a pod."""

import json

import lab
from lab import api, path


def provide(metrics_port: int) -> list[str]:
    """Stands in for kube-proxy. Returns a command that runs another with a pod's resolv.conf."""
    service = api("GET", path("services", "rollcall", "rollcall-local"))
    rules = f"""table ip paths {{
        counter connections {{}}
        chain output {{
            type nat hook output priority -100
            ip daddr {service["spec"]["clusterIP"]} tcp dport 80 counter name connections redirect to {metrics_port}
        }}
    }}"""
    lab.run("nft", "-f", "-", stdin=rules)
    file = lab.WORK / "resolv.conf"
    file.write_text(f"nameserver {lab.ADDRESS}\nsearch svc.cluster.local\n")
    mount = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
    return ["unshare", "--mount", "sh", "-c", mount, str(file)]


def connections() -> int:
    """Those that have gone through the Service."""
    listed = lab.run("nft", "--json", "list", "counter", "ip", "paths", "connections")
    return int(json.loads(listed)["nftables"][-1]["counter"]["packets"])
