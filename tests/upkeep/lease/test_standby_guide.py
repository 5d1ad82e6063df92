"""Two real daemons are set up as ``qlop setup --standby`` says, and one replaces the other."""

import json
from pathlib import Path

import pytest

from pvesim.core.access import Token
from tests.e2e import node_shell
from tests.e2e.served import (
    PREAMBLE,
    Site,
    free_port,
    managed_vm,
    run,
    run_daemon,
    serve_site,
    service,
    spec,
    wait_until,
)
from tests.guides.guide import Guide
from tests.pvesim.documented import QLOP, granted
from tests.sources.git_server import clone

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # real processes


def set_up(site: Site, steps: list[str], origin: Path) -> list[dict[str, str]]:
    """Follow the printed steps, and return the settings of both machines."""
    rows = [row.strip() for row in steps if row.startswith("     ")]
    commands = [row for row in rows if not row.startswith(("web:", "standby:"))]
    secret = json.loads(node_shell.run(site.server, site.home, commands))["value"]
    (site.home / "lease-token").touch(mode=0o600)
    (site.home / "lease-token").write_text(secret)
    site.cluster.world.access.users[QLOP].tokens["standby"] = Token(secret="secret", privsep=False)
    sections, ports = (
        [row for row in rows if row.startswith("standby:")],
        [free_port(), free_port()],
    )
    machines = []
    for number, name in enumerate(("daemon", "standby")):
        (site.home / f"{name}.yaml").write_text(sections[number])
        own = {
            "QLOP_CONFIG": str(site.home / f"{name}.yaml"),
            "QLOP_API_TOKEN_ID": f"{QLOP}!{name}",
            "QLOP_API_TOKEN_SECRET": "secret",
            "QLOP_GIT_URL": str(origin),
            "QLOP_JOURNAL": str(site.home / name / "journal") if number else str(site.journal),
            "QLOP_WEB_LISTEN": f"127.0.0.1:{ports[number]}",
            "QLOP_STANDBY_PEER": f"127.0.0.1:{ports[1 - number]}",
        }
        machines.append({**site.environment, **own})
    return machines


@pytest.mark.guide("emergencies/standby-waits.md")
@pytest.mark.guide("standby.md#hot-standby")
def test_standby_continues_with_journal_orders_and_commit(tmp_path: Path, guide: Guide) -> None:
    work, guests = clone(tmp_path), (managed_vm("app", 10_010), managed_vm("db", 10_011))
    work.push({"all.yaml": PREAMBLE + service("app", power="running") + service("db")})
    with serve_site(tmp_path, granted(spec(*guests))) as site:
        site.confirm_missing()
        steps = site.qlop(*guide.take("--standby").split()[1:]).stdout.splitlines()
        one, two = set_up(site, steps, work.origin)
        with run_daemon(site, **one) as first, run_daemon(site, **two) as second:
            wait_until(first.is_converged, why=first.log)
            wait_until(lambda: first.metric("qlop_standby_not_ready") == 0, why=second.log)
            work.origin.rename(tmp_path / "git server is down")  # A ready standby needs none.
            wait_until(lambda: "takes over 30 s" in second.get("/readyz")[1], why=second.log)
            assert "This machine is the standby" in run(two, "doctor").stdout
            assert (
                "forced takeover is not needed"
                in run(two, *guide.take("take-over").split()[2:]).stderr
            )
            assert run(one, "suspend", "--all", "--for", "1h").returncode == 0
            site.delete(10011)
            site.do("guest 10010 crash")
            site.cluster.changes.clear()

            first.terminate()
            wait_until(lambda: '"frozen"' in second.get("/status")[1], why=second.log)
            assert [Path(one.path).name for one in site.cluster.changes] == ["daemon", "standby"]
            assert "app" in run(two, "history").stdout
            assert "active daemon" in run(one, "revoke", "freeze").stderr
            assert run(two, "revoke", "freeze").returncode == 0
            wait_until(lambda: site.cluster.files()[10_010][2], why=second.log)
            wait_until(
                lambda: "does not create a new, empty one" in second.get("/status")[1],
                why=second.log,
            )
            assert second.metric("qlop_standby_not_ready") == 1
        assert (tmp_path / "lease-token").read_text() not in first.log() + second.log()
