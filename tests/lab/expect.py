"""Assertions, and the only loops that wait for a condition."""
import os
import time
from collections.abc import Callable
from typing import TypeVar

from lab.resp import is_loading

T = TypeVar("T")
Description = str | Callable[[], str]  # a function is called only after a failure
Tolerated = tuple[type[Exception], ...]

WAIT_S = 20.0
POLL_S = 0.05


def check(condition: object, what: Description) -> None:
    """An assertion that survives python -O and says what was expected."""
    if not condition:
        raise AssertionError(what() if callable(what) else what)


def became(condition: Callable[[], T], seconds: float, every: float = POLL_S) -> T:
    """Polls until condition() is true or the time is over. Returns its last value."""
    deadline = time.monotonic() + seconds
    while not (value := condition()) and time.monotonic() < deadline:
        time.sleep(every)
    return value


def wait_until(condition: Callable[[], T], what: Description, seconds: float = WAIT_S, *,
               every: float = POLL_S, tolerate: Tolerated = ()) -> T:
    """Returns the first true value of condition(), or fails.

    Exceptions of the types in tolerate count as "not yet". So does -LOADING, which any poll can
    meet during a full sync or a start. POLLIS_PATIENCE multiplies the time limit, for nodes that
    run under a sanitizer.
    """
    seconds *= float(os.environ.get("POLLIS_PATIENCE", "1"))
    last = ""

    def attempt() -> T | None:
        nonlocal last
        last = ""
        try:
            return condition()
        except Exception as error:
            if not isinstance(error, tolerate) and not is_loading(error):
                raise
            last = f" ({error})"
            return None

    value = became(attempt, seconds, every)
    if not value:
        raise AssertionError(f"not within {seconds:g} s: {what() if callable(what) else what}{last}")
    return value


def stays(condition: Callable[[], object], what: str, seconds: float, every: float = 0.1) -> None:
    """Fails unless condition() is true each time it is polled during that time."""
    check(not became(lambda: not condition(), seconds, every), f"no longer so: {what}")
