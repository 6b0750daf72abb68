"""Waits for something to hold."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")
Errors = type[Exception] | tuple[type[Exception], ...]


class Failure(AssertionError):
    """Something is not as it should be."""


def wait(
    what: object,
    look: Callable[[], T],
    seconds: float,
    *,
    wanted: object = ...,
    despite: Errors = (),
    pause: float = 0.2,
) -> T:
    """Returns what `look` finds once that is `wanted`, or without that, anything true.

    Fails with the first look that ends after so many seconds and has not found it. An error ends the
    wait at once, unless `despite` names it.
    """
    end = time.monotonic() + seconds
    while True:
        try:
            found = look()
        except despite as error:
            if time.monotonic() > end:
                raise Failure(f"{what}: not within {seconds:g} s: {error}") from error
        else:
            if found if wanted is ... else found == wanted:
                return found
            if time.monotonic() > end:
                goal = "" if wanted is ... else f"wanted {wanted!r}, "
                raise Failure(f"{what}: not within {seconds:g} s: {goal}found {found!r}")
        time.sleep(pause)
