"""What the Python tests and benchmarks share. A folder that imports it has a link `harness` to this one."""

from .client import UNREACHABLE, Response, call, free_port
from .programs import Daemon, Program
from .stand_in import Request, StandIn, accept
from .waiting import Failure, wait

__all__ = [
    "UNREACHABLE",
    "Daemon",
    "Failure",
    "Program",
    "Request",
    "Response",
    "StandIn",
    "accept",
    "call",
    "free_port",
    "wait",
]
