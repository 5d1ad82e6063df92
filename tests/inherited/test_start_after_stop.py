"""qlop shuts no guest down if it would then hold the start."""

from dataclasses import replace

import pytest

from tests.inherited.site import adopted, part
from tests.inherited.test_disk_moves import WITH_STOP, kinds, move_to

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

MAC = "02:00:00:00:00:01"


def with_twins(*, is_print_running: bool = True):
    """Return two containers with one MAC address, and different IP addresses."""
    spec, guests = part("wiki", "print"), []
    for guest in spec.guests:
        card = f"name=eth0,bridge=vmbr0,hwaddr={MAC},ip=192.0.2.{guest.vmid}/24"
        runs = is_print_running or guest.config.get("hostname") != "print"
        guests.append(replace(guest, running=runs, config={**guest.config, "net0": card}))
    return replace(spec, guests=guests)


def said(site, command: str) -> str:
    return " ".join(site.type(command).split())


def approve_if_asked(site, name: str) -> None:
    if "Waiting for approval" in site.type("qlop plan"):
        site.type(f"qlop approve {name}")


@pytest.mark.parametrize(("name", "twin"), [("wiki", "print"), ("print", "wiki")])
def test_move_waits_while_a_twin_would_hold_the_start(tmp_path, name, twin):
    with adopted(tmp_path, spec=with_twins()) as site:
        move_to(site, name, "tank")
        approve_if_asked(site, name)
        site.type(f"qlop approve {name} --emergency --for 1h -r hurry")
        site.sleep_through(300)

        assert site.guest(name).is_running
        assert kinds(site, name) == []
        assert f"{MAC} is also the address of {twin}" in said(site, f"qlop explain {name}")

        site.type(f"qlop restart {name}")  # Its start belongs to the same action.
        assert kinds(site, name) == ["vzshutdown", "vzstart"]

        site.add(twin, "power: stopped")
        site.type(f"qlop approve {twin}")
        site.sleep_through(60)
        site.type(f"qlop approve {name}")
        site.sleep_through(180)
        assert kinds(site, name) == ["vzshutdown", "vzstart", *WITH_STOP]
        assert site.guest(name).is_running


def test_move_waits_for_a_twin_that_would_start_first(tmp_path):
    with adopted(tmp_path, spec=with_twins()) as site:
        site.do("guest 122 crash", wait_s=120)
        move_to(site, "wiki", "tank")
        approve_if_asked(site, "wiki")
        site.sleep_through(300)

        assert site.guest("wiki").is_running
        assert kinds(site, "wiki") == []


def test_old_approval_stops_no_guest_whose_twin_has_started_since(tmp_path):
    with adopted(tmp_path, spec=with_twins(is_print_running=False)) as site:
        site.add("print", "{onBoot: false, changes: {fields: {power: ignore}}}")
        move_to(site, "wiki", "tank")
        site.sleep_through(30)
        site.stop_daemon()
        site.type("qlop approve wiki")
        site.in_gui("print", "POST", "/status/start")
        site.start_daemon()
        site.sleep_through(300)

        assert site.guest("wiki").is_running
        assert kinds(site, "wiki") == []


@pytest.mark.parametrize(("power", "node"), [("ask", "pve1"), ("ignore", "pve2")])
def test_drain_stops_a_vm_only_if_qlop_may_start_it_or_ask_for_that(tmp_path, power, node):
    spec = part("erp-app")
    no_live_move = {"vga": "std,clipboard=vnc"}
    guests = [replace(guest, config=guest.config | no_live_move) for guest in spec.guests]
    with adopted(tmp_path, spec=replace(spec, guests=guests)) as site:
        site.add("erp-app", f"changes: {{fields: {{power: {power}}}}}")
        site.sleep_through(60)

        site.type("qlop drain pve2 --yes --no-wait", terminal=False)
        for _ in range(3):
            site.sleep_through(400)
            approve_if_asked(site, "erp-app --yes")

        assert (site.guest("erp-app").node, site.guest("erp-app").is_running) == (node, True)
