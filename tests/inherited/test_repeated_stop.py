"""With ``byHand: undo``, qlop undoes a person's stop and says so. A second stop stays."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.inherited.site import InheritedSite, adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

APP = "erp-app"


def stop(site: InheritedSite) -> None:
    site.in_gui(APP, "POST", "/status/stop")


def with_undo(site: InheritedSite) -> None:
    site.add("cluster", "defaults: {changes: {byHand: null}}")
    site.sleep_through(60)


@contextlib.contextmanager
def stopped_once(root: Path) -> Iterator[InheritedSite]:
    with adopted(root, APP) as site:
        with_undo(site)
        stop(site)
        site.sleep_through(300)
        assert site.guest(APP).is_running
        yield site


def test_first_stop_is_told_and_the_second_stays_until_it_is_undone(tmp_path):
    with stopped_once(tmp_path) as site:
        (told,) = site.told("qlop undid")
        assert "budi@pve" in told
        assert "again within an hour" in " ".join(told.split())
        site.forget_messages()

        stop(site)
        site.sleep_through(300)
        site.stop_daemon()
        site.start_daemon()
        site.sleep_through(3900)

        assert not site.guest(APP).is_running
        assert len(site.messages) == 1, site.messages
        assert site.told(f"qlop undo {APP}"), site.messages

        site.type(f"qlop undo {APP}")
        site.sleep_through(120)
        assert site.guest(APP).is_running


def test_second_stop_without_a_daemon_stays_and_can_be_kept(tmp_path):
    with stopped_once(tmp_path) as site:
        site.stop_daemon()
        stop(site)
        site.start_daemon()
        site.sleep_through(900)
        assert not site.guest(APP).is_running
        assert site.told(f"Keep it: `qlop keep {APP}`"), site.messages

        site.type(f"qlop keep {APP}")
        site.push("Keep the ERP off")
        site.sleep_through(120)

        assert not site.guest(APP).is_running
        assert "NEEDS YOU (0)" in site.type("qlop status")


def test_stop_right_after_the_start_stays(tmp_path):
    with adopted(tmp_path, APP) as site:
        with_undo(site)
        stop(site)
        while not site.guest(APP).is_running:
            site.wait(1)
        site.stop_daemon()
        site.wait(5)
        stop(site)
        site.start_daemon()
        site.sleep_through(300)

        assert not site.guest(APP).is_running


def test_crash_and_a_later_stop_are_undone(tmp_path):
    with stopped_once(tmp_path) as site:
        site.do("guest 104 crash", wait_s=300)
        assert site.guest(APP).is_running

        site.sleep_through(3300)
        stop(site)
        site.sleep_through(300)
        assert site.guest(APP).is_running
        assert len(site.told("qlop undid")) == 2


def test_second_bulk_shutdown_stays_until_the_node_has_booted(tmp_path):
    with adopted(tmp_path, APP) as site:
        with_undo(site)
        site.add(APP, "onBoot: false")
        site.sleep_through(60)
        node = site.guest(APP).node
        site.in_api("POST", f"/nodes/{node}/stopall")
        site.sleep_through(600)
        assert site.guest(APP).is_running

        site.in_api("POST", f"/nodes/{node}/stopall")
        site.sleep_through(1200)
        assert not site.guest(APP).is_running

        site.do(f"node {node} down", wait_s=300)
        site.do(f"node {node} up", wait_s=600)
        assert site.guest(APP).is_running
