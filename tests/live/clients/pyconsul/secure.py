"""py-consul over mutual TLS with a token, across a rotation of the daemon's certificate.

    secure.py PORT TOKEN    in a folder with old.pem, new.pem, client.pem and client.key

Says `waiting` once a blocking query is under way, and goes on when the key `rotated` is written.
"""

import sys

import consul

PORT, TOKEN = int(sys.argv[1]), sys.argv[2]


def client(authority, token=TOKEN):
    cert = ("client.pem", "client.key")
    return consul.Consul(
        "127.0.0.1", PORT, scheme="https", verify=authority, cert=cert, token=token
    )


def refused(call):
    try:
        call()
    except consul.ACLPermissionDenied:
        return True
    return False


# It trusts only the old authority, so it works only as long as its connection stays.
old = client("old.pem")
assert old.agent.service.register("python", check=consul.Check.ttl("10m"))
assert refused(lambda: client("old.pem", token=None).kv.put("python", "x"))
index, value = old.kv.get("rotated")
print("waiting", flush=True)
while value is None:
    index, value = old.kv.get("rotated", index=index)
assert old.agent.check.ttl_pass("service:python")

_, passing = client("new.pem").health.service("python", passing=True)
assert [entry["Service"]["ID"] for entry in passing] == ["python"], passing
