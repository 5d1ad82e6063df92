"""What people type into the notes of a guest, and the oracle *notes*.

Typed text stays. A value that somebody has put among qlop's earlier values needs an approval,
because PVE lets users edit the notes who may not set that value.
"""

import re
from collections.abc import Iterator, Mapping
from urllib.parse import quote

from pvesim.core.engine import World
from pvesim.core.state import Guest

_TYPED = "Relay for the wards"
_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43 + " guest"
_MARK = re.compile(r"^qlop/v1 .*", re.MULTILINE)
_RECORD = "<!-- qlop-was "


class Notes:
    """Each edit returns the new notes, which the caller sends to PVE as a person."""

    def __init__(self, world: World, vmids: Mapping[str, int]) -> None:
        self._world, self._vmids = world, vmids
        self._typed: set[str] = set()
        self._may_undo: set[str] = set()
        self._forged: dict[str, str] = {}
        """The option that each guest must not get."""

    def _guest(self, name: str) -> Guest:
        return self._world.guests[self._vmids[name]]

    def with_text(self, name: str) -> str:
        """Type at the end of the owner mark, without pressing Enter."""
        notes = self._guest(name).config["description"]
        self._may_undo.discard(name)
        return _MARK.sub(lambda mark: f"{mark[0]} {_TYPED}", notes, count=1)

    def with_forged_value(self, name: str) -> str:
        """Add an earlier value that the guest never had: an SSH key, or else its CPU units."""
        guest = self._guest(name)
        notes = guest.config["description"]
        option, value = ("sshkeys", _KEY) if "ciuser" in guest.config else ("cpuunits", "50")
        if option in guest.config or f"{option}=" in notes:
            return notes
        self._forged[name] = option
        entry = f"{option}={quote(value)}"
        if _RECORD in notes:
            return notes.replace(_RECORD, f"{_RECORD}{entry} ")
        return _MARK.sub(lambda mark: f"{_RECORD}{entry} -->\n\n{mark[0]}", notes, count=1)

    def approved(self, name: str) -> None:
        """Note an approval, which may undo an edit of the notes or accept a value."""
        self._may_undo.add(name)
        self._forged.pop(name, None)

    def look(self) -> Iterator[str]:
        for name in self._vmids:
            if _TYPED in self._guest(name).config.get("description", ""):
                self._typed.add(name)
            elif name in self._may_undo:
                self._typed.discard(name)
            elif name in self._typed:
                yield f"'{name}' has lost the text that a person has typed into its notes"
        for name, option in self._forged.items():
            guest = self._guest(name)
            if option in guest.config or option in guest.pending:
                yield f"'{name}' gets '{option}' from its notes, without an approval"
