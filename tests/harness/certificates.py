"""Certificates of 90 days that have any time left, and a site that presents them."""

import ssl
import subprocess
import tempfile
from datetime import UTC, datetime, timedelta
from pathlib import Path

from .stand_in import StandIn, accept

LIFETIME = timedelta(days=90)
NEW_KEY = "-newkey=ec", "-pkeyopt=ec_paramgen_curve:P-256", "-noenc"

# Before OpenSSL 3.4, only `openssl ca` takes a start in the past.
SETTINGS = """
[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
rand_serial = yes
default_md = sha256
copy_extensions = copy
policy = names
[names]
commonName = supplied
"""


def openssl(folder: Path, *arguments: str) -> None:
    done = subprocess.run(
        ["openssl", *arguments], cwd=folder, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr


class Authority:
    """Clients trust it by the file `cert`."""

    def __init__(self, folder: Path) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="authority-", dir=folder))
        self.cert, self.key = self.folder / "ca.crt", self.folder / "ca.key"
        files = f"-out={self.cert}", f"-keyout={self.key}"
        request = "req", "-x509", "-days=3650", "-subj=/CN=authority"
        openssl(self.folder, *request, *NEW_KEY, *files)

    def issue(self, name: str, expiry: datetime) -> ssl.SSLContext:
        """A server's context. The name is such as `DNS:example.org` or `IP:127.0.0.1`."""
        folder = Path(tempfile.mkdtemp(dir=self.folder))
        (folder / "index").touch()
        (folder / "settings").write_text(SETTINGS)
        names = "-subj=/CN=site", f"-addext=subjectAltName={name}"
        openssl(folder, "req", "-new", *NEW_KEY, *names, "-keyout=key", "-out=request")
        openssl(
            folder,
            *("ca", "-batch", "-notext", "-config=settings", "-in=request", "-out=crt"),
            *(f"-cert={self.cert}", f"-keyfile={self.key}"),
            f"-startdate={expiry - LIFETIME:%Y%m%d%H%M%SZ}",
            f"-enddate={expiry:%Y%m%d%H%M%SZ}",
        )
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "crt", folder / "key")
        return context


class Site(StandIn):
    """Answers every request with 200, over TLS on a free port."""

    def __init__(
        self,
        authority: Authority,
        left: timedelta,
        name: str = "IP:127.0.0.1",
        address: str = "127.0.0.1",
    ) -> None:
        super().__init__(host=address, get=accept)
        self.authority, self.name = authority, name
        self.renew(left)

    def renew(self, left: timedelta = LIFETIME - timedelta(days=1)) -> None:
        self.expiry = datetime.now(UTC) + left
        self.tls = self.authority.issue(self.name, self.expiry)
