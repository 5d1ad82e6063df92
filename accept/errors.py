"""The ways in which a run or a check ends early."""


class RefusedError(Exception):
    """The run does not begin. The message says why, and what to do."""


class CheckError(Exception):
    """Something is not as expected. A wait looks again until its time is over."""


class HarmError(Exception):
    """Something has happened that no waiting can undo."""


def require(condition: object, problem: str) -> None:
    """Fail with ``problem`` unless the condition is true."""
    if not condition:
        raise CheckError(problem)


def require_equal(what: str, seen: object, expected: object) -> None:
    """Fail with both values if they differ."""
    require(seen == expected, f"{what} is {seen!r}, but should be {expected!r}")
