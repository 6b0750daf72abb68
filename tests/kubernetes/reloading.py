"""Changes to the configuration and to a mounted Secret reach running agents."""


from harness import Response, StandIn
from lab import ADDRESS, agents, api, expect, helm, path, until
from monitoring import health, total
from shared import one_prober


def wants_token(request):
    return Response(200 if request.headers["Authorization"] == "Bearer second" else 401)


def create_secret():
    api(
        "POST",
        path("secrets", "rollcall"),
        {"metadata": {"name": "vault"}, "stringData": {"token": "first"}},
    )


def containers():
    return {
        node: pod["status"]["containerStatuses"][0]["containerID"]
        for node, pod in agents().items()
    }


def changed_files(values):
    """a changed ConfigMap and a changed Secret take effect without a restart"""
    before = containers()
    with StandIn(host=ADDRESS, get=wants_token) as server:
        http = {"auth": {"bearer_file": "/secrets/vault/token"}, "close": "fin"}
        service = {
            "name": "vault",
            "instances": [
                {"id": "vault-1", "address": ADDRESS, "port": server.port}
            ],
            "checks": [
                {
                    "http": http,
                    "interval": "2s",
                    "tripwire": False,
                    "failures_before_critical": 1000,
                }
            ],
        }
        helm("upgrade", **values, config={"services": [service]})
        failures = 'rollcall_probe_failures_total{target="vault-1"}'
        until(
            "failures of the new service, with the wrong token", lambda: total(failures)
        )
        api(
            "PATCH",
            path("secrets", "rollcall", "vault"),
            {"stringData": {"token": "second"}},
        )
        until(
            "successes, with the right token",
            lambda: total(
                'rollcall_probe_http_responses_total{service_name="vault",code="200"}'
            ),
        )
        one_prober("vault-1")
        helm("upgrade", **values)
        until("the service, once it is removed", lambda: health("vault-1"), [])
    expect("the agents' containers", containers(), before)
