"""Interfaces to everything outside qlop.

Each port is a ``Protocol`` with at least two implementations: the real one, and one for tests.
Ports exchange simple data. Every error is a ``PortError`` of one of six kinds.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import field
from datetime import datetime, timedelta
from enum import Enum
from http import HTTPStatus
from typing import Protocol, override
from urllib.parse import quote

from qlop.model.desired.manifest_edit import BulkEditor, Editor, WriteError
from qlop.model.desired.own_branch import Written
from qlop.model.features.firewall import ProbePath
from qlop.model.guest.guest_run import RunPlace
from qlop.model.guest.health import Answer, NetworkCheck
from qlop.model.history.records import JournalRecord
from qlop.model.value_class import value_class

Json = bool | int | float | str | list["Json"] | dict[str, "Json"] | None
"""Any value in a JSON document, for example an answer of PVE before it is parsed."""

Scalar = str | int | float
"""A parameter of a PVE call. Booleans are ``0`` and ``1``."""


class Method(Enum):
    """The four HTTP methods of the PVE API."""

    GET = "GET"
    POST = "POST"
    PUT = "PUT"
    DELETE = "DELETE"


@value_class
class Upload:
    """A file of ``size`` bytes. A thread reads its ``parts``, which may raise ``PortError``."""

    size: int
    parts: Callable[[], Iterable[bytes]]


@value_class
class PveCall:
    """One call of the PVE API.

    ``route`` is the template of the path, without ``/api2/json``, for example
    ``/nodes/{node}/qemu/{vmid}/config``. Metrics count calls by it. ``at`` has the values for it.
    """

    method: Method
    route: str
    at: Mapping[str, str | int] = field(default_factory=dict)
    params: Mapping[str, Scalar] = field(default_factory=dict)
    arrays: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Parameters that are sent once for each of their values."""
    only_reads: bool = False
    """The call runs a program in a guest that changes nothing."""
    upload: Upload | None = None
    """The file that is sent with the name in the parameter ``filename``."""
    endpoint_of: str = ""
    """Only for the status of the cluster: ask the own endpoint of this node, and no other."""
    asks_outside: bool = False
    """The node asks another server, which blocks one of pveproxy's three workers meanwhile.

    Such a read is sent once, and its lost answer does not count against the endpoint.
    """
    has_substitute: bool = False
    """If PVE refuses this read, its reader uses the answer to another one."""

    @property
    def path(self) -> str:
        """Return the path without ``/api2/json``, with percent-encoded values."""
        if not self.at:
            return self.route
        return self.route.format(
            **{name: quote(str(value), safe="") for name, value in self.at.items()}
        )

    @property
    def is_mutation(self) -> bool:
        """Return whether the call may change the cluster."""
        return self.method is not Method.GET and not self.only_reads


class ErrorKind(Enum):
    """The reason why a call failed.

    If PVE may have made a change in spite of the error, the kind is always ``AMBIGUOUS``.
    """

    TRANSIENT = "transient"
    """Nothing has changed. The same call may succeed later."""
    CONFLICT = "conflict"
    """The configuration has changed or is locked. Read the state again before the next call."""
    NOT_FOUND = "not-found"
    """The object does not exist on the node that answered."""
    DENIED = "denied"
    """The token is wrong or expired, or does not have a privilege."""
    INVALID = "invalid"
    """PVE refuses the parameters. The same call can't succeed later."""
    AMBIGUOUS = "ambiguous"
    """The answer to a change was lost. Only the state of the cluster shows the result."""


NOT_CONNECTED = 595
"""The status of pveproxy if it can't connect to another node."""


class PortError(Exception):
    """A request to a system outside qlop has failed."""

    def __init__(
        self,
        kind: ErrorKind,
        message: str,
        *,
        status: int | None = None,
        fields: Mapping[str, str] | None = None,
    ) -> None:
        """Create an error. ``message`` is usually the text of the other system.

        ``status`` is the HTTP status, None without an answer. ``fields`` are PVE's errors by
        parameter, which an answer with the status 400 has.
        """
        super().__init__(message)
        self.kind = kind
        self.message = message
        self.status = status
        self.fields: Mapping[str, str] = dict(fields or {})

    @property
    def is_unsent(self) -> bool:
        """Return whether the call did not reach the node that should execute it.

        Then there was either no answer and so no status, or pveproxy could not connect to the
        node.
        """
        return self.kind in {ErrorKind.TRANSIENT, ErrorKind.DENIED} and (
            self.status is None or self.status == NOT_CONNECTED
        )

    @property
    def is_refusal(self) -> bool:
        """Return whether PVE knows the API token, and does not allow it this call."""
        return self.status == HTTPStatus.FORBIDDEN

    @override
    def __str__(self) -> str:
        details = "; ".join(f"{name}: {text}" for name, text in sorted(self.fields.items()))
        return f"{self.message} ({details})" if details else self.message


class JustStartedError(PortError):
    """The guest agent was not asked, because its VM has only begun to boot."""


class FolderError(PortError):
    """A folder for dumps could not be read or written."""


def port_error(
    call: PveCall, *, status: int, reason: str, fields: Mapping[str, str] | None = None
) -> PortError:
    """Return the error for an HTTP answer that is not a success.

    PVE has the status 500 for most errors (``PVE/APIServer/Formatter/Standard.pm``), so the kind
    also depends on the text.
    """
    message = reason.strip() or f"HTTP status {status}"
    return PortError(
        _kind_of(call, status, message.lower()), message, status=status, fields=fields
    )


_CONFLICT_TEXTS = (
    "checksum mismatch",
    "detected modified configuration",
    "is locked",
    "can't lock file",
    "got lock request timeout",
    "already exists",
    "already defined",
    "already a pool member",
    "not a pool member",
    "already running",
    "not running",
    "is running",
    "is paused",
)
_NOT_FOUND_TEXTS = (
    "does not exist",
    "unable to find configuration file",
    "no such",
    "hostname lookup",
    "is not ha managed",
    "not ha managed!",
)
_NO_FILE = "no such file or directory"
"""An error of the operating system about a file of the node. A guest may still exist."""
_MISSING_PARAMETER = re.compile(r"\b(?:storage|volume|pool|target) '[^']*' does not exist")
_TRANSIENT_TEXTS = (
    "rpcenvironment init request failed",
    "no quorum",
    "not ready",
    # /etc/pve can't be written without a quorum. A missing privilege has the status 403.
    "permission denied",
    "got timeout",
    "too many",
    "connection refused",
)


def _kind_of(call: PveCall, status: int, text: str) -> ErrorKind:
    if status in {401, 403}:
        return ErrorKind.DENIED
    if status == 404 or (status == 400 and "no such task" in text):
        return ErrorKind.NOT_FOUND
    if status == NOT_CONNECTED:
        return ErrorKind.TRANSIENT
    if status in {408, 429}:  # The server has not accepted the request.
        return ErrorKind.TRANSIENT
    if 400 <= status < 500 or status in {501, 506}:
        return ErrorKind.INVALID
    if status == 500:
        # The missing object is a parameter of the change, not the changed guest.
        if call.is_mutation and _MISSING_PARAMETER.search(text):
            return ErrorKind.INVALID
        return _kind_of_text(text)
    return ErrorKind.AMBIGUOUS if call.is_mutation else ErrorKind.TRANSIENT


def _kind_of_text(text: str) -> ErrorKind:
    text = text.replace(_NO_FILE, "")
    for kind, texts in (
        (ErrorKind.CONFLICT, _CONFLICT_TEXTS),
        (ErrorKind.NOT_FOUND, _NOT_FOUND_TEXTS),
        (ErrorKind.TRANSIENT, _TRANSIENT_TEXTS),
    ):
        if any(known in text for known in texts):
            return kind
    return ErrorKind.INVALID


class PveApi(Protocol):
    """The PVE API."""

    async def call(self, call: PveCall) -> Json:
        """Return the ``data`` of the answer.

        Raises:
            PortError: if the call fails.
        """


class RemoteShell(Protocol):
    """Runs a command on a node over SSH, with a key that can run only this command."""

    async def run(self, command: str, *, timeout_s: float) -> str:
        """Return the standard output of ``command``.

        Raises:
            PortError: ``TRANSIENT`` if no node answers, ``DENIED`` if the key or the host key is
                refused.
        """


@value_class
class CommandResult:
    """The result of a command in a guest."""

    status: int
    """The exit status: 0 for success, -1 if a signal ended the command."""
    output: str = ""
    errors: str = ""
    """Its standard error, without the middle if it is long."""


class GuestProcess(Protocol):
    """A command that runs in a guest, with streams of bytes to it and from it."""

    async def read(self) -> bytes:
        """Return the next part of its standard output. An empty result is the end.

        Raises:
            PortError: ``AMBIGUOUS`` if the connection is lost.
        """

    async def write(self, data: bytes) -> bool:
        """Send ``data`` to its standard input, and return whether it still reads that.

        It waits while the command reads more slowly than data arrives.
        """

    def end_input(self) -> None:
        """Close its standard input. Its output can still be read."""

    async def wait(self) -> CommandResult:
        """Close its standard input, discard the rest of its output, and return its result.

        Raises:
            PortError: ``AMBIGUOUS`` if the connection is lost.
        """


class GuestShell(Protocol):
    """Commands in one guest.

    A command is a program and its arguments. No shell interprets them. After
    ``timeout_s`` the guest ends the command, even if qlop has ended or lost the connection.
    """

    async def run(self, command: Sequence[str], *, timeout_s: float) -> CommandResult:
        """Run ``command``, and return its result. A failed command raises no exception.

        Raises:
            PortError: ``TRANSIENT`` or ``DENIED`` if nothing was run. ``AMBIGUOUS`` if the
                command may have run, or still runs.
        """

    def start(
        self, command: Sequence[str], *, timeout_s: float
    ) -> AbstractAsyncContextManager[GuestProcess]:
        """Start ``command``. Its streams are closed at the end of the block.

        Raises:
            PortError: ``TRANSIENT`` or ``DENIED`` if it could not be started.
        """


GuestLogins = Callable[[RunPlace], AbstractAsyncContextManager[GuestShell]]
"""Opens an SSH connection to the guest of a run."""


class FileReader(Protocol):
    """A file that is read in parts."""

    async def read(self) -> bytes:
        """Return the next part. An empty result is the end."""


class FileWriter(Protocol):
    """A new file that is written in parts."""

    async def write(self, data: bytes) -> None:
        """Append ``data``."""


class FileStorage(Protocol):
    """A folder on this or another machine. Paths are relative to it.

    Each method raises a ``PortError`` if it fails or if the storage does not respond:
    ``NOT_FOUND`` if a path does not exist, ``TRANSIENT`` otherwise.
    """

    @property
    def title(self) -> str:
        """Return the name of the folder for messages."""

    async def names(self, path: str) -> tuple[str, ...]:
        """Return the names in a folder, in order."""

    async def sizes(self, path: str) -> Mapping[str, int]:
        """Return the size of each file in a folder."""

    async def free_bytes(self) -> int | None:
        """Return the free space, None if it is unknown."""

    async def make_folder(self, path: str) -> None:
        """Create a folder, unless it exists."""

    async def rename(self, old: str, new: str) -> None:
        """Rename a file or folder. An existing file ``new`` is replaced atomically."""

    async def remove(self, path: str) -> None:
        """Delete a file, or a folder with its files."""

    def create(self, path: str) -> AbstractAsyncContextManager[FileWriter]:
        """Create or replace a file. At the end of the context all data is on the disk."""

    def open(self, path: str) -> AbstractAsyncContextManager[FileReader]:
        """Open a file to read it."""


class Download(FileReader, Protocol):
    """A file that a server sends. ``size`` is None if the server does not tell it."""

    size: int | None


class Mirrors(Protocol):
    """The servers that publish images and their checksums."""

    def open(self, url: str, *, is_verified: bool) -> AbstractAsyncContextManager[Download]:
        """Request a file. Only if its content ``is_verified``, https may redirect to http.

        Raises:
            PortError: ``NOT_FOUND`` or ``TRANSIENT``, also while the file is read. The text has no
                query, because that may be secret.
        """


class Prober(Protocol):
    """Runs health checks over the network."""

    async def probe(self, address: str, check: NetworkCheck) -> Answer:
        """Return the result of one check. An error is a result too, and not raised.

        The caller sets the time limit.
        """


class PathProber(Protocol):
    """Tries connections from several places."""

    async def probe(self, path: ProbePath) -> Answer:
        """Return whether a connection is accepted. ``NOT_SENT``: the place could not try."""

    def own_address(self, target: str) -> str:
        """Return the address from which qlop connects to ``target``, empty without a route."""


class Clock(Protocol):
    """The time of day, and pauses."""

    def now(self) -> datetime:
        """Return the current time in UTC."""

    async def sleep(self, span: timedelta) -> None:
        """Wait for ``span``."""


class Ids(Protocol):
    """Random values. With a seed they can be repeated."""

    def cycle_id(self) -> str:
        """Return a short id for one cycle."""

    def jitter(self) -> float:
        """Return a random number from 0 to 1, without 1."""


@value_class
class LeaseEntry:
    """The text of the lease, and a digest that changes with it."""

    text: str
    digest: str


class LeaseStore(Protocol):
    """The place of the lease: PVE or etcd. It writes only with a quorum."""

    async def read(self) -> LeaseEntry:
        """Return the lease. It may be outdated."""

    async def write(self, text: str, digest: str) -> bool:
        """Write a text. Return False if the digest is not the current one."""

    def why_unavailable(self, error: PortError, /) -> str:
        """Return why this installation has no lease, empty if the error does not show that."""

    async def choose_server(self) -> None:
        """Prepare to use another server after an error."""


class Journal(Protocol):
    """The record of all actions and their results.

    Before a change is sent to PVE, its record must be stored. This is the case when ``append``
    returns.
    """

    def append(self, record: JournalRecord) -> None:
        """Store ``record`` on the disk.

        Raises:
            PortError: ``TRANSIENT`` if this fails, for example because the disk is full.
        """

    def records(self) -> Sequence[JournalRecord]:
        """Return all records, oldest first."""


class ManifestWriter(Protocol):
    """Writes to the place from which the daemon reads its manifests."""

    @property
    def refusal(self) -> WriteError | None:
        """Return why the settings allow no write, None if they do. This reads nothing."""
        ...

    async def write(self, editor: Editor) -> Written:
        """Store an edit. If somebody else writes first, ``editor`` gets their manifests.

        Raises:
            WriteError: if the edit is not known to be stored.
        """
        ...

    async def write_all(self, editor: BulkEditor) -> Written:
        """Store the edits of several files in the same way, with one commit."""
        ...
