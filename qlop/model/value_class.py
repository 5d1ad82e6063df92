"""Declare the classes of values, which no code changes after their creation.

A frozen dataclass compiles six methods when its module is imported. For qlop's many classes, that
took a third of the time of a command. So only ``__init__`` is compiled, and the other methods share
their code. mypy refuses an assignment to a field, and so do the tests (``tests/frozen_values.py``).
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, fields
from operator import attrgetter
from typing import dataclass_transform


@dataclass_transform(kw_only_default=True, frozen_default=True, field_specifiers=(field,))
def value_class[T](declared: type[T]) -> type[T]:
    """Return a dataclass with slots and keyword arguments, whose instances compare by their fields."""
    made = dataclass(slots=True, kw_only=True, eq=False, repr=False)(declared)
    own = fields(made)  # type: ignore[arg-type]  # mypy does not follow a call of the decorator.
    compared = _getter([part.name for part in own if part.compare])
    hashed = _getter([part.name for part in own if part.compare and part.hash is not False])
    shown = [part.name for part in own if part.repr]

    def equals(self: object, other: object) -> object:
        if other.__class__ is not self.__class__:
            return NotImplemented
        return compared(self) == compared(other)

    def hash_of(self: object) -> int:
        return hash(hashed(self))

    def text_of(self: object) -> str:
        values = ", ".join(f"{name}={getattr(self, name)!r}" for name in shown)
        return f"{self.__class__.__qualname__}({values})"

    for name, method in (("__eq__", equals), ("__hash__", hash_of), ("__repr__", text_of)):
        if vars(made).get(name) is None:
            setattr(made, name, method)
    return made


def _getter(names: Sequence[str]) -> Callable[[object], tuple[object, ...]]:
    """Return the function that reads these fields. ``attrgetter`` gives a tuple only for several."""
    if len(names) > 1:
        return attrgetter(*names)
    return lambda value: tuple([getattr(value, name) for name in names])
