"""Runs the scenarios of a stage, and counts their verdicts."""

import sys
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from harness import Failure
from lab import WORK

# Its docstring is its title. One that cannot run here returns the reason.
Scenario = Callable[[], str | None]

BEGAN = time.time()
verdicts: list[str] = []


def play(scenario: Scenario) -> bool:
    """Runs a scenario and prints its verdict. False if it failed."""
    title = getattr(scenario, "func", scenario).__doc__
    try:
        reason = scenario()
        verdict, detail = ("skip", f": NOT TESTED: {reason}") if reason else ("ok", "")
    except Failure as failure:
        verdict, detail = "FAIL", f"\n              {failure}"
    except Exception:  # noqa: BLE001 - the other scenarios go on
        verdict, detail = "FAIL", f"\n{traceback.format_exc()}"
    verdicts.append(verdict)
    print(f"[{time.time() - BEGAN:3.0f} s] {verdict:4}  {title}{detail}\n", end="")
    return verdict != "FAIL"


def step(*scenarios: Scenario, at_once: int = 4) -> bool:
    """A few at a time: many pods that start at once starve the agents."""
    with ThreadPoolExecutor(at_once) as pool:
        return all(list(pool.map(play, scenarios)))


def conclude() -> None:
    """Prints the counts, and exits if a scenario failed."""
    passed, failed, skipped = map(verdicts.count, ("ok", "FAIL", "skip"))
    print(f"{passed} passed, {failed} failed, {skipped} not tested")
    if failed:
        sys.exit(f"the logs are in {WORK}")
