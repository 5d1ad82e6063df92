"""The daemon tests restores by schedule, measures recoveries, and tries a commit on a copy."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

import pytest

from pvesim import cluster_spec
from tests.e2e import served
from tests.e2e.served import Site, wait_until
from tests.guides.guide import Guide
from tests.guides.shell import Shell

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # a daemon restores guests
    pytest.mark.timeout(400),
]

CLUSTER = """
base: hospital
timing: {start_s: 0.1, stop_s: 0.1, boot_s: 0.1, guest_shutdown_s: 0.1, destroy_s: 0.1, allocate_s: 0.1,
  copy_s_per_gib: 0.01, backup_s_per_gib: 0.01, push_s: 1}
nodes:
  - {name: pve1, memory_gib: 24, bridges: [vmbr0, vmbr9], isolated: [vmbr9]}
  - {name: pve2}
  - {name: pve3}
guests:
  - {vmid: 800, node: pve1, running: true, config: {name: runner, memory: 512, agent: 1,
     scsi0: "local-lvm:2", net0: "virtio,bridge=vmbr9"}}
"""
NETWORK = "  testNetwork: {bridge: vmbr9, storage: nas, vmids: 9900-9949, runner: 800}\n"
APP = served.service(
    "app",
    power="running",
    source="{clone: {template: debian-12-cloud, storage: nas}}",
    memory="1GiB",
    disks="[{slot: scsi0, size: 8GiB}]",
    agent="true",
    cloudInit="{}",
    networks="[{bridge: vmbr0, address: 127.0.77.2/24}]",
    health="[{http: {port: 8080}, interval: 1s, timeout: 1s, failures: 1}]",
)
SCHEDULED = """---
apiVersion: qlop/v1
kind: RestoreTest
metadata: {name: daily}
spec: {services: [app], schedule: "%H:%M"}
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """A daemon, and a running VM with a backup."""
    with served.serve_site(tmp_path_factory.mktemp("copies"), cluster_spec.load(CLUSTER)) as site:
        site.declare(NETWORK, APP)
        guests = site.cluster.world.guests
        with served.run_daemon(site) as daemon:
            wait_until(lambda: 10000 in guests and guests[10000].is_running, why=daemon.log)
            site.do("backup 10000 nas")
            yield site


def report(site: Site) -> Any:
    return json.loads(site.qlop("restore-test", "report", "--json").stdout)


def status(site: Site) -> str:
    return site.qlop("status", "--json").stdout


@pytest.mark.guide("restore-tests.md", "Measure a reboot and a bad change")
def test_restore_is_tested_by_schedule_and_recoveries_are_measured(
    site: Site, guide: Guide
) -> None:
    site.declare(NETWORK, APP, datetime.now(UTC).strftime(SCHEDULED))
    wait_until(lambda: report(site)["tests"], why=lambda: status(site))

    guide.run_all(Shell(directory=site.home, environment=site.environment))

    wait_until(lambda: len(report(site)["tests"]) == 2, why=lambda: status(site))
    assert [test["result"] for test in report(site)["tests"]] == ["passed", "passed"]
    assert [len(one["measured_s"]) for one in report(site)["scenarios"]] == [1, 1, 2]
    assert 9900 not in site.cluster.world.guests


@pytest.mark.guide("restore-tests.md", "Try a commit before production")
def test_commit_changes_only_the_copy(site: Site, guide: Guide) -> None:
    shell = Shell(directory=site.home, environment=site.environment)
    shell.run("""
        git() { command git -c user.name=ani -c user.email=ani@example.org "$@"; }
        git init -q; git add desired; git commit -qm first
        git worktree add -q more-memory; cd more-memory
        sed -i 's/1GiB/2GiB/; s/vmbr0/vmbr1/; s/8GiB}/9GiB}, {slot: scsi1, storage: local-lvm, size: 1GiB}/' desired/all.yaml
        git commit -qam more
    """)
    guests = site.cluster.world.guests
    before = guests[10000].text()

    assert "Not tried on the copy of app: networks." in guide.run(shell, "--revision")

    wait_until(lambda: "checks: passed" in status(site), why=lambda: status(site))
    (copy,) = [one for one in guests.values() if one.config.get("name") == "copy-app"]
    assert copy.config["memory"] == "2048"
    assert "size=9G" in copy.config["scsi0"]
    assert copy.config["scsi1"].startswith("nas:")
    assert "bridge=vmbr9" in copy.config["net0"]
    assert guests[10000].text() == before
    assert "already exists" in site.qlop("test-copy", "app", "--for", "1d").stderr
    guide.run(shell, "--delete")
    deleted = site.qlop("test-copy", "app", "--delete", "--wait")
    assert (deleted.stdout, copy.vmid in guests) == (
        "done: app has no test copy any more.\n",
        False,
    )
