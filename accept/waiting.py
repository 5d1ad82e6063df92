"""Wait until something is as expected."""

import time
from collections.abc import Callable
from typing import TypeVar

from accept.errors import CheckError

T = TypeVar("T")


def until(look: Callable[[], T], seconds: float, pause: float = 0.3) -> T:
    """Return the first result of ``look`` that is no `CheckError`. Raise the last one at the end."""
    began = time.monotonic()
    while True:
        try:
            return look()
        except CheckError as error:
            waited = time.monotonic() - began
            if waited >= seconds:
                raise CheckError(f"{error} (after {waited:.0f} seconds)") from None
        time.sleep(min(pause + waited / 8, 10))
