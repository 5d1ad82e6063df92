"""Carry the result of a cycle from the daemon to a command of the same version."""

import io
import pickle
from collections.abc import Mapping
from typing import Final, override

from qlop.model.status.cycle_result import CycleResult

_MODEL: Final = "qlop.model."
_OTHER_VALUES: Final = frozenset(
    {
        *(("builtins", name) for name in ("dict", "range")),
        *(("ipaddress", name) for name in ("IPv4Address", "IPv4Interface", "IPv4Network")),
        ("pydantic_core._pydantic_core", "TzInfo"),
        *(("datetime", name) for name in ("date", "datetime", "time", "timedelta", "timezone")),
    }
)


def pack(result: CycleResult) -> bytes:
    """Return a result as bytes."""
    stream = io.BytesIO()
    _Packer(stream, pickle.HIGHEST_PROTOCOL).dump(result)
    return stream.getvalue()


def unpack(content: bytes) -> CycleResult:
    """Return the result that ``pack`` has got.

    Raises:
        pickle.UnpicklingError: if it has anything but values.
    """
    result: CycleResult = _Unpacker(io.BytesIO(content)).load()
    return result


class _Packer(pickle.Pickler):
    @override
    def reducer_override(self, obj: object) -> tuple[type, tuple[object]]:
        """Write plain dictionaries. Some mappings are filled on first use, outside the model."""
        if isinstance(obj, Mapping) and not type(obj).__module__.startswith(_MODEL):
            return dict, ([*obj.items()],)
        return NotImplemented  # type: ignore[no-any-return]  # Pickle writes it as usual.


class _Unpacker(pickle.Unpickler):
    """A pickle can call whatever it names, and root runs commands. The model only has values."""

    @override
    def find_class(self, module: str, name: str, /) -> type:
        if "." not in name and (module.startswith(_MODEL) or (module, name) in _OTHER_VALUES):
            found = super().find_class(module, name)
            if isinstance(found, type) and found.__module__ == module:
                return found
        raise pickle.UnpicklingError(f"{module}.{name} is no value of qlop")
