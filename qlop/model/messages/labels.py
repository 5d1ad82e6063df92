"""Show each managed guest under its name in PVE. All views ask here.

The name in the manifests stays the identity of a guest: in orders, the journal, keys of problems,
metrics and JSON. So a rename in the GUI changes only what people read.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from qlop.model.messages.guest_commands import FOR_ONE, FOR_SEVERAL
from qlop.model.messages.text import first_names
from qlop.model.value_class import value_class

_WORD = r"[a-z0-9][a-z0-9-]*"
_MARK = re.compile(
    r"`qlop (?P<verb>[a-z-]+) (?P<arguments>[^`]*)`"
    r"|`[^`]*`"
    rf"|(?<![\w./@:=-])(?P<name>{_WORD}) \((?P<vmid>\d+)\)"
    rf"|\b(?P<first_vmid>\d+) \((?P<last_name>{_WORD})\)"
)
"""A text marks a guest as the argument of a command, as ``NAME (VMID)``, or as ``VMID (NAME)``."""
_ARGUMENT = re.compile(r"'[^']*'|(?:-|&&).*|\S+")
"""The first option, or a further command, ends the arguments."""
_PARTS = frozenset({"access", "backup-job", "survive"})
_EXPLAINED_MAX = 3


@value_class
class Label:
    """The name of a guest in PVE. It ``is_shared`` if it could also mean another guest."""

    name: str
    vmid: int
    is_shared: bool = False

    def argument(self, *, is_lasting: bool) -> str:
        """Return the guest for a command. Later, its name or its VMID alone may mean another."""
        if self.is_shared:
            return str(self.vmid)
        return f"'{self.name} ({self.vmid})'" if is_lasting else self.name


@dataclass(frozen=True, slots=True)
class Labels:
    """The guests with another name in PVE, by their names in the manifests."""

    guests: Mapping[str, Label] = field(default_factory=dict)
    subjects: Mapping[str, str] = field(default_factory=dict)
    """The present ``NAME (VMID)`` of unmanaged guests, for the earlier ones in orders."""

    def of(self, name: str) -> str:
        """Return what people read for a subject, also for a part of a guest: ``backup-job/NAME``."""
        kind, _, owner = name.partition("/")
        if kind in _PARTS and owner in self.guests:
            return f"{kind}/{self.of(owner)}"
        label = self.guests.get(name)
        if label is None:
            return self.subjects.get(name, name)
        return f"{label.name} ({label.vmid})" if label.is_shared else label.name

    def beside_vmid(self, name: str) -> str:
        """Return the name for a place that shows the VMID too."""
        return self.guests[name].name if name in self.guests else name

    def text(self, text: str, *, is_lasting: bool = False) -> str:
        """Return a message of qlop in which each marked guest has its name in PVE.

        A bare name stays, because it may also be a storage or an ordinary word. A lasting text may
        be read days later.
        """

        def argument(word: re.Match[str]) -> str:
            label = self.guests.get(word[0])
            return word[0] if label is None else label.argument(is_lasting=is_lasting)

        def shown(mark: re.Match[str]) -> str:
            if mark["verb"] in FOR_ONE | FOR_SEVERAL:
                count = 1 if mark["verb"] in FOR_ONE else 0
                return f"`qlop {mark['verb']} {_ARGUMENT.sub(argument, mark['arguments'], count)}`"
            label = self.guests.get(mark["name"] or mark["last_name"])
            if label is None:
                return mark[0]
            if mark["vmid"] == str(label.vmid):
                return f"{label.name} ({label.vmid})"
            if mark["first_vmid"] == str(label.vmid):
                return f"{label.vmid} ({label.name})"
            return mark[0]

        return _MARK.sub(shown, text) if self.guests else text

    def explained(self, text: str, subjects: Iterable[str]) -> str:
        """Return a message that has no heading, and say once what PVE calls its guests."""
        renamed = sorted({*map(_owner, subjects)} & self.guests.keys())
        names = [f"{name} is called {self.of(name)}" for name in renamed]
        note = f" (in PVE, {first_names(names, _EXPLAINED_MAX)})" if names else ""
        return self.text(text) + note


def _owner(subject: str) -> str:
    """Return the guest for a part such as ``backup-job/NAME``, and any other subject as it is."""
    kind, _, owner = subject.partition("/")
    return owner if kind in _PARTS else subject


NO_LABELS: Final = Labels()
