"""Open SSH connections, and return errors that explain how to correct them.

The key of a host must be in ``known_hosts``. The user's own SSH agent, configuration and keys are
ignored.
"""

import asyncio
import logging
from dataclasses import replace
from pathlib import Path

import asyncssh

from qlop.adapters.settings.connections import GuestSshSettings, SshSettings
from qlop.model.value_class import value_class
from qlop.ports import ErrorKind, PortError

CONNECT_TIMEOUT_S = 10.0
DEFAULT_PORT = 22
KEEPALIVE_S = 30.0
"""A lost connection is noticed after three times this."""

_PREFERRED_CIPHERS = "^aes128-gcm@openssh.com,aes256-gcm@openssh.com"
"""Processors have instructions for these. With the default, a large dump takes twice the time."""


@value_class
class Login:
    """The data for a login to a host. Messages contain ``name``, if there is one."""

    host: str
    port: int
    user: str
    key_file: Path
    known_hosts: Path
    name: str = ""
    host_key: str = ""
    """The public key that the guest itself has reported. It replaces ``known_hosts``."""
    known_as: str | None = None
    """The host under which ``known_hosts`` has the key, if the machine has changed its address."""

    @property
    def title(self) -> str:
        """Return the name of the host for messages."""
        return f"{self.name} ({self.host})" if self.name else self.host


def login_to(
    host: str, settings: SshSettings | GuestSshSettings, *, name: str = "", host_key: str = ""
) -> Login:
    """Return the login to a node or guest, with the user and the keys in ``settings``."""
    return Login(
        host=host,
        port=settings.port,
        user=settings.user,
        key_file=settings.key_file,
        known_hosts=settings.known_hosts,
        name=name,
        host_key=host_key,
    )


async def connect_to_node(host: str, settings: SshSettings) -> asyncssh.SSHClientConnection:
    """Return a new connection, also if the name server is down. Raises as ``connect`` does."""
    login = replace(login_to(host, settings), known_as=host)
    failures: list[PortError] = []
    for address in await asyncio.to_thread(settings.addresses.find, host):
        try:
            connection = await connect(login, address)
        except PortError as error:
            failures.append(error)
        else:
            settings.addresses.note(host, connection.get_extra_info("peername")[0])
            return connection
    raise failures[0]


async def connect(login: Login, address: str = "") -> asyncssh.SSHClientConnection:
    """Return a new connection to ``address``, by default to the host of the login.

    Raises:
        PortError: ``DENIED`` if a key is refused, ``TRANSIENT`` if the host does not answer.
    """
    asyncssh.set_log_level(logging.WARNING)
    known_hosts = _known_hosts(login)
    _check_readable(login.key_file, "key")
    try:
        return await asyncssh.connect(
            address or login.host,
            login.port,
            username=login.user,
            client_keys=[str(login.key_file)],
            known_hosts=known_hosts,
            host_key_alias=login.known_as,
            config=None,
            agent_path=None,
            preferred_auth="publickey",
            encryption_algs=_PREFERRED_CIPHERS,
            connect_timeout=CONNECT_TIMEOUT_S,
            login_timeout=CONNECT_TIMEOUT_S,
            keepalive_interval=KEEPALIVE_S,
        )
    except asyncssh.HostKeyNotVerifiable as error:
        raise PortError(ErrorKind.DENIED, _unverified(login, error)) from None
    except asyncssh.PermissionDenied:
        raise PortError(
            ErrorKind.DENIED,
            f"{login.title} refuses the key {login.key_file} for user {login.user}; check"
            " authorized_keys of that user, and the address in its from= list",
        ) from None
    except (asyncssh.Error, asyncssh.KeyImportError, OSError) as error:
        raise PortError(ErrorKind.TRANSIENT, f"{login.title}: {brief(error)}") from None


async def disconnect(connection: asyncssh.SSHClientConnection | None) -> None:
    """Close a connection, if there is one, without waiting for the host."""
    if connection is not None:
        connection.abort()
        await connection.wait_closed()


def brief(error: Exception) -> str:
    """Return the reason of a connection error in a few words."""
    if isinstance(error, asyncssh.Error):
        return error.reason or type(error).__name__
    if isinstance(error, TimeoutError):
        return "no connection in time"
    strerror = getattr(error, "strerror", None)
    return str(strerror or error).lower()


def _known_hosts(login: Login) -> str | tuple[list[asyncssh.SSHKey], list[str], list[str]]:
    if not login.host_key:
        _check_readable(login.known_hosts, "known hosts")
        return str(login.known_hosts)
    try:
        return [asyncssh.import_public_key(login.host_key)], [], []
    except ValueError:
        message = f"the guest agent of {login.title} reports an invalid host key"
        raise PortError(ErrorKind.DENIED, message) from None


def _check_readable(file: Path, kind: str) -> None:
    try:
        file.read_bytes()
    except OSError as error:
        message = f"the {kind} file {file} can't be read: {error.strerror}"
        raise PortError(ErrorKind.DENIED, message) from None


def _unverified(login: Login, error: asyncssh.Error) -> str:
    if login.host_key:
        return (
            f"the host key of {login.title} is not the one that its guest agent reports; another"
            " machine may have this address"
        )
    port = f" -p {login.port}" if login.port != DEFAULT_PORT else ""
    scan = f"ssh-keyscan{port} {login.host}"
    known = asyncssh.read_known_hosts(str(login.known_hosts))
    if not any(known.match(login.host, "", login.port)):
        return (
            f"{login.known_hosts} has no host key of {login.title}, so it is not trusted; add the"
            f" lines of `{scan}` there"
        )
    return (
        f"the host key of {login.title} is not the one in {login.known_hosts} ({error.reason}); if"
        f" the host was reinstalled, replace its key there ({scan})"
    )
