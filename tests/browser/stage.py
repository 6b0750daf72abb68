"""A daemon, its targets and Chromium, all on loopback."""

import json
import os
import shutil
import socket
import ssl
import subprocess
import threading
import time
import urllib.request
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

# A name for loopback that Chromium does not trust as it does an address: it sends no Sec-Fetch-Site.
PLAIN_HOST = "rollcall.test"


def chromium(playwright):
    rules = f"MAP {PLAIN_HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
    return playwright.chromium.launch(
        executable_path=shutil.which("chromium"), args=[f"--host-resolver-rules={rules}"]
    )


def until(what, is_true, seconds=120):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        with suppress(OSError):
            if found := is_true():
                return found
        time.sleep(0.05)
    raise AssertionError(f"not within {seconds} s: {what}")


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


class Target(ThreadingHTTPServer):
    """An HTTP server whose answer can be set."""

    def __init__(self, port=0, pem=None, host="127.0.0.1"):
        super().__init__((host, port), Answer)
        self.host, self.port = self.server_address
        self.status, self.body, self.delay = 200, "ok", 0
        if pem:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(pem)
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def handle_error(self, *_):
        """Probes reset their connections."""

    def die(self):
        self.shutdown()
        self.server_close()


class Answer(BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(self.server.delay)
        body = self.server.body.encode()
        self.send_response(self.server.status)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def certificate(folder, days):
    """The path of a new key with its certificate."""
    pem = folder / "target.pem"
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", str(days)]
    command += ["-subj", "/CN=shop.example", "-keyout", pem, "-out", pem]
    subprocess.run(command, check=True, capture_output=True)
    return pem


class Daemon:
    def __init__(self, folder, **settings):
        self.folder = folder
        http, metrics = (f"127.0.0.1:{free_port()}" for _ in range(2))
        self.url, self.public_url = f"http://{http}", f"http://{metrics}"
        self.settings = {
            "node_name": "monitor-1",
            "data_dir": str(folder / "data"),
            "listen": {"http": http, "grpc": "127.0.0.1:0", "dns": "off", "metrics": metrics},
            "log": {"filter": "error"},
        }
        self.configure(**settings)
        self.start()

    def configure(self, **settings):
        self.settings |= settings
        (self.folder / "rollcall.yml").write_text(json.dumps(self.settings))

    def start(self):
        config = self.folder / "rollcall.yml"
        self.process = subprocess.Popen([os.environ["ROLLCALL_BIN"], "run", "--config", config])
        until("the daemon is ready", lambda: self.call("/-/ready"))

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def call(self, path, method="GET", body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
            return answer.read().decode()

    def observed(self, instance):
        return json.loads(self.call(f"/v1/rollcall/explain/{instance}"))[0]["observed"]

    def wait_for(self, instance, status):
        until(f"{instance} is {status}", lambda: self.observed(instance)["status"] == status)
