"""Run the health checks of a service at one address of its guest."""

from collections.abc import Awaitable, Callable, Sequence
from datetime import timedelta

from qlop.model.guest.health import Answer, Check, Reply, check_text
from qlop.moving_in.failure import CopyError
from qlop.ports import Clock

PAUSE = timedelta(seconds=1)
"""Users wait for the first good answer, so the interval of a check is too long until then."""

Ask = Callable[[str, Check], Awaitable[Answer]]


async def require_health(
    ask: Ask, checks: Sequence[Check], clock: Clock, address: str, watch: timedelta
) -> None:
    """Return after all checks have passed, and none has failed during ``watch``.

    Raises:
        CopyError: if a check does not pass within its start period, or fails later.
    """
    began = clock.now()
    for check in checks:
        end = began + check.start_period + check.interval * (check.failures - 1)
        while (answer := await ask(address, check)).reply is not Reply.GOOD:
            if clock.now() >= end:
                raise _failed(address, check, answer)
            await clock.sleep(PAUSE)
    end, failures = clock.now() + watch, dict.fromkeys(checks, 0)
    while clock.now() < end or any(failures.values()):
        await clock.sleep(min(check.interval for check in checks))
        for check in failures:
            answer = await ask(address, check)
            failures[check] = 0 if answer.reply is Reply.GOOD else failures[check] + 1
            if failures[check] >= check.failures:
                raise _failed(address, check, answer)


def _failed(address: str, check: Check, answer: Answer) -> CopyError:
    return CopyError(f"Health check {check_text(check)} fails at {address}: {answer.text}.")
