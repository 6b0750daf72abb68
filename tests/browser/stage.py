"""A daemon, its targets and Chromium, all on loopback."""

import os
import shutil
import ssl
import subprocess
import time
from functools import partial

import harness
from harness import Response, StandIn, free_port

# A name for loopback that Chromium does not trust as it does an address: it sends no Sec-Fetch-Site.
PLAIN_HOST = "rollcall.test"

until = partial(harness.wait, seconds=120, despite=OSError, pause=0.05)


def chromium(playwright):
    rules = f"MAP {PLAIN_HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
    return playwright.chromium.launch(
        executable_path=shutil.which("chromium"), args=[f"--host-resolver-rules={rules}"]
    )


class Target(StandIn):
    """An HTTP server whose answer can be set."""

    def __init__(self, port=0, pem=None, host="127.0.0.1"):
        self.status, self.body, self.delay = 200, "ok", 0
        tls = None
        if pem:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(pem)
        super().__init__(port, host, get=self.answer, tls=tls)

    def answer(self, _):
        time.sleep(self.delay)
        return Response(self.status, self.body.encode(), {"Content-Type": "text/html"})


def certificate(folder, days):
    """The path of a new key with its certificate."""
    pem = folder / "target.pem"
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", str(days)]
    command += ["-subj", "/CN=shop.example", "-keyout", pem, "-out", pem]
    subprocess.run(command, check=True, capture_output=True)
    return pem


class Monitor(harness.Daemon):
    """A daemon that runs, with a second port for the public."""

    def __init__(self, folder, **settings):
        super().__init__(os.environ["ROLLCALL_BIN"], folder)
        public = f"127.0.0.1:{free_port()}"
        self.public_url = f"http://{public}"
        self.settings = {"node_name": "monitor-1", "listen": {"metrics": public}, "log": {"filter": "error"}}
        self.change(**settings)
        self.start()

    def change(self, **settings):
        self.settings |= settings
        self.configure(**self.settings)

    def observed(self, instance):
        return self.call("GET", f"/v1/rollcall/explain/{instance}").json()[0]["observed"]

    def wait_for(self, instance, status):
        until(f"{instance} is {status}", lambda: self.observed(instance)["status"] == status)
