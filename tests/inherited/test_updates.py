"""Adopted guests are patched as ``docs/software.md`` says, or get a true reason."""

import re
from dataclasses import replace

import pytest

from pvesim.shell import packages
from tests.guides.guide import Guide
from tests.inherited.examples import bench as benches
from tests.inherited.examples import manual
from tests.inherited.examples.bench import Bench
from tests.inherited.site import part

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

WITH_AGENT = (
    "erp-db", "erp-app", "files", "lis", "pacs", "pharmacy", "mail", "zabbix", "intranet", "booking",
)  # fmt: skip


def ask_for_updates(bench: Bench, *names: str) -> None:
    bench.paste(manual.text_of("software.md#updates"), "cluster")
    for name in names:
        bench.paste(manual.text_of("software.md#updates:2"), name)


def is_patched(bench: Bench, name: str) -> bool:
    return bench.running(name) is not None and not bench.file(name, packages.UPDATES)


def explained(bench: Bench, name: str) -> str:
    return " ".join(bench.run(f"qlop explain os-updates/{name}").split())


@pytest.mark.timeout(400)
@pytest.mark.guide("software.md", "Updates")
def test_linux_vms_of_the_whole_site_are_patched_by_the_manual(guide: Guide, tmp_path):
    with benches.opened(tmp_path, part()) as bench:
        guests = [*bench.world.guests.values()]
        before = [(guest.run, {*guest.snapshots}) for guest in guests]
        assert not any(is_patched(bench, name) for name in WITH_AGENT)

        ask_for_updates(bench, *WITH_AGENT)
        push, doctor = guide.take().splitlines()
        bench.site.type(push)
        bench.grant_as_printed(doctor)
        bench.skip_to("mon", 23)
        bench.wait_until(lambda: all(is_patched(bench, name) for name in WITH_AGENT), minutes=120)
        bench.site.sleep_through(420)
        bench.skip_to("sun", 23)
        bench.skip_to("mon", 23)  # The snapshot of files is on the NAS, and waits for a window.
        bench.wait_until(lambda: [(guest.run, {*guest.snapshots}) for guest in guests] == before)

        for name in WITH_AGENT:
            kinds = [task.type for task in bench.site.tasks(name)]
            assert kinds == ["qmsnapshot", "qmdelsnapshot"], name
        assert all(job.fail_count == 0 for job in bench.world.replications.values())


def test_snapshot_of_an_update_is_not_pruned(tmp_path):
    with benches.opened(tmp_path, part("mail")) as bench:
        ask_for_updates(bench, "mail")
        bench.edit("mail", "snapshots: {prune: true}")
        bench.grant_as_printed()
        bench.skip_to("mon", 23)
        bench.wait_until(lambda: is_patched(bench, "mail"))
        bench.site.sleep_through(420)
        assert len(bench.site.guest("mail").snapshots) == 3
        bench.skip_to("fri", 9)
        bench.wait_until(
            lambda: {*bench.site.guest("mail").snapshots} == {"before-upgrade", "works"}
        )

        assert [task.type for task in bench.site.tasks("mail")] == ["qmsnapshot", "qmdelsnapshot"]


@pytest.mark.parametrize("version", ["8.4.5", "9.1.5"])
def test_remedy_of_the_hold_grants_the_missing_privilege(version: str, tmp_path):
    spec = part("erp-app")
    spec = replace(spec, nodes=[replace(node, version=version) for node in spec.nodes])
    with benches.opened(tmp_path, spec) as bench:
        if version.startswith("8"):
            bench.site.as_root("pveum role delete QlopAgents")
        ask_for_updates(bench, "erp-app")
        bench.push()
        bench.site.wait(30)

        (command,) = re.findall(r"`(pveum [^`]+)`", explained(bench, "erp-app"))
        bench.site.as_root(command)
        bench.skip_to("mon", 23)

        bench.wait_until(lambda: is_patched(bench, "erp-app"))


def test_guests_that_cannot_be_patched_get_a_true_reason_and_delay_no_other(tmp_path):
    reasons = {
        "dc1": "osType win10",
        "billing": "osType win10",
        "pbx": "Install the package qemu-guest-agent in pbx, and write agent: true",
        "cctv": "check that the guest agent runs in cctv",
        "wiki": "Add guest_ssh to the settings",
    }
    with benches.opened(tmp_path, part("erp-app", *reasons)) as bench:
        ask_for_updates(bench, "erp-app", *reasons)
        bench.push()
        bench.grant_as_printed()
        bench.skip_to("mon", 23)
        bench.wait_until(lambda: is_patched(bench, "erp-app"))

        for name, reason in reasons.items():
            assert reason in explained(bench, name)
            assert bench.site.tasks(name) == []

        bench.edit("dc1", "osUpdates: {enabled: false}")
        assert "os-updates/dc1" not in bench.status()
