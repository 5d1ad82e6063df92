"""Find the running simulated cluster, and run commands in it."""

import http.client
import json
import os
import shlex
import ssl
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

from pvesim.http.server import SimServer
from pvesim.messages import PvesimError
from pvesim.serve.connection import Connection

TIMEOUT_S = 10.0
DIRECTORY_VARIABLE = "PVESIM_DIRECTORY"
STATE_FILE = "sim.json"
_SYSTEM_BUNDLES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt")


def default_directory() -> Path:
    """Return this user's directory for the description of the running cluster."""
    base = os.environ.get("XDG_RUNTIME_DIR") or tempfile.gettempdir()
    return Path(
        os.environ.get(DIRECTORY_VARIABLE) or f"{base}/pvesim-{os.getuid()}",
    )


def private(directory: Path) -> Path:
    """Create ``directory`` if it is missing, and return it.

    Raises:
        PvesimError: if other users can read it.
    """
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    seen = directory.stat(follow_symlinks=False)
    if seen.st_uid != os.getuid() or seen.st_mode & 0o077 or directory.is_symlink():
        raise PvesimError(
            f"{directory} must belong to you and be closed to other users (chmod 700). "
            "To use another directory: --directory"
        )
    return directory


@contextmanager
def announced(server: SimServer, directory: Path) -> Iterator[Connection]:
    """Write a description of ``server`` to ``directory`` while the block runs."""
    found = announce(server, directory)
    try:
        yield found
    finally:
        (directory / STATE_FILE).unlink(missing_ok=True)


def announce(server: SimServer, directory: Path) -> Connection:
    """Write a description of ``server`` to ``directory``, and return the connection.

    Raises:
        PvesimError: if no user of the cluster has an API token.
    """
    token_id, secret = _token(server)
    bundle = directory / "ca-bundle.pem"
    _write(bundle, _system_certificates(bundle) + server.ca_file.read_text(encoding="ascii"))
    token_file = directory / "token"
    _write(token_file, f"{secret}\n")
    found = Connection(
        endpoints=tuple(server.urls),
        ca_file=str(server.ca_file),
        ca_bundle=str(bundle),
        fingerprint=server.fingerprint,
        token_id=token_id,
        token_file=str(token_file),
        token_secret=secret,
        control=server.control,
        mirror=server.cluster.mirror.address,
    )
    _write(directory / STATE_FILE, json.dumps(found.document()))
    return found


def find(directory: Path) -> Connection:
    """Return the connection to the cluster that is described in ``directory``.

    Raises:
        PvesimError: if there is none.
    """
    try:
        return Connection.of(json.loads((directory / STATE_FILE).read_text(encoding="utf-8")))
    except OSError, ValueError, KeyError, TypeError:
        raise PvesimError(
            f"No simulated cluster runs in {directory}. To start one: pvesim"
        ) from None


def do(where: Connection, words: Sequence[str]) -> str:
    """Run a command in the cluster, and return its output.

    Raises:
        PvesimError: if the cluster does not answer, or refuses the command.
    """
    command = words[0] if len(words) == 1 else shlex.join(words)
    address = urlsplit(where.control)
    connection = http.client.HTTPSConnection(
        address.hostname or "",
        address.port,
        timeout=TIMEOUT_S,
        context=ssl.create_default_context(cafile=where.ca_file),
    )
    try:
        connection.request("POST", address.path, body=command.encode())
        response = connection.getresponse()
        text = response.read().decode(errors="replace").strip()
    except OSError, http.client.HTTPException:
        raise PvesimError("The simulated cluster does not answer. Is it still running?") from None
    finally:
        connection.close()
    if response.status != http.client.OK:
        raise PvesimError(text)
    return text


def _token(server: SimServer) -> tuple[str, str]:
    """Return the id and secret of an API token. Tokens of root come first."""
    users = server.cluster.world.access.users
    for user in sorted(users.values(), key=lambda user: user.userid != "root@pam"):
        for name, token in user.tokens.items():
            return f"{user.userid}!{name}", token.secret
    raise PvesimError("No user of the cluster has an API token. Add one to `users`.")


def _system_certificates(own: Path) -> str:
    """Return the certificates that this machine trusts. Clients need them for other servers."""
    for name in (ssl.get_default_verify_paths().cafile, *_SYSTEM_BUNDLES):
        if name and Path(name) != own and Path(name).is_file():
            return Path(name).read_text(encoding="utf-8")
    return ""


def _write(file: Path, text: str) -> None:
    handle = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
    with os.fdopen(handle, "w", encoding="utf-8") as stream:
        stream.write(text)
