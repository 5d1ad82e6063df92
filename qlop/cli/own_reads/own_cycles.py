"""Run cycles in the command itself, because no daemon runs."""

from collections.abc import Callable

from qlop.cycle.controller.cycle import CycleResult
from qlop.daemon.wiring.components import Components


async def run(parts: Components, is_over: Callable[[CycleResult], bool]) -> None:
    """Run cycles until ``is_over`` returns True for the result of one. Raise the first error."""
    errors = await run_until_error(parts, is_over)
    if errors:
        raise errors[0]


async def run_until_error(
    parts: Components, is_over: Callable[[CycleResult], bool]
) -> list[Exception]:
    """Do the same as ``run``, but return the errors."""
    errors: list[Exception] = []

    def on_cycle(result: CycleResult, _seconds: float) -> None:
        if is_over(result):
            parts.stop()

    def on_error(error: Exception) -> None:
        errors.append(error)
        parts.stop()

    await parts.run(on_cycle=on_cycle, on_error=on_error)
    return errors
