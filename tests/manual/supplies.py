"""Makes the files that an example names, in a folder that stands for the root of the host."""

import base64
import hashlib
import re
import shutil

import yaml
from programs import run

PATH_KEY = re.compile(r"(.*_)?(files?|dir|socket)")
SYSTEM_PATH = re.compile(r"/(etc|home|opt|run|srv|tmp|usr|var)/")
# What examples abbreviate with an ellipsis. The hash of bcrypt has the form of one, and no password.
ABBREVIATED = {
    'sha256: "…"': f'sha256: "{hashlib.sha256(b"token").hexdigest()}"',
    "$2y$10$…": "$2y$10$" + "." * 53,
}


def paths(value, key=""):
    """The paths in a document, each with its key."""
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from paths(inner, key if key == "secret_files" else str(name))
    elif isinstance(value, list):
        for inner in value:
            yield from paths(inner, key)
    elif isinstance(value, str) and (PATH_KEY.fullmatch(key) or SYSTEM_PATH.match(value)):
        yield key, value


def key_pair(folder):
    """A certificate that signs itself, and its key."""
    certificate, key = folder / "pair.crt", folder / "pair.key"
    if not key.exists():
        kind = [
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-days",
            "365",
        ]
        names = ["-subj", "/CN=rollcall", "-addext", "subjectAltName=DNS:rollcall"]
        run(folder, "openssl", "req", *kind, *names, "-out", certificate, "-keyout", key)
    return certificate, key


def make(folder, key, path):
    if key.endswith(("dir", "socket")) or path.exists():
        return
    if key == "service_files" and path.suffix not in (".hcl", ".json"):
        path /= "a.json"
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    path.touch(mode=0o600)
    if key.endswith(("cert_file", "ca_file")):
        shutil.copy(key_pair(folder)[0], path)
    elif key == "key_file":
        shutil.copy(key_pair(folder)[1], path)
    elif key == "service_files":
        path.write_text('{"service": {"name": "a", "check": {"ttl": "1h"}}}')
    elif key == "files":
        path.write_text('[{"targets": ["127.0.0.1:8080"]}]')
    elif key == "modules_file":
        path.write_text("modules: { http_2xx: { prober: http }, tcp_connect: { prober: tcp } }")
    elif key == "url_file":
        path.write_text("https://hooks.example.org/secret\n")
    elif key == "args":
        path.write_text("#!/bin/sh\n")
        path.chmod(0o700)
    else:
        path.write_bytes(base64.b16encode(hashlib.sha256(bytes(path)).digest()[:16]))


def supply(folder, text, name="example.yml"):
    """Saves an example with its absolute paths moved into the folder, and makes what they name."""
    for short, whole in ABBREVIATED.items():
        text = text.replace(short, whole)
    for key, path in dict.fromkeys(paths(yaml.safe_load(text))):
        if ".." in path.split("/"):
            raise AssertionError(f"{path} may lead out of the example's folder")
        make(folder, key, folder / path.lstrip("/").replace("*", "a"))
        if path.startswith("/"):
            text = re.sub(rf"(?<![\w/.-]){re.escape(path)}(?![\w/.-])", f"{folder}{path}", text)
    (folder / name).write_text(text, encoding="utf-8")
    return name
