"""The time of each answer shows whether the clocks of this machine and the cluster agree."""

from dataclasses import dataclass
from datetime import datetime, timedelta

from qlop.upkeep.cluster_clock import ClusterClock
from tests import builders as b

DAY, SECOND = timedelta(days=1), timedelta(seconds=1)


@dataclass
class StoppedClock:
    at: datetime = b.NOW

    def now(self) -> datetime:
        return self.at

    async def sleep(self, span: timedelta) -> None:
        self.at += span


def test_difference_of_a_minute_is_ignored() -> None:
    clock = ClusterClock(StoppedClock())
    clock.note("pve1", b.NOW + timedelta(minutes=1))

    assert (clock.ahead, clock.findings()) == (timedelta(), ())


def test_warning_has_size_and_direction_of_the_difference() -> None:
    clock = ClusterClock(StoppedClock())
    clock.note("pve1", b.NOW - 8 * DAY)

    (finding,) = clock.findings()

    assert clock.ahead == -8 * DAY
    assert finding.message.startswith("The clock of this machine is 8d ahead of the cluster's.")


def test_delayed_answers_do_not_change_the_difference() -> None:
    clock = ClusterClock(StoppedClock())
    for late in range(5):
        clock.note("pve1", b.NOW + DAY - late * SECOND)

    assert clock.ahead == DAY


def test_one_node_with_a_wrong_clock_is_ignored() -> None:
    clock = ClusterClock(StoppedClock())
    for node, ahead in (("pve1", DAY), ("pve2", SECOND), ("pve3", SECOND)):
        clock.note(node, b.NOW + ahead)

    assert clock.ahead == timedelta()
