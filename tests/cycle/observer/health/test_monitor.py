"""Health checks run beside the cycles, with their own intervals and limits."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from typing import override

import pytest

from qlop.cycle.observer.health.check_state import STARTING
from qlop.cycle.observer.health.monitor import AGENTS, PROBES, HealthMonitor
from qlop.model.action.verb import Verb
from qlop.model.desired.state import Desired, DesiredNic
from qlop.model.guest.guest import Power
from qlop.model.guest.health import (
    GOOD,
    AgentCheck,
    Answer,
    Check,
    Condition,
    Health,
    HttpCheck,
    NetworkCheck,
    Reply,
    RunningCheck,
    TcpCheck,
)
from qlop.model.guest.impact import Impact
from qlop.model.ids import VmId
from qlop.model.observed.state import Observed
from qlop.ports import ErrorKind, Json, PortError, Prober, PveApi, PveCall
from tests import builders as b
from tests.cycle.observer.fake_cluster import VirtualClock

HTTP = HttpCheck(
    port=8080, interval=timedelta(seconds=10), timeout=timedelta(seconds=5), failures=2
)
WRONG = Answer(reply=Reply.WRONG, text="500")
NO_ANSWER = Answer(reply=Reply.SILENT, text="refused")


class FakeProber(Prober):
    """Answers health checks by address, and counts parallel ones. The default answer is good."""

    def __init__(self, answer_s: float = 0.0) -> None:
        self.answers: dict[str, Answer] = {}
        self.answer_s = answer_s
        self.asked: list[str] = []
        self.now = self.most_parallel = 0

    @override
    async def probe(self, address: str, check: NetworkCheck) -> Answer:
        self.asked.append(address)
        self.now += 1
        self.most_parallel = max(self.most_parallel, self.now)
        try:
            await asyncio.sleep(self.answer_s)
        finally:
            self.now -= 1
        return self.answers.get(address, GOOD)


class FakeApi(PveApi):
    """Returns the interfaces of a guest, or an error."""

    def __init__(self) -> None:
        self.error: PortError | None = None
        self.paths: list[str] = []
        self.now = self.most_parallel = 0

    @override
    async def call(self, call: PveCall) -> Json:
        self.paths.append(call.path)
        self.now += 1
        self.most_parallel = max(self.most_parallel, self.now)
        await asyncio.sleep(1)
        self.now -= 1
        if self.error is not None:
            raise self.error
        row: Json = {"name": "eth0", "ip-addresses": [{"ip-address": "10.0.0.9"}]}
        return {"result": [row]}


class MonitorSetup:
    """A health monitor with some guests."""

    def __init__(self, *checks: Check, guests: int = 1, static: bool = True) -> None:
        wants = [
            b.desired_guest(
                index=number,
                name=f"web-{number}",
                options={"ipconfig0": {"ip": f"10.0.0.{number}/24"}} if static else {},
                nics=(DesiredNic(slot="net0", mac=None, properties={"bridge": "vmbr0"}),),
            )
            for number in range(1, guests + 1)
        ]
        self.desired: Desired = b.desired(*wants)
        service = replace(self.desired.services[b.WEB], checks=checks)
        self.desired = replace(self.desired, services={b.WEB: service})
        self.observed: Observed = b.observed(
            *(
                b.guest(10000 + n, config=b.config(b.mark(index=n, vmid=10000 + n)))
                for n in range(1, guests + 1)
            )
        )
        self.prober, self.api = FakeProber(), FakeApi()
        self.changes = 0
        self.monitor = HealthMonitor(
            self.api, self.prober, VirtualClock(), on_change=self._note_change
        )

    def _note_change(self) -> None:
        self.changes += 1

    def condition(self, number: int = 1) -> Condition:
        return self.health(number).condition

    def health(self, number: int = 1) -> Health:
        return self.monitor.health(self.desired, self.observed)[VmId(10000 + number)]

    def power(self, power: Power) -> None:
        guests = {vmid: replace(one, power=power) for vmid, one in self.observed.guests.items()}
        self.observed = replace(self.observed, guests=guests)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        self.monitor.health(self.desired, self.observed)
        task = asyncio.create_task(self.monitor.run())
        try:
            yield
        finally:
            task.cancel()
            await asyncio.wait([task])


async def test_guest_that_answers_is_healthy_and_requests_one_cycle() -> None:
    setup = MonitorSetup(HTTP)

    assert setup.condition() is Condition.UNKNOWN
    async with setup.running():
        await asyncio.sleep(31)

    assert setup.condition() is Condition.HEALTHY
    assert setup.prober.asked == ["10.0.0.1"] * 4
    assert setup.changes == 1


async def test_check_that_has_passed_is_remembered_while_the_address_changes() -> None:
    setup = MonitorSetup(HTTP)
    service = replace(setup.desired.services[b.WEB], checks=(), reported_checks=(HTTP,))
    setup.desired = replace(setup.desired, services={b.WEB: service})
    async with setup.running():
        await asyncio.sleep(11)
        (want,) = setup.desired.guests.values()
        moved = replace(want, options={"ipconfig0": {"ip": "10.0.0.7/24"}})
        setup.desired = replace(setup.desired, guests={want.name: moved})
        setup.prober.answers["10.0.0.7"] = NO_ANSWER
        setup.monitor.health(setup.desired, setup.observed)
        await asyncio.sleep(11)

        seen = setup.monitor.added_to(setup.observed, setup.desired)
        (state,) = seen.whole_health(VmId(10001)).checks
    assert (state.has_missed, state.never_passed) == (True, False)


async def test_guest_is_unhealthy_after_two_failures_and_healthy_after_one_success() -> None:
    setup = MonitorSetup(HTTP)
    async with setup.running():
        await asyncio.sleep(1)
        setup.prober.answers["10.0.0.1"] = WRONG
        await asyncio.sleep(10)
        first = setup.condition()
        await asyncio.sleep(10)
        second = setup.condition()
        setup.prober.answers.clear()
        await asyncio.sleep(10)

    assert (first, second, setup.condition()) == (
        Condition.HEALTHY,
        Condition.UNHEALTHY,
        Condition.HEALTHY,
    )


async def test_check_without_answer_ends_after_its_timeout() -> None:
    setup = MonitorSetup(HTTP)
    setup.prober.answer_s = 3600
    async with setup.running():
        await asyncio.sleep(90)

    health = setup.monitor.health(setup.desired, setup.observed)[VmId(10001)]
    assert health.condition is Condition.UNHEALTHY
    assert "does not answer in 5 s" in health.message


async def test_health_is_the_same_object_until_something_changes() -> None:
    setup = MonitorSetup(HTTP)
    async with setup.running():
        await asyncio.sleep(1)
        before = setup.monitor.health(setup.desired, setup.observed)
        await asyncio.sleep(60)
        after = setup.monitor.health(setup.desired, setup.observed)

    assert after is before


async def test_health_is_unknown_after_a_change_of_the_guest() -> None:
    setup = MonitorSetup(HTTP)
    async with setup.running():
        await asyncio.sleep(1)
        setup.monitor.touch(VmId(10001))
        touched = setup.condition()
        await asyncio.sleep(1)

    assert (touched, setup.condition()) == (Condition.UNKNOWN, Condition.HEALTHY)


async def test_answer_from_before_a_change_is_ignored() -> None:
    setup = MonitorSetup(HTTP)
    setup.prober.answer_s = 4
    async with setup.running():
        await asyncio.sleep(2)
        setup.monitor.touch(VmId(10001))
        await asyncio.sleep(3)  # The first answer has come, the second has not.

        assert setup.condition() is Condition.UNKNOWN


async def test_stopped_guest_is_unhealthy_and_not_checked() -> None:
    setup = MonitorSetup(HTTP, RunningCheck())
    setup.power(Power.STOPPED)
    async with setup.running():
        await asyncio.sleep(60)

    health = setup.monitor.health(setup.desired, setup.observed)[VmId(10001)]
    assert (health.condition, setup.prober.asked) == (Condition.UNHEALTHY, [])
    assert "the guest is stopped" in health.message


async def test_guest_is_checked_again_when_it_starts() -> None:
    setup = MonitorSetup(HTTP)
    setup.power(Power.STOPPED)
    async with setup.running():
        await asyncio.sleep(5)
        setup.power(Power.RUNNING)
        started = setup.condition()
        await asyncio.sleep(1)

    assert (started, setup.condition()) == (Condition.UNKNOWN, Condition.HEALTHY)


async def test_health_is_unknown_if_the_node_does_not_answer() -> None:
    setup = MonitorSetup(HTTP)
    setup.power(Power.UNKNOWN)

    assert setup.condition() is Condition.UNKNOWN


async def test_only_managed_guests_are_checked() -> None:
    setup = MonitorSetup(HTTP, guests=2)
    copy = b.guest(10002, config=b.config(b.mark(index=2, vmid=10002), hardware_id="uuid:x"))
    guests = {**setup.observed.guests, VmId(10002): copy}
    setup.observed = replace(setup.observed, guests=guests)

    assert set(setup.monitor.health(setup.desired, setup.observed)) == {VmId(10001)}


async def test_guest_without_checks_has_no_health() -> None:
    setup = MonitorSetup()

    assert setup.monitor.health(setup.desired, setup.observed) == {}


async def test_address_is_read_from_the_agent_once() -> None:
    setup = MonitorSetup(TcpCheck(port=22), static=False)
    async with setup.running():
        await asyncio.sleep(25)

    assert setup.condition() is Condition.HEALTHY
    assert setup.prober.asked == ["10.0.0.9"] * 3
    assert setup.api.paths == ["/nodes/pve1/qemu/10001/agent/network-get-interfaces"]


async def test_address_is_read_again_if_the_guest_does_not_answer() -> None:
    setup = MonitorSetup(TcpCheck(port=22), static=False)
    setup.prober.answers["10.0.0.9"] = NO_ANSWER
    async with setup.running():
        await asyncio.sleep(15)

    assert len(setup.api.paths) == 2


async def test_guest_is_unhealthy_without_agent_and_unknown_without_pve() -> None:
    setup = MonitorSetup(AgentCheck(start_period=timedelta(0)))
    setup.api.error = PortError(ErrorKind.CONFLICT, "QEMU guest agent is not running")
    async with setup.running():
        await asyncio.sleep(40)
        silent = setup.condition()
        setup.api.error = PortError(ErrorKind.TRANSIENT, "connection refused")
        await asyncio.sleep(120)

    assert (silent, setup.condition()) == (Condition.UNHEALTHY, Condition.UNKNOWN)


async def test_missing_privilege_is_the_reason_for_unknown_health() -> None:
    setup = MonitorSetup(AgentCheck())
    refused = "Permission check failed (/vms/10001, VM.GuestAgent.Audit)"
    setup.api.error = PortError(ErrorKind.DENIED, refused, status=403)
    async with setup.running():
        first = setup.health()
        await asyncio.sleep(1)

    assert (first.condition, first.message) == (Condition.UNKNOWN, f"agent: {STARTING}")
    assert setup.health().condition is Condition.UNKNOWN
    assert setup.health().message == f"agent: the API token lacks a privilege: {refused}"


async def test_number_of_parallel_checks_is_limited() -> None:
    setup = MonitorSetup(AgentCheck(), HTTP, guests=200)
    setup.prober.answer_s = 2
    async with setup.running():
        await asyncio.sleep(100)

    assert (setup.api.most_parallel, setup.prober.most_parallel) == (AGENTS, PROBES)


async def test_health_is_unknown_if_no_guest_answers() -> None:
    setup = MonitorSetup(replace(HTTP, start_period=timedelta(0)), guests=3)
    setup.prober.answers = {f"10.0.0.{n}": NO_ANSWER for n in (1, 2, 3)}
    async with setup.running():
        await asyncio.sleep(60)
        silent = setup.condition(1)
        setup.prober.answers["10.0.0.3"] = GOOD
        await asyncio.sleep(15)

    assert silent is Condition.UNKNOWN
    assert [setup.condition(n) for n in (1, 2, 3)] == [
        Condition.UNHEALTHY,
        Condition.UNHEALTHY,
        Condition.HEALTHY,
    ]


async def test_unhealthy_guest_stays_unhealthy_after_a_change_until_it_answers() -> None:
    setup = MonitorSetup(HTTP)
    async with setup.running():
        await asyncio.sleep(1)
        setup.prober.answers["10.0.0.1"] = WRONG
        await asyncio.sleep(20)
        setup.monitor.touch(VmId(10001))
        touched = setup.condition()
        setup.prober.answers.clear()
        await asyncio.sleep(10)

    assert (touched, setup.condition()) == (Condition.UNHEALTHY, Condition.HEALTHY)


async def test_failures_during_a_reboot_do_not_count_after_it() -> None:
    setup = MonitorSetup(HTTP)
    async with setup.running():
        await asyncio.sleep(1)
        setup.prober.answers["10.0.0.1"] = WRONG
        reboot = b.intended(Verb.REBOOT, vmid=10001, at=VirtualClock().now())
        await asyncio.sleep(40)
        down = setup.condition()
        setup.monitor.note_end(replace(reboot, impact=Impact.REBOOT))

    assert (down, setup.condition()) == (Condition.UNHEALTHY, Condition.UNKNOWN)


@pytest.mark.parametrize(
    ("verb", "impact", "after"),
    [
        pytest.param(Verb.REBOOT, Impact.REBOOT, Condition.UNKNOWN, id="rebooted"),
        pytest.param(Verb.CONFIGURE, Impact.HOT, Condition.UNKNOWN, id="changed"),
        pytest.param(Verb.CONFIGURE, Impact.NONE, Condition.HEALTHY, id="tags-changed"),
        pytest.param(Verb.CONFIGURE, Impact.REBOOT, Condition.HEALTHY, id="reboot-needed"),
        pytest.param(Verb.SNAPSHOT, Impact.HOT, Condition.HEALTHY, id="snapshot"),
        pytest.param(Verb.ROLLBACK, Impact.DATA_LOSS, Condition.UNKNOWN, id="rolled-back"),
    ],
)
async def test_health_is_unknown_after_an_action_that_changes_a_running_guest(
    verb: Verb, impact: Impact, after: Condition
) -> None:
    setup = MonitorSetup(HTTP)
    async with setup.running():
        await asyncio.sleep(1)
        setup.monitor.note_end(replace(b.intended(verb, vmid=10001), impact=impact))

        assert setup.condition() is after


async def test_wait_ends_when_the_health_of_all_guests_is_known() -> None:
    setup = MonitorSetup(HTTP, guests=3)
    setup.condition()
    began = asyncio.get_running_loop().time()

    await setup.monitor.wait_until_known(timedelta(seconds=10))

    assert [setup.condition(number) for number in (1, 2, 3)] == [Condition.HEALTHY] * 3
    assert asyncio.get_running_loop().time() - began < 1


async def test_wait_for_a_guest_that_does_not_answer_ends_after_the_limit() -> None:
    setup = MonitorSetup(HTTP)
    setup.prober.answer_s = 3600
    setup.condition()
    began = asyncio.get_running_loop().time()

    await setup.monitor.wait_until_known(timedelta(seconds=2))

    assert setup.condition() is Condition.UNKNOWN
    assert asyncio.get_running_loop().time() - began == pytest.approx(2, abs=0.1)
    setup.prober.answer_s = 0
    async with setup.running():
        await asyncio.sleep(1)
    assert setup.condition() is Condition.HEALTHY


NO_AGENT = PortError(ErrorKind.CONFLICT, "QEMU guest agent is not running")


async def test_guest_without_an_address_is_unknown_and_does_not_hide_a_dead_network() -> None:
    setup = MonitorSetup(replace(HTTP, start_period=timedelta(0)), guests=4)
    wants = {**setup.desired.guests, "web-4": replace(setup.desired.guests["web-4"], options={})}
    setup.desired = replace(setup.desired, guests=wants)
    setup.api.error = NO_AGENT
    setup.prober.answers = {f"10.0.0.{n}": NO_ANSWER for n in (1, 2, 3)}
    async with setup.running():
        await asyncio.sleep(60)

    assert (setup.condition(4), setup.health(4).is_unasked) == (Condition.UNKNOWN, True)
    assert (setup.condition(1), setup.health(1).no_guest_answers) == (Condition.UNKNOWN, True)


@pytest.mark.parametrize(
    ("off_s", "condition"), [(30, Condition.HEALTHY), (3600, Condition.UNKNOWN)]
)
async def test_last_address_outlasts_only_a_short_stop(off_s: int, condition: Condition) -> None:
    setup = MonitorSetup(HTTP, static=False)
    async with setup.running():
        await asyncio.sleep(5)
        setup.api.error = NO_AGENT
        for power, wait_s in ((Power.STOPPED, off_s), (Power.RUNNING, 120)):
            setup.power(power)
            setup.health()
            await asyncio.sleep(wait_s)

    assert setup.condition() is condition


async def test_silence_at_the_last_address_is_a_doubtful_failure() -> None:
    setup = MonitorSetup(HTTP, static=False)
    async with setup.running():
        await asyncio.sleep(5)
        setup.api.error, setup.prober.answers["10.0.0.9"] = NO_AGENT, NO_ANSWER
        await asyncio.sleep(60)

    (state,) = setup.health().checks
    assert (state.condition, state.is_silent) == (Condition.UNHEALTHY, True)
    assert state.message == "refused (its last known address)"


async def test_guest_that_had_failed_is_not_just_unasked() -> None:
    setup = MonitorSetup(AgentCheck(start_period=timedelta(0)))
    setup.api.error = NO_AGENT
    async with setup.running():
        await asyncio.sleep(40)
        setup.api.error = PortError(ErrorKind.TRANSIENT, "connection refused")
        await asyncio.sleep(120)

    assert (setup.condition(), setup.health().is_unasked) == (Condition.UNKNOWN, False)


@pytest.mark.parametrize("is_new_guest", [False, True])
async def test_waiting_checks_end_with_their_manifest_or_guest(is_new_guest) -> None:
    setup = MonitorSetup(HTTP, TcpCheck(port=22))

    async with setup.running():
        await asyncio.sleep(1)
        if is_new_guest:  # The copies of a restore test share one VMID.
            setup.monitor.health(setup.desired, b.observed())
        setup.desired = MonitorSetup(HTTP).desired
        setup.prober.asked.clear()
        setup.health()
        await asyncio.sleep(61)

    assert len(setup.prober.asked) == 7
