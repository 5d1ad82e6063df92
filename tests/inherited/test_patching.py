"""One entry in the defaults patches the inherited site, as ``docs/daily.md`` says."""

import contextlib
import json
import re
from dataclasses import replace

import pytest

from pvesim.guests import power
from pvesim.shell import interpreter, programs
from pvesim.shell.session import Session, Streams
from qlop.adapters.pve.calls.software import RECORDS
from qlop.daemon.wiring import assembly, guest_shells
from qlop.features.software.run.run_records import as_root
from qlop.ports import CommandResult, ErrorKind, PortError
from tests.inherited.examples import bench as benches
from tests.inherited.examples import manual
from tests.inherited.examples.bench import Bench
from tests.inherited.examples.of_care import SSH_LOGIN
from tests.inherited.site import part
from tests.inherited.test_updates import is_patched

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each runs a daemon.


def commit_entry(bench: Bench) -> None:
    bench.edit("cluster", manual.text_of("daily.md#patch-all-guests-each-month"))


def rows(bench: Bench) -> dict[str, dict]:
    return {row["name"]: row for row in json.loads(bench.run("qlop patching --json"))["guests"]}


def tasks(bench: Bench, name: str) -> list[str]:
    return [task.type for task in bench.site.tasks(name)]


def message_after_window(bench: Bench) -> str:
    bench.skip_to("wed", 3, 59)
    bench.site.wait(120)
    (message,) = bench.site.told("Patching: ")
    return " ".join(message.split())


def test_round_patches_guests_with_apt_and_names_the_others_in_one_message(tmp_path):
    left_out = {
        "dc1": "Windows",
        "pbx": "no guest agent",
        "cctv": "agent is not running",
        "wiki": "guest_ssh",
        "unifi": "no fixed address",
        "test": "not running",
        "intranet": "rocky has no apt",
        "booking": "turned off",
    }
    with benches.opened(tmp_path, part("erp-db", "lis", *left_out)) as bench:
        site = bench.site
        disk = power.root_volume(bench.world, site.guest("intranet"))
        disk.software = replace(disk.software, release={"id": "rocky"})
        for name in ("erp-db", "lis"):
            bench.in_guest(name, "touch /run/reboot-required")
        bench.paste("osUpdates: {enabled: false}", "booking")
        bench.paste("osUpdates: {reboot: false}", "lis")
        commit_entry(bench)
        site.wait(90)
        (setup,) = site.told("Patching is not set up")
        site.as_root(re.findall(r"`(pveum [^`]+)`", setup)[0], wait_s=180)
        for command in ("qlop plan", "qlop plan .", "qlop explain lis"):
            assert re.search(r"patching begins at .*22:00", bench.run(command)), command
        assert not is_patched(bench, "lis")
        site.forget_messages()

        bench.skip_to("tue", 22, week=2)
        site.sleep_through(600)
        message = message_after_window(bench)

        assert is_patched(bench, "erp-db")
        assert is_patched(bench, "lis")
        assert "qmreboot" in tasks(bench, "erp-db")
        assert tasks(bench, "lis") == ["qmsnapshot"]
        assert "Updated: erp-db (2 packages), lis (2 packages)." in message
        assert "Waiting for a reboot: lis." in message
        table = rows(bench)
        for name, reason in left_out.items():
            assert reason in table[name]["reason"]
            assert name in message
            assert (tasks(bench, name), bench.file(name, RECORDS)) == ([], "")
        assert "os-updates" not in bench.status()

        bench.in_guest("lis", "reboot")
        bench.skip_to("wed", 4, 6)
        site.wait(90)
        assert rows(bench)["lis"]["needs_reboot"] is False
        assert len(site.told("Patching")) == 1


def test_round_that_qlop_has_missed_is_told_and_not_made_up_by_day(tmp_path):
    with benches.opened(tmp_path, part("erp-app")) as bench:
        commit_entry(bench)
        bench.grant_as_printed()
        bench.site.wait(90)

        bench.skip_to("wed", 9, week=2)
        bench.site.wait(60)

        assert len(bench.site.told("Not reached: erp-app. qlop was not running")) == 1
        assert not is_patched(bench, "erp-app")
        bench.site.stop_daemon()
        assert "not reached" in bench.run("qlop patching")


def test_failures_stop_the_round_and_only_broken_guests_ask(tmp_path, monkeypatch):
    real_apt = programs.ALL["apt-get"]

    def apt_get(session, words, streams):
        is_installing = "upgrade" in words and "--simulate" not in words
        if is_installing or session.guest.config["name"] == "booking":
            streams.complain("E: Broken" if is_installing else "E: Failed to fetch it")
            return 100
        return real_apt(session, words, streams)

    monkeypatch.setitem(programs.ALL, "apt-get", apt_get)
    names = ("erp-app", "files", "intranet", "pharmacy", "zabbix")
    with benches.opened(tmp_path, part("booking", *names)) as bench:
        bench.site.may_fail = {"check-software", "update-packages"}
        commit_entry(bench)
        bench.grant_as_printed()
        bench.skip_to("tue", 22, week=2)
        bench.site.sleep_through(11 * 60)
        message = message_after_window(bench)

        assert sum(bool(bench.site.guest(name).snapshots) for name in names) == 3
        assert "4 failed, 2 not reached" in message
        assert "The round has stopped" in message
        assert "Failed to fetch it" in message
        assert len(bench.site.told("Failed to fetch it")) == 1
        assert "Failed to fetch it" not in bench.status().partition("DONE")[0]
        assert bench.site.told("os-updates/") == []

        monkeypatch.setitem(programs.ALL, "apt-get", real_apt)
        bench.run("qlop approve erp-app")
        bench.site.sleep_through(420)
        assert is_patched(bench, "erp-app")
        assert rows(bench)["erp-app"]["state"] == "updated"

        before_damage, _ = bench.site.guest("erp-app").snapshots
        bench.skip_to("sat", 9)
        bench.site.wait(90)
        assert [*bench.site.guest("erp-app").snapshots] == [before_damage]
        assert bench.site.told(f"qlop snapshot erp-app {before_damage} --delete")


def test_guest_that_hangs_at_boot_fails_before_the_next_one_begins(tmp_path):
    with benches.opened(tmp_path, part("booking", "intranet")) as bench:
        site = bench.site
        commit_entry(bench)
        bench.grant_as_printed()
        bench.in_guest("booking", "touch /run/reboot-required")
        bench.accident("booking", "hang-at-boot")
        bench.skip_to("tue", 22, week=2)
        site.wait(90)
        assert (tasks(bench, "booking"), tasks(bench, "intranet")) == (
            ["qmsnapshot", "qmreboot"],
            [],
        )

        bench.skip_to("tue", 22, 11)
        bench.wait_until(lambda: is_patched(bench, "intranet"))
        site.in_gui("intranet", "PUT", "/config", name="portal")
        message = message_after_window(bench)

        (snapshot,) = site.guest("booking").snapshots
        assert "Failed: booking." in message
        assert "did not answer" in message
        assert "Updated: portal" in message
        assert snapshot in rows(bench)["booking"]["remedy"]
        assert snapshot in bench.status()
        assert rows(bench)["intranet"]["state"] == "updated"
        assert "intranet" not in bench.run("qlop patching")


class ContainerShell:
    """Stands in for an SSH connection. The commands run in the simulated container."""

    def __init__(self, bench: Bench, name: str) -> None:
        self._session = Session(world=bench.world, guest=bench.site.guest(name), pid=900)
        self._command, self._input = (), ""

    async def run(self, command, *, timeout_s):
        async with self.start(command, timeout_s=timeout_s):
            return await self.wait()

    @contextlib.asynccontextmanager
    async def start(self, command, **_limits):
        self._command = command[len(as_root(())) :]  # The login is root.
        yield self

    async def write(self, data):
        self._input += data.decode()

    async def wait(self):
        streams = Streams(self._input)
        with self._session.ahead():
            status = interpreter.run(self._session, list(self._command), streams)
        return CommandResult(
            status=status, output=streams.out.decode(), errors=streams.err.decode()
        )


def test_container_is_patched_over_ssh_and_may_boot_slowly(tmp_path, monkeypatch):
    boots_slowly = True

    @contextlib.asynccontextmanager
    async def log_in(place):
        if boots_slowly and "vzstart" in tasks(bench, place.name):
            raise PortError(ErrorKind.TRANSIENT, "connection refused")
        yield ContainerShell(bench, place.name)

    for module in (assembly, guest_shells):
        monkeypatch.setattr(module, "logins_for_runs", lambda *_: log_in)
    with benches.opened(tmp_path, part("wiki"), SSH_LOGIN.settings) as bench:
        commit_entry(bench)
        bench.in_guest("wiki", "touch /run/reboot-required")
        bench.skip_to("tue", 22, week=2)
        bench.site.wait(60)
        bench.skip_to("tue", 22, 7)
        bench.site.wait(30)
        assert tasks(bench, "wiki") == ["vzsnapshot", "vzshutdown", "vzstart"]

        boots_slowly = False
        bench.site.sleep_through(420)

        assert is_patched(bench, "wiki")
        assert rows(bench)["wiki"]["state"] == "updated"
        bench.skip_to("sat", 9)
        bench.wait_until(lambda: not bench.site.guest("wiki").snapshots)


def test_guest_whose_new_memory_waits_for_a_reboot_is_patched_without_one(tmp_path):
    with benches.opened(tmp_path, part("erp-app"), "keep: {write: true}") as bench:
        site = bench.site
        commit_entry(bench)
        bench.grant_as_printed()
        bench.in_guest("erp-app", "touch /run/reboot-required")
        site.in_gui("erp-app", "PUT", "/config", memory="8192")
        bench.run("qlop keep erp-app")

        bench.skip_to("tue", 22, week=2)
        site.sleep_through(600)

        assert is_patched(bench, "erp-app"), bench.run("qlop patching")
        assert tasks(bench, "erp-app") == ["qmsnapshot"], bench.run("qlop status")
        assert site.guest("erp-app").config["memory"] == "4096"
        assert "Waiting for a reboot: erp-app." in message_after_window(bench)
        bench.run("qlop restart erp-app --yes")  # The memory is pending in PVE.
        assert site.guest("erp-app").config["memory"] == "8192"


def test_reboot_that_is_approved_for_the_same_hour_comes_before_the_update(tmp_path):
    with benches.opened(tmp_path, part("erp-app"), "keep: {write: true}") as bench:
        commit_entry(bench)
        bench.grant_as_printed()
        bench.site.in_gui("erp-app", "PUT", "/config", memory="8192")
        bench.run("qlop keep erp-app")
        bench.skip_to("tue", 21, 58, week=2)
        bench.run("qlop approve erp-app --from 22:03")

        bench.wait_until(lambda: is_patched(bench, "erp-app"))

        assert tasks(bench, "erp-app") == ["qmreboot", "qmsnapshot"]
