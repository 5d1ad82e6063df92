"""A restart applies nothing that the person has not seen, however it is ordered."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.daemon.web import page_orders
from qlop.model.orders.orders import Restart
from tests.inherited.site import adopted, part
from tests.inherited.test_disk_moves import move_to
from tests.inherited.test_order_checks import head, post_order
from tests.inherited.test_start_after_stop import said

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

VM = "erp-app"


def order_for(site, **more) -> Restart:
    vmid = site.guest(VM).vmid
    fields = head(site, "r1", timedelta(minutes=10))
    return Restart(**fields, service=VM, index=1, vmid=vmid, **more)


def restart_on_page(site, **seen) -> None:
    view = site.view()
    form = {"kind": "restart", "target": VM, "vmid": str(site.guest(VM).vmid), **seen}
    site.give(page_orders.orders_of(form, None, view.status, by="ani", now=view.now))


def refusal(site, command: str) -> str:
    return " ".join(site.type(command, terminal=False, fails=True).split())


def test_restart_leaves_a_waiting_change_and_prints_its_command(tmp_path):
    with adopted(tmp_path, VM) as site:
        site.add(VM, "bios: ovmf")
        site.wait(60)
        guest = site.guest(VM)
        first = guest.run

        shown = said(site, f"qlop restart {VM}")
        second = guest.run
        restart_on_page(site)
        site.sleep_through(120)

        assert len({id(first), id(second), id(guest.run)}) == 3
        assert guest.config.get("bios") != "ovmf"
        assert not guest.pending
        assert "qlop approve" in shown
        site.type(f"qlop approve {VM}")
        site.sleep_through(120)
        assert guest.config["bios"] == "ovmf"


def test_only_a_person_who_has_seen_a_change_applies_it_with_waiting(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        site.add("intranet", "cpu: {cores: 7}")
        site.wait(60)
        guest = site.guest("intranet")

        for option in ("--yes", ""):
            shown = site.type(f"qlop restart --waiting {option}", terminal=False)
            assert (site.exit_code, "--yes" in shown) == (3, False)
            assert "qlop approve intranet" in shown
        assert guest.config.get("cores") != "7"

        assert "cores" in site.type("qlop restart --waiting", "y")
        assert guest.config["cores"] == "7"


def test_pending_values_need_an_answer(tmp_path):
    with adopted(tmp_path, VM) as site:
        site.in_gui(VM, "PUT", "/config", kvm="0")
        site.wait(60)
        guest = site.guest(VM)
        before = guest.run

        in_script = refusal(site, f"qlop restart {VM}")
        site.type(f"qlop restart {VM}", "n", fails=True)
        posted = post_order(site, order_for(site))
        site.sleep_through(60)

        assert "kvm" in in_script
        assert "--yes" in in_script
        assert (posted.status, "kvm" in posted.message) == (409, True)
        assert guest.run is before
        said = site.type(f"qlop restart {VM} --yes --wait", terminal=False)
        assert guest.config["kvm"] == "0"
        assert "not made yet" not in said


def test_stored_order_covers_no_later_pending_value(tmp_path):
    with adopted(tmp_path, VM) as site:
        before = site.guest(VM).run
        site.stop_daemon()
        site.type(f"qlop restart {VM} --no-wait")
        site.in_gui(VM, "PUT", "/config", kvm="0")
        site.start_daemon()
        site.sleep_through(120)

        assert site.guest(VM).run is before
        assert f"qlop restart {VM}" in said(site, f"qlop explain {VM}")
        site.type(f"qlop restart {VM}", "y")
        assert site.guest(VM).config["kvm"] == "0"


@pytest.mark.parametrize("command", [f"suspend {VM}", "suspend --all"])
def test_restart_of_a_suspended_guest_is_refused_at_once(tmp_path, command):
    with adopted(tmp_path, VM, "wiki") as site:
        site.type(f"qlop {command} --for 1h -r update")

        assert "qlop revoke" in refusal(site, f"qlop restart {VM} --no-wait")
        assert "qlop revoke" in refusal(site, f"qlop restart wiki {VM} --yes")
        assert post_order(site, order_for(site)).status == 409
        site.stop_daemon()
        assert "qlop revoke" in refusal(site, f"qlop restart {VM} --no-wait")
        site.start_daemon()
        assert not any(isinstance(order, Restart) for order in site.view().orders())
        assert site.tasks("wiki") == []


def test_stop_for_a_disk_move_applies_no_later_commit(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.do("guest 121 slow-shutdown 60")
        move_to(site, "wiki", "tank")
        site.type("qlop approve wiki")
        site.wait(20)
        site.add("wiki", "dns: {servers: [10.10.20.53]}")
        site.sleep_through(600)

        guest = site.guest("wiki")
        assert guest.is_running
        assert guest.config["rootfs"].startswith("tank:")
        assert guest.config.get("nameserver") != "10.10.20.53"


@pytest.mark.parametrize(
    ("setting", "words"),
    [
        ({"virtiofs0": "share"}, ("share", "Mapping.Use")),
        ({"machine": "q35", "hostpci0": "mapping=gpu"}, ("gpu", "Mapping.Use")),
        ({"hookscript": "local:snippets/gone.sh"}, ("gone.sh", "Datastore.Allocate")),
    ],
)
def test_request_names_what_qlop_could_not_check(tmp_path, setting, words):
    spec = part(VM)
    guests = [replace(guest, config=guest.config | setting) for guest in spec.guests]
    with adopted(tmp_path, spec=replace(spec, guests=guests)) as site:
        site.add(VM, "cpu: {cores: 7}")
        site.wait(60)

        for command in ("qlop plan", "qlop status", f"qlop approve {VM}"):
            doubt = said(site, command).partition("could not check")[2]
            assert all(word in doubt for word in words), command
