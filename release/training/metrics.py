"""Scrapes a daemon as Prometheus does, and waits for what its metrics should show."""

import gzip
import urllib.request

import lab

# Under callgrind a program is fifty times as slow, and the machine may be busy.
PATIENCE = 120

HEADERS = {
    "Accept": "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5,*/*;q=0.1",
    "Accept-Encoding": "gzip",
}


def total(url: str, metric: str, *labels: str) -> float:
    """The sum of the metric's series that have all these labels."""
    request = urllib.request.Request(f"{url}/metrics", headers=HEADERS)
    with urllib.request.urlopen(request, timeout=PATIENCE) as response:
        lines = gzip.decompress(response.read()).decode().splitlines()
    own = (it for it in lines if it.startswith((f"{metric}{{", f"{metric} ")))
    series = (it.partition(" # ")[0] for it in own if all(x in it for x in labels))
    return sum(float(it.split()[-1]) for it in series)


def reaches(url: str, least: float, metric: str, *labels: str) -> None:
    what = " ".join([metric, *labels, "at", url])
    lab.until(what, lambda: min(total(url, metric, *labels), least), least, PATIENCE)
