"""Servers that demand more than one request, each made of a well-known library.

    applications.py WEB SECURE_WEB WS SECURE_WS GRPC CERTIFICATE KEY

WEB        Flask: oauthlib's token endpoint, an API behind it, and a shop with a login
WS         websockets
GRPC       grpcio's health service, behind oauthlib's tokens
"""

import collections
import logging
import secrets
import ssl
import sys
import threading
import time
import types
import urllib.parse
from concurrent import futures

import flask
import grpc
import oauthlib.oauth2
import websockets.sync.server
import werkzeug.serving
from grpc_health.v1 import health, health_pb2_grpc

SECRET = "s3cret +/:&=%"
PASSWORD = 'open "sesame" & more'

tokens = {}  # token -> client and expiry
counts = collections.Counter()
broken = set()


class Validator(oauthlib.oauth2.RequestValidator):
    """Knows every client by one secret. The client `form` must send it in the body."""

    def authenticate_client(self, request, *args, **kwargs):
        basic = flask.request.authorization
        if basic:
            client, secret = map(urllib.parse.unquote_plus, (basic.username, basic.password))
        else:
            client, secret = request.client_id, request.client_secret
        request.client = types.SimpleNamespace(client_id=client)
        return secret == SECRET and (client == "form") == (not basic)

    def validate_grant_type(self, client_id, grant_type, *args, **kwargs):
        return grant_type == "client_credentials"

    def get_default_scopes(self, *args, **kwargs):
        return []

    def validate_scopes(self, client_id, scopes, *args, **kwargs):
        return set(scopes) <= {"health", "orders"}

    def save_bearer_token(self, token, request, *args, **kwargs):
        client = request.client.client_id
        tokens[token["access_token"]] = (client, time.monotonic() + token["expires_in"])
        counts[f"tokens {client}"] += 1

    def validate_bearer_token(self, token, scopes, request):
        client, expiry = tokens.get(token, (None, 0))
        if time.monotonic() >= expiry:
            return False
        counts[f"calls {client}"] += 1
        return True


def lifetime(request):
    return 2 if request.client.client_id == "brief" else 3600


oauth = oauthlib.oauth2.BackendApplicationServer(Validator(), token_expires_in=lifetime)
app = flask.Flask(__name__)
app.secret_key = secrets.token_bytes()


def is_authorized(header):
    return oauth.verify_request("https://api/", headers={"Authorization": header or ""})[0]


@app.post("/token")
def token():
    if "token" in broken:
        flask.abort(503)
    request = flask.request
    form = request.get_data(as_text=True)
    headers, body, status = oauth.create_token_response(
        request.url, "POST", form, dict(request.headers)
    )
    return body, status, headers


@app.get("/api")
def api():
    header = flask.request.headers.get("Authorization")
    return "well" if is_authorized(header) else (f"refused {header}", 401)


@app.get("/shop/login")
def form():
    flask.session["csrf"] = "csrf-" + secrets.token_urlsafe() + "+/="
    return f'<form><input name="csrf" value="{flask.session["csrf"]}"></form>'


@app.post("/shop/login")
def login():
    given = flask.request.form
    if given["csrf"] != flask.session.pop("csrf") or given["password"] != PASSWORD:
        return f"wrong password {given['password']}", 403
    flask.session["key"] = "key-" + secrets.token_urlsafe()
    return flask.redirect("/shop/account")


@app.get("/shop/account")
def account():
    return {"api": {"key": flask.session["key"]}}, {"X-Order": "a b/7"}


@app.get("/shop/orders")
def orders():
    key = flask.request.headers["X-Key"]
    if "orders" in broken:
        return f"no database for {key}", 500
    if key != flask.session["key"] or flask.request.args["id"] != "a b/7":
        flask.abort(403)
    return {"state": "shipped"}


@app.get("/counts")
def show_counts():
    return dict(counts)


@app.put("/revoke")
def revoke():
    tokens.clear()
    return ""


@app.put("/break/<part>")
def break_part(part):
    broken.add(part)
    return ""


@app.put("/mend")
def mend():
    broken.clear()
    return ""


def admit(connection, request):
    if request.path == "/gone":
        return connection.respond(404, "no such room")
    if request.path == "/private" and not is_authorized(request.headers.get("Authorization")):
        return connection.respond(401, "who are you")
    return None


def choose_subprotocol(connection, offered):
    return "chat" if "chat" in offered else None


def converse(connection):
    if connection.request.path == "/crash":
        connection.close(1011, "no database")
        return
    if connection.request.path == "/greeting":
        connection.send("welcome")
    for message in connection:
        connection.send(f"you said {message}")
    counts[f"closed {connection.close_code}"] += 1


class GuardedHealth(health.HealthServicer):
    def Check(self, request, context):
        if not is_authorized(dict(context.invocation_metadata()).get("authorization")):
            context.abort(grpc.StatusCode.UNAUTHENTICATED, "who are you")
        return super().Check(request, context)


def main():
    web, secure_web, ws, secure_ws, rpc = map(int, sys.argv[1:6])
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*sys.argv[6:])

    calls = grpc.server(futures.ThreadPoolExecutor(max_workers=4))
    health_pb2_grpc.add_HealthServicer_to_server(GuardedHealth(), calls)
    calls.add_insecure_port(f"127.0.0.1:{rpc}")
    calls.start()
    servers = [
        websockets.sync.server.serve(
            converse,
            "127.0.0.1",
            port,
            ssl=context,
            process_request=admit,
            select_subprotocol=choose_subprotocol,
        )
        for port, context in [(ws, None), (secure_ws, tls)]
    ]
    # The plain one comes last: once it answers, all listen.
    servers += [
        werkzeug.serving.make_server("127.0.0.1", port, app, threaded=True, ssl_context=context)
        for port, context in [(secure_web, tls), (web, None)]
    ]
    for server in servers:
        threading.Thread(target=server.serve_forever, daemon=True).start()
    calls.wait_for_termination()


if __name__ == "__main__":
    main()
