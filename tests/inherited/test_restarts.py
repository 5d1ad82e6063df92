"""Only a run that has failed is told at the next start, and a loop of restarts is told once."""

import pytest

from qlop.cli import options
from qlop.daemon.wiring import restarts
from qlop.reporting.telemetry import machine
from qlop.upkeep.lease.file_lease import FileLease
from tests.inherited.site import adopted, watched
from tests.laws.bugs.service import as_service

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each test runs a daemon.

RESTART = "has failed, and starts again"


def test_stop_reboot_upgrade_and_damaged_file_send_nothing(tmp_path, monkeypatch):
    with adopted(tmp_path, "wiki") as site, as_service(site) as service:
        file = tmp_path / "state" / "run.json"
        site.stop_daemon()
        assert not file.exists()
        service.start()

        for change in (
            lambda: monkeypatch.setattr(machine, "boot_id", lambda: "another boot"),
            lambda: monkeypatch.setattr(restarts, "full_version", lambda: "99"),
            lambda: file.write_text('{"boot": '),
        ):
            service.kill()
            change()
            service.start()
        assert site.titles(RESTART) == []

        service.kill()
        service.start()
        assert len(site.titles(RESTART)) == 1


def test_file_that_can_not_be_written_causes_no_flood_and_stops_no_daemon(tmp_path):
    with adopted(tmp_path, "wiki") as site, as_service(site) as service:
        (tmp_path / "state" / ".run.json.part").mkdir()
        for _ in range(3):
            service.kill()
            service.start()
        site.do(f"guest {site.guest('wiki').vmid} crash", wait_s=60)

        assert site.titles(RESTART) == []
        assert site.guest("wiki").is_running


@pytest.mark.parametrize("entered", [adopted, watched])
def test_outages_come_with_the_restart_and_are_resolved_later(tmp_path, entered):
    with entered(tmp_path, "erp-app", "wiki", "unifi") as site, as_service(site) as service:
        service.run_for(60)
        site.forget_messages()
        service.kill()
        site.do("node pve3 down", wait_s=60)
        service.start()
        assert RESTART in site.sent[0].title
        assert "Node pve3 is offline" in site.sent[1].title

        service.run_for(300)
        site.do("node pve3 up", wait_s=600)

        about_node = [title for title in site.titles() if "Node pve3 is offline" in title]
        updates = ["Still down"] if entered is adopted else []  # Only a plan knows the remedy.
        beginnings = [title.partition("] ")[2][:10] for title in about_node]
        assert beginnings == ["Node pve3 ", *updates, "Resolved: "], site.titles()


def test_calm_site_gets_only_the_restart_and_a_failure_after_an_hour_is_news(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site, as_service(site) as service:
        site.in_gui("wiki", "POST", "/status/shutdown")
        site.type("qlop silence wiki --for 1d")
        service.run_for(120)
        site.forget_messages()
        for _ in range(2):
            service.kill()
            service.start()
        assert [RESTART in title for title in site.titles()] == [True]

        service.run_for(restarts.LOOP_ENDS_AFTER_S + 10)
        service.kill()
        service.start()

        assert len(site.titles(RESTART)) == 2


def test_receiver_that_was_down_gets_the_message_later(tmp_path, monkeypatch):
    answers = ["the server does not answer"] * 2

    with adopted(tmp_path, "wiki") as site, as_service(site) as service:

        async def send(to, message):
            return answers.pop() if answers else await site.receive(to, message)

        with monkeypatch.context() as patch:
            patch.setattr(restarts.Restarts.__init__, "__defaults__", (send,))
            service.kill()
            service.start()
        service.run_for(300)

        assert len(site.titles(RESTART)) == 1


def test_broken_destination_hides_no_later_failure(tmp_path, monkeypatch):
    with adopted(tmp_path, "wiki") as site, as_service(site) as service:

        async def send(to, message):
            return "refused" if ":2/" in to.url else await site.receive(to, message)

        with monkeypatch.context() as patch:
            patch.setenv("QLOP_NOTIFY_URLS", "json://127.0.0.1:1/\njson://127.0.0.1:2/")
            patch.setattr(restarts.Restarts.__init__, "__defaults__", (send,))
            for seconds in (restarts.LOOP_ENDS_AFTER_S + 10, 10):
                service.kill()
                service.start()
                service.run_for(seconds)

        assert len(site.titles(RESTART)) == 2


def test_command_with_the_lease_neither_hides_nor_invents_a_failure(tmp_path):
    with adopted(tmp_path, "wiki") as site, as_service(site) as service:
        lease = FileLease(options.settings_of(tmp_path / "qlop.yaml", None).lease_file)
        for end in (site.stop_daemon, service.kill):
            end()
            assert lease.acquire()
            service.start()
            lease.release()
            service.run_for(30)
        assert len(site.titles(RESTART)) == 1

        site.stop_daemon()
        service.start()

        assert len(site.titles(RESTART)) == 1


def test_advice_after_one_kill_has_its_condition_and_the_right_one_follows(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki", "dns", "mail") as site, as_service(site) as service:
        service.run_for(60)
        site.forget_messages()
        service.kill()
        site.do("guest 121 crash")
        site.do("node pve2 down", wait_s=60)
        service.start()
        service.run_for(600)

        _, first, *later = site.sent
        assert "If `qlop status` is current, follow only its advice" in first.body
        assert sum("qlop restore --node pve2" in message.body for message in later) == 1
        assert not any("bug" in message.body for message in later)
