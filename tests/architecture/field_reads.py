"""Record which fields qlop reads while it runs. The values stay the same."""

import inspect
from contextlib import contextmanager
from typing import get_args

import pytest

from qlop.manifest.schema.base import ManifestModel
from qlop.model.messages.finding import Finding


@contextmanager
def attribute_reads(kind, counts=lambda: True):
    """Collect the class and the name of each attribute that is read while ``counts`` is true."""
    found = set()

    def read(self, name):
        if (type(self), name) not in found and not name.startswith("_") and counts():
            found.add((type(self), name))
        return object.__getattribute__(self, name)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(kind, "__getattribute__", read)
        yield found


@contextmanager
def converted_keys():
    """Collect the fields of manifests that are read, also from dumps. Checks do not count."""
    dump = ManifestModel.model_dump

    def recording_dump(part, **options):
        values = dump(part, **options)
        if options.get("by_alias"):  # The tables of options look up single keys.
            return _Values(part, values, found)
        if _is_converting():  # The whole part becomes the arguments of a class.
            found.update((type(part), name) for name in type(part).model_fields)
        return values

    with (
        attribute_reads(ManifestModel, counts=_is_converting) as found,
        pytest.MonkeyPatch.context() as patch,
    ):
        patch.setattr(ManifestModel, "model_dump", recording_dump)
        yield found


class _Values(dict):
    """The dump of a part of a manifest. It records the keys that are looked up."""

    def __init__(self, part, values, found):
        super().__init__(values)
        self._kind, self._found = type(part), found
        self._names = {field.alias: name for name, field in self._kind.model_fields.items()}
        for key, value in values.items():
            inner = vars(part)[self._names[key]]
            if isinstance(inner, ManifestModel) and isinstance(value, dict):
                self[key] = _Values(inner, value, found)

    def get(self, key, default=None):
        read = (self._kind, self._names.get(key))
        if read not in self._found and _is_converting():
            self._found.add(read)
        return super().get(key, default)


def _is_converting():
    """Return whether no caller is pydantic, or a function that returns findings."""
    frame = inspect.currentframe()
    while frame is not None and frame.f_globals.get("__name__") != "qlop.manifest.load":
        module, function = frame.f_globals.get("__name__", ""), frame.f_code.co_name
        if module.startswith("pydantic") or _returns_findings(frame.f_globals.get(function)):
            return False
        frame = frame.f_back
    return True


def _returns_findings(function):
    result = getattr(function, "__annotations__", {}).get("return")
    return Finding in (result, *get_args(result))
