"""Wherever silence counts as an answer, a pause of qlop itself is no silence."""

import asyncio
from contextlib import nullcontext
from datetime import timedelta
from types import SimpleNamespace

import pytest

from qlop.adapters.remote import login
from qlop.cycle.observer.health.ask import CheckRunner
from qlop.cycle.observer.health.checked_guest import CheckedGuest
from qlop.features.firewall.run.path_prober import SiteProber
from qlop.model.features.firewall import Place, ProbePath
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import GOOD, Reply, TcpCheck
from qlop.recovery.site_restore import open_ports
from tests.virtual_time import now_s, pause_process

ADDRESS, PORT, LIMIT_S = "10.0.0.1", 443, 2


class Guest:
    """Answers after two round trips, which take ``answer_s`` together."""

    def __init__(self, answer_s):
        self.answer_s = answer_s

    async def probe(self, _address, _check):
        await asyncio.sleep(self.answer_s / 2)
        await asyncio.sleep(self.answer_s / 2)
        return GOOD

    async def create_connection(self, _session, address, _port):
        if address == ADDRESS:
            await self.probe(address, None)


async def sign_of_life(guest):
    target = open_ports.Target(name="web", addresses=(ADDRESS,), ports=(PORT,))
    return (await open_ports.connect(guest, [target], LIMIT_S))[ADDRESS, PORT]


async def health_check(guest):
    check = TcpCheck(port=PORT, timeout=timedelta(seconds=LIMIT_S))
    checked = CheckedGuest(
        vmid=100,
        kind=GuestKind.VM,
        node="pve1",
        checks=(check,),
        address=ADDRESS,
        power=Power.RUNNING,
    )
    runner = CheckRunner(None, guest, None, probes=1, agents=1, secrets=None, copy_prober=None)
    return await runner.ask(checked, check)


async def firewall_probe(guest, ssh=None):
    account = SimpleNamespace(user="probe", key_file=None, known_hosts=None)
    prober = SiteProber(api=None, clock=None, own=guest, ssh=account, timeout_s=LIMIT_S)
    place = Place(name="wards", ssh=ssh)
    return await prober.probe(
        ProbePath(place=place, address=ADDRESS, port=PORT, is_declared=False)
    )


async def firewall_probe_over_ssh(guest):
    async def connect(_account):
        return nullcontext(guest)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(login, "connect", connect)
        return await firewall_probe(guest, ("127.0.0.1", 22))


pytestmark = pytest.mark.parametrize(
    "ask", [sign_of_life, health_check, firewall_probe, firewall_probe_over_ssh]
)


@pytest.mark.parametrize("pause_s", [0, 1.9, 2.1, 600])
@pytest.mark.parametrize("begin_s", [0, 0.3, 0.9])
async def test_guest_that_answers_in_time_is_heard_despite_a_pause(ask, begin_s, pause_s):
    asyncio.get_running_loop().call_later(begin_s, pause_process, pause_s)

    assert await ask(Guest(answer_s=1)) == GOOD


@pytest.mark.parametrize("answer_s", [2.01, 600])
async def test_guest_is_silent_at_the_limit(ask, answer_s):
    assert ((await ask(Guest(answer_s))).reply, now_s()) == (Reply.SILENT, LIMIT_S)


async def test_waiting_ends_on_a_machine_that_is_always_busy(ask):
    def work():
        pause_process(5)
        asyncio.get_running_loop().call_later(0.01, work)

    work()

    assert (await ask(Guest(answer_s=600))).reply is Reply.SILENT
