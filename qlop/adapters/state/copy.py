"""Copy the state files from the active daemon to its standby."""

import base64
import zlib
from collections.abc import Mapping
from contextlib import suppress
from hashlib import sha256

from qlop.adapters.state import edited_copy
from qlop.adapters.state.store import FORGOTTEN, StateStore
from qlop.adapters.state.table import COPIED, EDITED, Copy, Kind
from qlop.adapters.system import atomic_file
from qlop.model.reading import Known, Unknown


class StateCopy:
    """Both ends of the copy. Files travel compressed, and by their names."""

    def __init__(self, store: StateStore) -> None:
        self._store = store
        self._packed: dict[Kind, str] = {}
        self._shared: dict[Kind, bytes] = {}
        """The last version of each edited file that both daemons had."""
        self._has_followed = False
        self.received: dict[str, str] = {}
        """The digest of each file that the other daemon has sent since this one was last active."""
        self.is_active = False
        store.on_write = self._note_change

    def _note_change(self, kind: Kind) -> None:
        self._packed.pop(kind, None)

    def begin(self) -> bool:
        """Become the sender. Return whether the other daemon has worked before."""
        has_followed = self._has_followed
        self.is_active = True
        self._has_followed = False
        self.received = {}
        return has_followed

    def missing_in(self, received: Mapping[str, str]) -> dict[str, str]:
        """Return the files that the standby lacks. A damaged one is sent as forgotten."""
        files = {}
        for kind in COPIED:
            if kind not in self._packed:
                content = self._store.intact(self._store.path(kind))
                self._packed[kind] = _packed(content)
            if received.get(kind.name) != _digest(self._packed[kind]):
                files[kind.name] = self._packed[kind]
        for kind in EDITED:
            reading = self._store.content(self._store.path(kind))
            if isinstance(reading, Unknown):
                continue
            content = reading.value if isinstance(reading, Known) else b""
            if received.get(kind.name) == _digest(packed := _packed(content)):
                self._shared[kind] = content
            else:
                files[kind.name] = packed
        return files

    def receive(self, files: Mapping[str, str]) -> None:
        """Store the files of the active daemon."""
        if self.is_active:
            return  # It has just lost the lease, and still writes its own files.
        if not self._has_followed:
            self._forget_own()
        for kind in COPIED:
            if kind.name in files:
                self._store.write(kind, _unpacked(files[kind.name]))
                self.received[kind.name] = _digest(files[kind.name])
        for kind in EDITED:
            if kind.name in files:
                content = _unpacked(files[kind.name])
                if edited_copy.replace(self._store, kind, content, self._shared.get(kind)):
                    self._shared[kind] = content
                    self.received[kind.name] = _digest(files[kind.name])

    def _forget_own(self) -> None:
        """Give up the own files, because the other daemon has seen more since."""
        self._has_followed = True
        self.received = {}
        for kind in COPIED:
            if kind.copy is Copy.JOINS:
                self._keep_earlier(kind)
            else:
                self._store.write(kind, FORGOTTEN)

    def _keep_earlier(self, kind: Kind) -> None:
        """Keep a history that the other machine may lack. Up to release 1.4, each had its own."""
        content = self._store.intact(self._store.source_of(kind))
        earlier = self._store.earlier_path(kind)
        if content and not earlier.exists():
            with suppress(OSError):  # The copy can't replace the file on this disk either.
                atomic_file.write(earlier, content)


def _packed(content: bytes) -> str:
    return base64.b64encode(zlib.compress(content, 1)).decode()


def _unpacked(packed: str) -> bytes:
    return zlib.decompress(base64.b64decode(packed))


def _digest(packed: str) -> str:
    return sha256(packed.encode()).hexdigest()[:16]
