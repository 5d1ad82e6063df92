"""After work in the GUI, one command lets the daemon bring git up to date."""

import contextlib
import json

import pytest

from tests.e2e.served import managed_vm, run_daemon, serve_site, service, spec, wait_until
from tests.e2e.writing_site import git, writing_daemon

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # runs a daemon


@pytest.fixture
def site(tmp_path):
    guests = managed_vm("app", 10000), managed_vm("web", 10001)
    with serve_site(tmp_path, spec(*guests), speed=10) as site:
        site.declare(*(service(name, changes="{byHand: ask}") for name in ("app", "web")))
        yield site


def run(site, command: str) -> str:
    done = site.qlop(*command.split())
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_changes_are_pushed_and_a_refused_push_leads_to_the_clone(site):
    with writing_daemon(site) as (_, server):
        for vmid in (10000, 10001):
            site.do(f"root pve1 qm set {vmid} --memory 2048")
        assert run(site, "keep --all --dry-run").count("+  memory: 2GiB") == 2

        kept = json.loads(run(site, "keep --all --json"))

        commits = git(server, "rev-list", "--reverse", "main").split()
        assert [one["commit"] for one in kept] == commits[1:]
        assert git(server, "show", "main:desired/all.yaml").count("memory: 2GiB") == 2
        assert json.loads(run(site, "status --json"))["asks"] == []

        (hook := server / "hooks" / "pre-receive").write_text("#!/bin/sh\nexit 1\n")
        hook.chmod(0o755)
        git(site.home, "clone", str(server), "clone")
        site.do("root pve1 qm set 10001 --memory 3072")
        with contextlib.chdir(site.home / "clone"):
            assert "git commit -am" in run(site, "keep web")
        assert "+  memory: 3GiB" in git(site.home / "clone", "diff")


def test_new_guest_is_adopted_and_its_deletion_is_kept(site):
    with writing_daemon(site) as (_, server):
        site.do(
            "root pve1 qm create 108 --name All --memory 1024 --ostype win11"
            " --description password=hunter2"
        )
        wait_until(lambda: site.do("wait 0") or not site.running_tasks())
        run(site, "adopt 108 --dry-run")
        assert "hunter2" in site.qlop("adopt", "108", "--dry-run", "--notes").stderr
        assert git(server, "log", "--format=%s") == "first\n"

        run(site, "adopt All")

        manifest = git(server, "show", "main:desired/all-108.yaml")
        assert ("vmid: 108" in manifest, "hunter2" in manifest) == (True, False)
        notes = site.cluster.world.guests[108].config["description"]
        assert ("hunter2" in notes, "qlop/v1" in notes) == (True, True)

        site.delete(108)
        assert "not confirmed" in site.qlop("keep", "all").stderr
        run(site, "keep all --yes")

        assert git(server, "log", "--format=%s").splitlines() == [
            "all: remove the manifest, deleted in PVE",
            "all: add guest 108, created in PVE",
            "first",
        ]
        assert git(server, "diff", "main~2", "main") == ""
        guests = json.loads(run(site, "status --json"))["guests"]
        assert [one["name"] for one in guests] == ["app", "web"]


@pytest.mark.parametrize("moment", ["pre-receive", "post-receive"])
def test_daemon_that_is_killed_in_its_push_makes_one_commit(site, moment):
    site.declare(*(service(name, changes="{byHand: keep}") for name in ("app", "web")))
    site.environment |= {"QLOP_KEEP_WAIT": "1s", "QLOP_INTERVAL": "1s"}
    with writing_daemon(site) as (daemon, server):
        hook, reached = server / "hooks" / moment, site.home / "reached"
        hook.write_text(
            f"#!/bin/sh\ntouch {reached}\nwhile [ -e {hook} ]; do sleep 0.1; done\nexit 1\n"
        )
        hook.chmod(0o755)
        try:
            site.do("root pve1 qm set 10000 --memory 2048")
            wait_until(reached.exists, why=daemon.log)
            daemon.kill()
        finally:
            hook.unlink()

    with run_daemon(site) as daemon:
        wait_until(lambda: "keeps what was changed" in site.qlop("history").stdout, why=daemon.log)

    assert git(server, "log", "--format=%an: %s").splitlines() == [
        "root@pam: app: memory 512MiB -> 2GiB, changed in PVE",
        "Ani: first",
    ]
    assert site.cluster.world.guests[10000].config["memory"] == "2048"
