"""The "yes" to ``qlop maintain`` approves its moves, and nothing else."""

from dataclasses import replace
from itertools import pairwise

import pytest

from pvesim.cluster_spec import ClusterSpec
from qlop.model.orders.active_orders import fold
from tests.inherited.daemon_restart import has_task, meanwhile
from tests.inherited.site import InheritedSite, adopted, part
from tests.inherited.test_failback import flat

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

CONTAINERS = ("dns", "print", "unifi", "wiki")
"""One more than the fuse allows."""


def on_pve2(*names: str) -> ClusterSpec:
    spec = part(*names)
    return replace(spec, guests=[replace(guest, node="pve2") for guest in spec.guests])


def moves(site: InheritedSite, name: str) -> int:
    return sum(":vzmigrate:" in task.upid for task in site.tasks(name))


def test_confirmed_moves_ask_nobody_and_are_printed(tmp_path):
    with adopted(tmp_path, spec=on_pve2(*CONTAINERS)) as site:
        with meanwhile(site) as codes:
            said = site.type(f"qlop maintain pve2 --yes -r {'x' * 200}", "pve2")

        assert codes == [0], said
        assert not site.told("pprov"), site.messages
        assert "no longer work" not in said
        for name in CONTAINERS:
            guest = site.guest(name)
            assert (guest.node, guest.is_running, moves(site, name)) == ("pve2", True, 2)
            assert flat(said).count(f"done {name} ({guest.vmid})") == 2, said
            assert f"moving {name} ({guest.vmid}) to pve2" in flat(said)

        tasks = [task for name in CONTAINERS for task in site.tasks(name)]
        spans = sorted(
            (task.start_at, task.end_at) for task in tasks if ":vzmigrate:" in task.upid
        )
        assert all(first[1] <= second[0] for first, second in pairwise(spans))

        site.type("qlop drain pve2 --no-wait")
        site.sleep_through(180)
        assert [moves(site, name) for name in CONTAINERS] == [2] * len(CONTAINERS)
        assert site.told("Approval needed")


def test_move_with_a_new_pending_value_asks(tmp_path):
    with adopted(tmp_path, spec=on_pve2("print", "wiki")) as site:
        edit = has_task(site, "vzmigrate"), lambda: site.in_gui("print", "PUT", "/config", tty="4")

        with meanwhile(site, edit) as codes:
            said = site.type("qlop maintain pve2 --yes", "pve2", fails=True)

        assert codes == [1], said
        assert (moves(site, "wiki"), moves(site, "print")) == (1, 0)
        assert "print does not move" in flat(said)
        assert site.told("Approval needed")


def test_approvals_end_with_their_drain(tmp_path):
    with adopted(tmp_path, spec=on_pve2("dns", "print", "wiki")) as site:
        first = site.guest("dns")
        revoke = (
            lambda: first.node != "pve2" and first.is_running,
            lambda: site.type("qlop revoke pve2 --no-wait"),
        )
        with meanwhile(site, revoke):
            site.type("qlop maintain pve2 --yes", "pve2", fails=True)
        site.sleep_through(300)
        site.type("qlop maintain --cancel")
        assert site.guest("print").node == "pve2"

        site.type("qlop drain pve2 --no-wait")
        site.sleep_through(400)

        assert moves(site, "print") == 0
        assert site.told("Approval needed")


def test_approvals_of_the_way_back_end_if_the_guests_stay(tmp_path):
    with adopted(tmp_path, spec=on_pve2("dns", "print", "wiki")) as site:
        stay = (
            lambda: moves(site, "dns") == 2,
            lambda: site.type("qlop revoke pve2 --stay --no-wait"),
        )
        with meanwhile(site, stay):
            site.type("qlop maintain pve2 --yes", "pve2")
        site.sleep_through(300)
        assert moves(site, "wiki") == 1

        site.add("wiki", "placement: {nodes: [pve2]}")
        site.sleep_through(400)

        assert moves(site, "wiki") == 1
        assert site.told("Approval needed")


def test_drain_that_is_revoked_at_once_stops_the_run_soon(tmp_path):
    with adopted(tmp_path, spec=on_pve2("print")) as site:
        began_s = site.seconds
        revoke = (
            lambda: fold(site.view().orders()).drains,
            lambda: site.type("qlop revoke pve2 --no-wait"),
        )
        with meanwhile(site, revoke):
            said = site.type("qlop maintain pve2 --yes", "pve2", fails=True)

        assert "Somebody has ended the drain of pve2" in flat(said)
        assert site.seconds - began_s < 600


def test_continued_run_approves_no_forced_stop(tmp_path):
    with adopted(tmp_path, spec=on_pve2("wiki")) as site:
        site.may_fail |= {"migrate", "shutdown"}
        site.do("guest 121 acpi deaf")
        before = site.guest("wiki").run

        for _ in range(4):
            said = site.type("qlop maintain pve2 --yes", "pve2", fails=True)
            assert site.guest("wiki").run is before
            if "To stop it by force" in flat(said):
                break
        said = site.type("qlop maintain pve2 --yes", "pve2", fails=True)

        assert site.guest("wiki").run is before
        assert "To stop it by force" in flat(said)
