"""Commands in a clone give the answer of the daemon, and the daemon follows unusual servers."""

import shutil
from pathlib import Path

import pytest

from tests.e2e import test_git
from tests.e2e.served import Site, run_daemon, wait_until
from tests.e2e.test_git import commit_in_force, findings, manifests, memory_of, send_webhook
from tests.e2e.test_thin_client import started
from tests.sources import git_server
from tests.sources.git_server import Clone
from tests.sources.test_work_tree import create

pytestmark = test_git.pytestmark
site = test_git.site


@pytest.fixture
def clone(tmp_path: Path) -> Clone:
    clone = git_server.clone(tmp_path / "people", "sha256")
    clone.push(manifests(), "Begin")
    return clone


def test_commands_in_a_clone_accept_and_refuse_what_the_daemon_does(site: Site, clone: Clone):
    root = clone.directory / "site"
    plans = [("plan", str(root)), ("plan", str(root), "--json"), ("plan", str(root), "--fresh")]
    commands = [("validate", str(root)), *plans]
    create(root, {"provision/vars/a.yml": "a: 1\n", "provision/vars/b.yml": "-> a.yml"})
    create(root, {"notes/photos/rack.txt": "A photo.", "photos": "-> notes/photos"})
    linked = clone.push({})
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        assert commit_in_force(daemon) == linked
        for command in commands:
            assert site.qlop(*command).returncode == 0, command

        role = git_server.clone(site.home / "role", "sha256")
        role.push({"tasks/main.yml": "[]\n"})
        shutil.copytree(role.directory, root / "provision/roles/web")
        code, output, heavy = started(site, "plan", str(root))
        assert (code, "web is a submodule" in output, heavy) == (1, True, set())
        for command in commands:
            done = site.qlop(*command)
            assert done.returncode == 1, command
            assert "provision/roles/web is a submodule" in done.stdout + done.stderr, command

        clone.push({})
        send_webhook(daemon)
        wait_until(lambda: "roles/web is a submodule" in findings(daemon), why=daemon.log)

    # A daemon that reads a directory has the files of the submodule.
    site.environment = {n: text for n, text in site.environment.items() if "_GIT_" not in n}
    assert site.qlop("validate", str(root)).returncode == 0
    assert site.qlop("plan", str(root)).returncode == 0


def test_daemon_follows_a_server_that_has_lost_its_history(site: Site, clone: Clone):
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        clone.make_server_shallow()

        commit = clone.push(manifests("768MiB"))
        send_webhook(daemon)

        wait_until(lambda: "memory: 768" in memory_of(site), why=daemon.log)
        assert commit_in_force(daemon) == commit
        assert site.qlop("report", commit, "--wait", "1m").returncode == 0
        doctor = site.qlop("doctor").stdout
        assert "has no commit" not in doctor
        assert "no longer contains" in doctor
