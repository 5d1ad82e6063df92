"""The check of a pull request has the same result with and without a daemon."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.e2e import served
from tests.e2e.served import service
from tests.sources import git_server

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(240)]  # starts processes

EARLIER = "#### Earlier changes"
BACKUP = "{schedule: '02:30', storage: nas}"
BRANCHES = {
    "backup": ({"db.yaml": service("db", backup=BACKUP)}, 2, "**Warning:** db: A disk and its"),
    "removal": ({"db.yaml": None}, 3, "**Removed service:** db, with 1 guest"),
    "pool": ({"db.yaml": service("db", pool="nope")}, 3, "Pool nope does not exist"),
}


def test_commit_is_told_from_a_reboot_that_waits(tmp_path: Path) -> None:
    clone = git_server.clone(tmp_path / "people")
    web = service("web", power="running", memory="1GiB")
    clone.push({"all.yaml": served.PREAMBLE + web, "db.yaml": service("db")})
    for name, (files, _, _) in BRANCHES.items():
        clone.git("switch", "--quiet", "-c", name, "main")
        clone.push(files)
    guests = replace(served.managed_vm("web", 10010), running=True), served.managed_vm("db", 10011)

    def plan(name: str, *flags: str) -> served.CommandResult:
        return site.qlop("plan", "--revision", name, "--strict", "--markdown", *flags)

    def check(*, by_daemon: bool) -> None:
        for name, (_, code, text) in BRANCHES.items():
            done = plan(name)
            own, _, earlier = done.stdout.partition(EARLIER)
            assert (done.returncode, text in own) == (code, True), done.stdout + done.stderr
            assert ("web" in own, "| web | reboot" in earlier) == (False, True), done.stdout
            assert ("that the daemon read" in done.stderr) == by_daemon

    with served.serve_site(tmp_path, served.spec(*guests)) as site:
        site.confirm_missing()
        site.environment |= {"QLOP_GIT_URL": str(clone.origin)}
        with served.run_daemon(site) as daemon:
            served.wait_until(lambda: "subject-held" in daemon.log(), why=daemon.log)
            served.wait_until(lambda: "needs you" in site.qlop("plan").stdout, why=daemon.log)
            # The reboot of web still awaits its approval.
            served.wait_until(lambda: plan("removal").returncode == 3, why=daemon.log)
            check(by_daemon=True)
        check(by_daemon=False)

        clone.git("switch", "--quiet", "main")
        without_repository = {**site.environment}
        del without_repository["QLOP_GIT_URL"]
        check_clone = ("plan", str(clone.directory), "--strict")
        alone = served.run(without_repository, *check_clone, "--fail-on-removal")
        assert (alone.returncode, "Set QLOP_GIT_URL" in alone.stdout) == (1, True), alone
        assert served.run(site.environment, *check_clone).returncode == 2
        assert served.run(without_repository, *check_clone).returncode == 2

        clone.push({"late.yaml": service("late")})
        assert plan("backup", "--fail-on-removal").returncode == 2  # A merge keeps the service.
        clone.push({"db.yaml": "kind: ["})
        unknown = plan("backup", "--fail-on-removal")

    assert (unknown.returncode, "**Removals are unknown:**" in unknown.stdout) == (1, True)
