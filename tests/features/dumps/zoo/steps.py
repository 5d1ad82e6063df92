"""What the tests of both servers do with their schemas."""

import contextlib
import os
import re
import shutil
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from qlop.model.features.dumps import StoredDump
from tests.e2e.served import wait_until
from tests.features.dumps.servers import ADMIN, USER, Server
from tests.features.dumps.site import Guest, Pair, restorer

HERE = Path(__file__).parent
ACCOUNTS = {
    "postgresql": ["pg_dumpall", "-U", ADMIN, "--globals-only"],
    "mariadb": ["mariadb-dump", "-u", ADMIN, "--system=users"],
}
DATABASES = {
    "postgresql": ["pg_dump", "-U", ADMIN, "--create", "his_main",
                   "--exclude-table-data=clinic.visits*", "--exclude-table-data=clinic.payments"],
    "mariadb": ["mariadb-dump", "-u", ADMIN, "--routines", "--events", "--hex-blob",
                "--dump-history", "--ignore-table-data=his_main.visits",
                "--ignore-table-data=his_main.payments", "--databases", "billing", "his_main"],
}  # fmt: skip
"""Without the rows of the tables that are written to."""
UNPAID = "SELECT count(*) > 0, count(*) - (SELECT count(*) FROM payments) FROM visits"


def printed(server: Server, command: list[str]) -> list[str]:
    """Return the lines of a dump, without what differs between equal servers."""
    output = subprocess.run(
        command, env=os.environ | dict(server.environment), capture_output=True, check=True
    ).stdout.decode()
    output = "\n".join(
        line if len(line) < 2000 else str(hash(line)) for line in output.split("\n")
    )
    output = re.sub(r" AUTO_INCREMENT=\d+", "", output)
    output = re.sub(r"COPY clinic.child .*\n.*", "", output)  # A restore changes its column order.
    own = re.compile(rf"-- Dump completed|\\(un)?restrict|ALTER ROLE {USER} |.*\b{USER}.@")
    return [line for line in output.split("\n") if not own.match(line)]


def accounts(server: Server) -> set[str]:
    """Return the accounts and their privileges, but for those of qlop and on a dropped table."""
    lines = printed(server, ACCOUNTS[server.engine])
    omitted = re.compile(f"`dropped`|GRANT pg_read_all_data TO {USER} ")
    return {re.sub(" LOCATION .*", "", line) for line in lines if not omitted.search(line)}


def databases(server: Server) -> list[str]:
    """Return the definitions and rows of the databases."""
    return printed(server, DATABASES[server.engine])


@contextlib.contextmanager
def running(server: Server, script: str) -> Iterator[None]:
    """Run a script again and again during the block."""
    ended = threading.Event()
    rounds: list[str] = []

    def write() -> None:
        while not ended.is_set():
            rounds.append(server.sql(script, "his_main"))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        wait_until(lambda: rounds)
        yield
        assert writer.is_alive()
    finally:
        ended.set()
        writer.join()


def verified(pair: Pair, root: Path, dump: StoredDump) -> StoredDump:
    """Return the dump with the result of its test."""
    return replace(dump, test=pair.test.using(lambda server: restorer(root, dump, server).test()))


def restore(
    guest: Guest, root: Path, dump: StoredDump, names: dict[str, str] | None = None, **options: Any
) -> None:
    """Restore all databases, or those in ``names`` under the names that it gives them."""
    names = names or {one.name: one.name for one in dump.databases}
    wanted = [(one, names[one.name]) for one in dump.databases if one.name in names]
    guest.using(lambda server: restorer(root, dump, server).restore(wanted, **options))


@contextlib.contextmanager
def program(guest: Guest, name: str, script: str) -> Iterator[None]:
    """Let the guest run a script of bash instead of a program, which is ``$real`` in it."""
    folder = guest.node.directory / "home" / "bin"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / name).write_text(f"#!/bin/bash\nreal={shutil.which(name)}\n{script}\n")
    (folder / name).chmod(0o755)
    try:
        yield
    finally:
        (folder / name).unlink()


def compressed(text: str) -> bytes:
    return subprocess.run(["zstd"], input=text.encode(), capture_output=True, check=True).stdout


def problem(dump: StoredDump) -> str:
    assert dump.test is not None
    return dump.test.problem
