"""Plant a bug in a function of qlop, and fail each test in which qlop contains another error.

    with planted(existing_guest.plan_guest, when=lambda _, want, guest: want.name == "wiki") as bug:
        site.wait(60)
    assert bug.strikes

The code of the function is exchanged, so the bug also strikes where its name was imported.
"""

import asyncio
import contextlib
import inspect
import traceback
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from types import CodeType, FunctionType

import pytest

_PLANT = "the plant"
_BODIES = {
    0: "def stand_in(*args, **kwargs):\n  return {call}",
    inspect.CO_GENERATOR: "def stand_in(*args, **kwargs):\n  return (yield from {call})",
    inspect.CO_COROUTINE: "async def stand_in(*args, **kwargs):\n  return await {call}",
    inspect.CO_ASYNC_GENERATOR: (
        "async def stand_in(*args, **kwargs):\n  async for item in {call}: yield item"
    ),
}
_KINDS = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR


class PlantedBugError(Exception):
    """The only error that qlop may contain in a test."""


class EndlessLoop(BaseException):
    """Stands for a loop without an end. No code of the process runs on, until systemd kills it."""


def raises(_plant, _args, _kwargs):
    raise PlantedBugError("planted-secret")


def loops(_plant, _args, _kwargs):
    raise EndlessLoop


def returns_none(_plant, _args, _kwargs):
    return None


async def waits(plant, args, kwargs):
    """Hang until the bug ends. Only a coroutine can have this bug."""
    # The virtual clock stands still during real work, and this is none.
    loop = asyncio.get_running_loop()
    real_work = sum(frame.f_code.co_name == "counted" for frame, _ in traceback.walk_stack(None))
    loop.real_work -= real_work
    try:
        await plant.has_ended.wait()
    finally:
        loop.real_work += real_work
    return await plant.correct(*args, **kwargs)


@dataclass(eq=False)
class Plant:
    """A bug in one function. ``strikes`` counts its errors."""

    correct: Callable
    when: Callable[..., object]
    effect: Callable
    strikes: int = 0
    has_ended: asyncio.Event = field(default_factory=asyncio.Event)

    def call(self, args, kwargs):
        if self.when(*args, **kwargs):
            self.strikes += 1
            return self.effect(self, args, kwargs)
        return self.correct(*args, **kwargs)


@contextlib.contextmanager
def planted(
    function, when: Callable[..., object] = lambda *_, **__: True, effect: Callable = raises
) -> Iterator[Plant]:
    """Let a function have a bug in each call for whose arguments ``when`` is true."""
    function = inspect.unwrap(getattr(function, "__func__", function))
    code = function.__code__
    correct = FunctionType(
        code, function.__globals__, code.co_name, function.__defaults__, function.__closure__
    )
    correct.__kwdefaults__ = function.__kwdefaults__
    plant = Plant(correct, when, effect)
    function.__code__ = _stand_in(code, plant)
    try:
        yield plant
    finally:
        function.__code__ = code
        plant.has_ended.set()


@contextlib.contextmanager
def planted_once(function) -> Iterator[Plant]:
    """Let a function raise an error in its next call only."""
    with planted(function, when=lambda *_, **__: not plant.strikes) as plant:
        yield plant


def _stand_in(code: CodeType, plant: Plant) -> CodeType:
    """Return code that calls the plant, and has the name, kind and closure of ``code``."""
    cells = ", ".join(f"cell{number}" for number in range(len(code.co_freevars)))
    body = _BODIES[code.co_flags & _KINDS].format(call=f"{_PLANT!r}.call(args, kwargs)")
    lines = [f"def outer({cells}):", *(f" {line}" for line in body.splitlines())]
    lines += [f"   if args is None: [{cells}]", " return stand_in"]
    names = {}
    exec("\n".join(lines), names)
    made = names["outer"](*code.co_freevars).__code__
    return made.replace(
        co_consts=tuple(plant if value == _PLANT else value for value in made.co_consts),
        co_filename=code.co_filename,
        co_name=code.co_name,
        co_qualname=code.co_qualname,
        co_firstlineno=code.co_firstlineno,
    )


def is_planted(error: BaseException) -> bool:
    """Return whether a test has caused an error, or each error of a group."""
    if isinstance(error, BaseExceptionGroup):
        return all(map(is_planted, error.exceptions))
    frames = traceback.walk_tb(getattr(error, "__traceback__", None))
    is_hang = any(frame.f_code is waits.__code__ for frame, _ in frames)
    return is_hang or isinstance(error, PlantedBugError)


@pytest.fixture(autouse=True)
def contained_errors() -> Iterator[list[Exception]]:
    """Fail the test if qlop has contained an error that was not planted.

    A test that causes another error on purpose takes this fixture, and empties the list.
    """
    from qlop.reporting.telemetry.bug_log import BugLog

    errors = []
    note = BugLog.failed

    def failed(self, part, error):
        if not is_planted(error):
            errors.append(error)
        return note(self, part, error)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(BugLog, "failed", failed)
        yield errors
    assert not errors, "qlop has contained a bug:\n" + "".join(
        traceback.format_exception(errors[0])
    )
