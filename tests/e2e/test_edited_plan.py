"""After an edit, the plan beside a daemon is the same as the plan without one."""

import json
import re
import shutil
from pathlib import Path

import pytest

from tests.e2e.served import (
    Daemon,
    Site,
    managed_vm,
    run_daemon,
    serve_site,
    service,
    spec,
    wait_until,
)

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # the daemon runs as a process, in real time
    pytest.mark.timeout(180),
]

WEB, DB = service("web"), service("db")
EDITS = {
    "nothing": (WEB, DB),
    "approval": (service("web", memory="1GiB", changes="{fields: {memory: ask}}"), DB),
    "action": (service("web", tags="[new]"), DB),
    "removal": (WEB,),
}
KEPT_GUEST = re.compile(
    r"Has no effect:\n  ! db: guest\..*\n.*\n\n| But in 1 guest a change has no effect\."
)
"""Only the manifests in force show that this edit has removed the guest."""
KEYS = re.compile(r"Changed keys:\n(.+\n)+\n| The manifests have 1 change\.")
"""Manifests that are in force have no changed key."""


def plan(site: Site, directory: Path, *, by_daemon: bool) -> tuple[int, str]:
    done = site.qlop("plan", str(directory))
    assert done.returncode in {0, 2}, done
    assert ("that the daemon read" in done.stderr) is by_daemon
    shown = KEPT_GUEST.sub("", done.stdout)
    return done.returncode, re.sub(r"\d{4}-\d\d-\d\d \d\d:\d\d", "TIME", shown)


def put_in_force(site: Site, daemon: Daemon, services: tuple[str, ...]) -> None:
    def revision() -> object:
        return json.loads(daemon.get("/status")[1])["revision"]

    before = revision()
    site.declare(*services)
    wait_until(lambda: revision() != before, why=daemon.log)


def test_edits_in_a_copy_and_in_the_directory_of_the_daemon(tmp_path: Path) -> None:
    with serve_site(tmp_path, spec(managed_vm("web", 10000), managed_vm("db", 10001))) as site:
        site.confirm_missing()
        copies = {}
        for name, services in reversed(EDITS.items()):
            site.declare(*services)
            copies[name] = shutil.copytree(site.desired, site.home / name)
        alone = {name: plan(site, copy, by_daemon=False) for name, copy in copies.items()}
        assert len({*alone.values()}) == len(EDITS)

        with run_daemon(site, words=("run", "--dry-run")) as daemon:
            wait_until(lambda: daemon.get("/plan")[0] == 200, why=daemon.log)
            for name, copy in copies.items():
                assert plan(site, copy, by_daemon=True) == alone[name]
            for name, services in reversed(EDITS.items()):
                put_in_force(site, daemon, services)
                code, shown = alone[name]
                if name == "removal":
                    code = 0  # It has no action, and is no changed key once it is in force.
                assert plan(site, site.desired, by_daemon=True) == (code, KEYS.sub("", shown))
