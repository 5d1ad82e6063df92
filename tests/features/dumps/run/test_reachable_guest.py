"""Commands run only in a managed guest that is running and not being changed."""

from pathlib import Path
from typing import override

import pytest

from qlop.adapters.settings.connections import GuestSshSettings
from qlop.features.dumps.run.job import ReachableGuest
from qlop.features.dumps.run.reachable_guest import owned_guest, reach, why_busy
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import Power
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import Inflight
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.ports import ErrorKind, Json, PortError, PveApi, PveCall
from tests import builders as b
from tests.cycle.safety.one_action import recorded

WEB = GuestName("web")
WANT = b.desired_guest()
ENDED = Inflight(intended=b.intended(), ended_at=b.NOW)
SETTINGS = GuestSshSettings(key_file=Path("/key"), known_hosts=Path("/known"))


class Agent(PveApi):
    """A guest agent that reports an address, or does not answer."""

    def __init__(self, answer: Json | None) -> None:
        self._answer = answer

    @override
    async def call(self, call: PveCall) -> Json:
        if self._answer is None:
            raise PortError(ErrorKind.INVALID, "QEMU guest agent is not running")
        return self._answer


@pytest.mark.parametrize(
    ("guests", "reason"),
    [
        pytest.param([], "No managed guest web was found. Run `qlop explain web`.", id="missing"),
        pytest.param(
            [b.guest(config=b.config())],
            "No managed guest web was found. Run `qlop explain web`.",
            id="without-a-mark",
        ),
        pytest.param(
            [b.guest(power=Power.STOPPED)], "Guest web is not running (stopped).", id="stopped"
        ),
    ],
)
def test_another_guest_is_never_used(guests: list[ObservedGuest], reason: str) -> None:
    source = b.plan_input(b.desired(WANT), b.observed(*guests))

    assert owned_guest(source, WEB) == reason


def test_guest_without_a_manifest_is_never_used() -> None:
    source = b.plan_input(b.desired(WANT), b.observed(b.guest()))

    assert owned_guest(source, WEB) == b.guest()
    assert owned_guest(source, GuestName("mail")) == "Guest mail is not in the manifests."


def test_guest_that_is_being_changed_is_busy() -> None:
    quiet = b.plan_input(b.desired(WANT), b.observed(b.guest()))
    changing = b.plan_input(b.desired(WANT), b.observed(b.guest()), fold([b.intended()]))

    assert why_busy(quiet, WEB, b.guest()) == ""
    assert why_busy(recorded(quiet, inflight={WEB: ENDED}), WEB, b.guest()) == ""
    assert why_busy(quiet, WEB, b.guest(lock="backup")) == "Guest web is locked (backup)."
    assert why_busy(changing, WEB, b.guest()).startswith("Guest web is being changed: ")


def test_move_of_a_disk_delays_no_dump() -> None:
    history = fold([b.intended(Verb.MOVE_DISK)])
    moving = b.plan_input(b.desired(WANT), b.observed(b.guest()), history)

    assert why_busy(moving, WEB, b.guest()) == ""


INTERFACES: Json = {
    "result": [{"name": "eth0", "ip-addresses": [{"ip-address": "10.0.0.7", "prefix": 24}]}]
}


async def test_address_is_that_which_the_guest_reports() -> None:
    guest = b.guest(config=b.config(b.mark(), nics=[b.nic()]))

    found = await reach(Agent(INTERFACES), SETTINGS, WANT, guest)

    assert isinstance(found, ReachableGuest)
    assert (found.login.host, found.login.name, found.login.user) == ("10.0.0.7", "web", "qlop")
    assert found.macs == ("BC:24:11:00:00:01",)


async def test_guest_without_an_address_is_not_used() -> None:
    found = await reach(Agent(None), SETTINGS, WANT, b.guest())

    assert found == "The address of guest web is unknown. Write it in `networks`."
