"""The dry runs of ``qlop drain`` and ``qlop maintain`` name only steps that work, and warn of Ceph."""

from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.accidents import ceph_commands
from tests.e2e import served

pytestmark = [pytest.mark.real, pytest.mark.slow]  # starts processes


def test_dry_run_offers_no_approval_and_warns_of_ceph(tmp_path: Path) -> None:
    vm = served.managed_vm("db", 10000)
    vm = replace(vm, running=True, config={**vm.config, "vga": "std,clipboard=vnc"})
    with served.serve_site(tmp_path, served.spec(vm)) as site:
        site.declare(served.service("db", power="running"))
        without = site.qlop("drain", "pve1", "--dry-run")
        for command in ("install", "min_size 3"):
            ceph_commands.command(site.cluster, command.split())
        drain, maintain = (site.qlop(name, "pve1", "--dry-run") for name in ("drain", "maintain"))

    assert "Start the drain first: `qlop drain pve1`" in without.stdout
    assert "qlop approve" not in without.stdout
    assert "Ceph" not in without.stderr
    assert "do not reboot pve1 now. Ceph needs osd.0" in drain.stderr
    assert drain.returncode == 3
    assert "Ceph needs osd.0" in maintain.stdout
    assert "The maintenance is not possible" in maintain.stdout
