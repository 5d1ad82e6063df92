"""Run a daemon that may push to a real git repository."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.e2e.served import Daemon, Site, run_daemon, wait_until


def git(folder: Path, *words: str) -> str:
    command = ["git", "-C", str(folder), "-c", "user.name=Ani", "-c", "user.email=ani@example.org"]
    return subprocess.run([*command, *words], capture_output=True, text=True, check=True).stdout


@contextmanager
def writing_daemon(site: Site) -> Iterator[tuple[Daemon, Path]]:
    """Put the manifests of a site into git, and yield its daemon and the repository."""
    server = site.home / "server.git"
    site.confirm_missing()
    for words in ("init -b main", "add desired", "commit -m first", f"clone --bare . {server}"):
        git(site.home, *words.split())
    site.environment.pop("QLOP_DESIRED_STATE", None)
    site.environment |= {
        "QLOP_GIT_URL": str(server),
        "QLOP_GIT_PATH": "desired",
        "QLOP_KEEP_WRITE": "true",
    }
    with run_daemon(site) as daemon:
        wait_until(
            lambda: any(getattr(one, "watched", ()) for one in site.records()), why=daemon.log
        )
        wait_until(daemon.answers, why=daemon.log)  # An earlier command may have made the record.
        yield daemon, server
