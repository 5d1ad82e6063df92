"""Describe the health checks that are added to the manifest of a service."""

from collections.abc import Iterable, Mapping
from dataclasses import field

from qlop.model.guest.health import Check, NetworkCheck, TcpCheck
from qlop.model.value_class import value_class


@value_class
class StatedAddress:
    """The address of a VM that can't report it."""

    slot: str
    address: str
    prefix: int

    @property
    def with_prefix(self) -> str:
        """Return the address as a manifest has it."""
        return f"{self.address}/{self.prefix}"

    @property
    def key(self) -> str:
        """Return its key in an item of ``networks``."""
        return "address6" if ":" in self.address else "address"


@value_class
class Revision:
    """An existing HTTP check that only reports, and its tighter form. Both are items of ``health``."""

    old: Mapping[str, object]
    new: Mapping[str, object]


@value_class
class AddedChecks:
    """New items for ``health``, and perhaps the address that they need."""

    service: str
    items: tuple[Mapping[str, object], ...]
    stated: StatedAddress | None = None
    revised: tuple[Revision, ...] = ()


@value_class
class EditedManifest:
    """The new content of the file of a service. With a ``problem``, the file stays as it is."""

    service: str
    file: str = ""
    content: bytes = field(default=b"", repr=False)
    diff: str = ""
    """Empty if nothing changes."""
    problem: str = ""
    notes: tuple[str, ...] = ()
    commit: str = ""
    next_step: str = ""
    """If that commit waits in a branch: what a person has to do."""


def is_covered(check: NetworkCheck, existing: Iterable[Check]) -> bool:
    """Return whether the port of a check has one already. If it has a ``host``, with that name."""
    same = [one for one in existing if isinstance(one, NetworkCheck) and one.port == check.port]
    return any(_host(check) in {"", _host(one)} for one in same)


def _host(check: NetworkCheck) -> str:
    return "" if isinstance(check, TcpCheck) else check.host.casefold()
