"""Stand in for the machine on which a client of the cluster is installed as a service.

A workstation is a directory and a shell. It has its own home directory and its own ``systemctl``,
so a guide can be followed without root. It is no sandbox.
"""

import json
import os
import signal
import site
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NoReturn

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from pvesim.serve import running, systemctl
from pvesim.serve.connection import Connection
from pvesim.serve.node_shell import write_program


def root_of(where: Connection) -> Path:
    """Return the directory of the workstation. Each new cluster has another one."""
    name = where.fingerprint.replace(":", "")[:6].lower()
    return Path(where.token_file).absolute().with_name(f"workstation-{name}")


@contextmanager
def installed(
    where: Connection,
    *,
    name: str,
    program: Sequence[str],
    service: Sequence[str],
    variables: Mapping[str, str],
) -> Iterator[None]:
    """Create a workstation with the program and the service ``name``.

    At the end the service stops. The files stay, because a person may have edited them.
    """
    root = root_of(where)
    write_program(root / "bin" / name, program)
    for tool in ("systemctl", "journalctl"):
        write_program(
            root / "bin" / tool, [sys.executable, "-IS", systemctl.__file__, str(root), tool]
        )
    home = root / "home"
    (home / ".ssh").mkdir(parents=True)
    key = Ed25519PrivateKey.generate().public_key()
    text = key.public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH)
    (home / ".ssh" / "id_ed25519.pub").write_bytes(text + b" you@sim\n")
    (home / ".bashrc").write_text("PS1='(sim) \\w\\$ '\n", encoding="ascii")
    (home / ".hushlogin").touch()
    own = {
        "SIM": str(root),
        "NODES": " ".join(where.endpoints),
        "HOME": str(home),
        "PYTHONUSERBASE": site.getuserbase(),
        running.DIRECTORY_VARIABLE: str(root.parent),
    }
    description = root / systemctl.DESCRIPTION
    document = {"name": name, "service": service, "variables": {**own, **variables}}
    description.write_text(json.dumps(document), encoding="utf-8")
    try:
        yield
    finally:
        description.unlink(missing_ok=True)
        systemctl.stop(root)


def variables_of(where: Connection) -> dict[str, str]:
    """Return the variables of the workstation's shell, empty if the cluster has no workstation."""
    root = root_of(where)
    try:
        document = json.loads((root / systemctl.DESCRIPTION).read_text(encoding="utf-8"))
    except FileNotFoundError:
        return {}
    return {**document["variables"], "PATH": f"{root}/bin:{os.environ.get('PATH', os.defpath)}"}


def enter(variables: Mapping[str, str]) -> NoReturn:
    """Replace this process by the shell of the workstation."""
    sys.stdout.flush()
    signal.signal(
        signal.SIGPIPE, signal.SIG_DFL
    )  # Python ignores it, and bash would inherit that.
    os.chdir(variables["HOME"])
    os.execvpe("bash", ["bash"], variables)  # noqa: S606, S607 - the user's own bash
