"""A node that is only cut off gives signs of life, and a dead one gives none."""

import asyncio
import errno
import json
from dataclasses import replace

import pytest

from pvesim.cluster_spec import GuestSpec
from qlop.adapters.pve.parsers.parse_members import Members
from qlop.adapters.settings.values import Address
from qlop.cli import main, options
from qlop.cli.demo import demo_network
from qlop.cli.recovery.node_signs import Signs, ask
from qlop.cycle.observer.health.network import NetworkProber
from qlop.daemon.wiring import for_commands
from qlop.model.guest.checks_file import ChecksEntry
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Answer, Reply, TcpCheck
from qlop.recovery.site_restore import life_signs
from tests.e2e import served
from tests.laws.recovery.clinic import Clinic, vm
from tests.simulated.prober import SimProber

WEB = "10.0.0.1, the address of web, answers tcp :8080."
NODE = "192.0.2.13, the address of pve3, answers tcp :8006."


async def _source(settings):
    async with for_commands.read_only(settings) as parts:
        return (await parts.cycle_runner.cycle(read_manifests=True, act=False)).inputs


def _signs(site, change=lambda source: source, **more):
    """Ask as a command does, in virtual time."""

    def command(_):
        settings = options.settings_of(site.machine.root / "qlop.yaml", None)
        return ask(settings, change(asyncio.run(_source(settings))), "pve3", **more)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(main, "outcome", command)
        return site.machine.run(["restore"]).code


@pytest.fixture
def site(tmp_path):
    more = "placement: {preferred: [pve3]}, health: [{http: {port: 8080, path: /secret}}],"
    more += " cloudInit: {user: admin},"
    site = Clinic(tmp_path, vm("web", more).replace("vmbr0", "vmbr0, address: 10.0.0.1/24"))
    site.do("node pve3 isolate")
    return site


def test_node_and_guest_answer_until_the_power_is_pulled(site):
    assert _signs(site).answers == (NODE, WEB)
    site.do("node pve3 proxy down")
    assert _signs(site).answers == (NODE.replace("8006", "22"), WEB)
    site.do("node pve3 down")
    assert _signs(site) == Signs()


def _only_reporting(source):
    web = source.desired.services["web"]
    services = {"web": replace(web, checks=(), reported_checks=web.checks)}
    return replace(source, desired=replace(source.desired, services=services))


def _in_file_of_checks(source):
    checks, origin = source.desired.services["web"].checks, source.desired.guests["web"].origin
    listed = {10000: ChecksEntry(vmid=10000, checks=checks, origin=origin, position=0)}
    return replace(
        source,
        desired=replace(source.desired, guests={}),
        observed=replace(source.observed, listed_checks=listed),
    )


@pytest.mark.parametrize("change", [_only_reporting, _in_file_of_checks])
def test_port_of_a_check_that_only_reports_is_asked_too(site, monkeypatch, change):
    monkeypatch.setattr(life_signs, "USUAL_PORTS", ())  # A simulated guest accepts any port.
    assert _signs(site, change).answers == (NODE, WEB)


def test_node_that_has_just_rejoined_is_noticed(site):
    site.do("node pve3 rejoin")
    assert _signs(site).answers[0] == "Node pve1 reports that pve3 is online."


def test_addresses_of_other_machines_can_be_left_out(site):
    assert _signs(site, reused=_signs(site).addresses) == Signs(unasked=("pve3", "web"))


@pytest.mark.parametrize(
    ("number", "expected"),
    [
        (errno.ECONNREFUSED, Signs(refusing=("pve3", "web"))),
        (errno.ENETUNREACH, Signs(unasked=("pve3", "web"))),
        (None, Signs()),
    ],
    ids=["rejects", "no-route", "drops"],
)
def test_firewall_gives_no_sign_of_life_and_gets_no_data(site, monkeypatch, number, expected):
    async def probe(_self, _address, check):
        assert isinstance(check, TcpCheck)
        if number is None:
            await asyncio.Event().wait()
        return Answer(reply=Reply.SILENT, errno=number)

    monkeypatch.setattr(SimProber, "probe", probe)
    assert _signs(site) == expected


def _on_pve1(vmid, power):
    """List web on pve1. With another VMID, this is a second guest with its address."""

    def change(source):
        guests, known = source.observed.guests, source.history.last_known
        guest = replace(guests[10000], vmid=vmid, node="pve1", power=power)
        return replace(
            source,
            observed=replace(source.observed, guests={**guests, vmid: guest}),
            history=replace(source.history, last_known={**known, vmid: known[10000]}),
        )

    return change


@pytest.mark.parametrize("vmid", [10000, 10001], ids=["moved", "successor"])
def test_address_is_a_sign_until_a_guest_of_a_living_node_runs_with_it(site, vmid):
    assert _signs(site, _on_pve1(vmid, Power.STOPPED), moved=[10000]).answers == (NODE, WEB)
    assert _signs(site, _on_pve1(vmid, Power.RUNNING), moved=[10000]).answers == (NODE,)


@pytest.mark.parametrize("address", ["192.0.2.3", ""], ids=["virtual", "unknown"])
def test_node_without_an_address_of_its_own_is_unasked(address):
    addresses = {"pve1": "192.0.2.1", "pve3": address}
    status = Members(name="lab", local="pve1", addresses=addresses, online=frozenset({"pve1"}))
    statuses = {Address(host="192.0.2.3", port=8006): status}
    target = life_signs.node_target("pve3", statuses, ())

    assert life_signs.judge(target, statuses, [], {}) == Signs(unasked=("pve3",))


def _unmanaged(number, address):
    config = {
        "name": f"old{number}",
        "memory": "64",
        "net0": "virtio,bridge=vmbr0",
        "ipconfig0": f"ip={address}",
        "scsi0": "nas:1",
    }
    return GuestSpec(vmid=2000 + number, node="pve1", running=True, config=config)


@pytest.mark.real
def test_served_first_endpoint_with_a_hundred_unmanaged_guests(tmp_path, monkeypatch):
    for limit in ("CONNECT_S", "STATUS_S"):  # This process also plays all 500 ports.
        monkeypatch.setattr(f"qlop.cli.recovery.node_signs.{limit}", 60)
    guests = [_unmanaged(number, f"10.0.0.{number}/24") for number in range(1, 101)]
    with (
        served.serve_site(tmp_path, served.spec(*guests, _unmanaged(0, "dhcp"))) as site,
        demo_network.simulated(site.cluster.world, tmp_path),
        served.in_this_process(),
    ):
        site.environment["QLOP_SIMULATED_NETWORK"] = json.dumps(demo_network.settings(tmp_path))
        site.declare()
        site.qlop("apply")
        for name, value in site.environment.items():
            monkeypatch.setenv(name, value)
        settings = options.settings_of(tmp_path / "qlop.yaml", None)
        site.do("node pve1 isolate")
        site.do("wait 60")
        source = asyncio.run(_source(settings))
        cut_off = ask(settings, source, "pve1")
        site.do("node pve1 down")
        dead = ask(settings, source, "pve1")
        monkeypatch.delattr(NetworkProber, "_open")
        blind = ask(settings.model_copy(update={"simulated_network": None}), source, "pve1")

    first = settings.api.endpoints[0].authority
    assert source.observed.complete
    assert cut_off.answers[0] == f"The API of pve1 answers at {first}."
    assert {*cut_off.addresses} == {f"10.0.0.{number}" for number in range(1, 101)}
    assert dead == Signs(unasked=("old0",))
    assert len(blind.unasked) == 101
