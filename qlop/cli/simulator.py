"""Connect qlop to a simulated cluster. This needs the package pvesim, which may be missing."""

import os
from importlib.util import find_spec
from typing import TYPE_CHECKING

from qlop.cli.printing.terminal import CommandError

if TYPE_CHECKING:
    from pvesim.serve.connection import Connection


def require() -> None:
    """Check that pvesim is installed.

    Raises:
        CommandError: if not, with the command that installs it.
    """
    if find_spec("pvesim") is None:
        raise CommandError(
            "This command needs the simulated cluster, which is not installed. "
            "In qlop's source directory: pip install ./pvesim"
        )


def errors() -> tuple[type[Exception], ...]:
    """Return the errors of pvesim whose messages are written for users."""
    if find_spec("pvesim") is None:
        return ()
    from pvesim.messages import PvesimError

    return (PvesimError,)


def settings(connection: Connection) -> dict[str, object]:
    """Return the content of a settings file that connects qlop to a simulated cluster."""
    return {
        "api": {
            "endpoints": [*connection.endpoints],
            "token_id": connection.token_id,
            "token_secret_file": connection.token_file,
            "ca_file": connection.ca_file,
        },
        "log": {"audit_socket": os.devnull},  # Simulated changes must not reach a SIEM.
        "simulated_mirror": connection.mirror,
    }


def environment(connection: Connection) -> dict[str, str]:
    """Return the environment variables that connect qlop to a simulated cluster."""
    return {
        "QLOP_API_ENDPOINTS": " ".join(connection.endpoints),
        "QLOP_API_TOKEN_ID": connection.token_id,
        "QLOP_API_TOKEN_SECRET_FILE": connection.token_file,
        "QLOP_API_CA_FILE": connection.ca_file,
        "QLOP_LOG_AUDIT_SOCKET": os.devnull,
        "QLOP_SIMULATED_MIRROR": connection.mirror,
    }
