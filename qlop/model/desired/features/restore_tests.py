"""Describe the closed network for copies of guests, and regular restore tests."""

from dataclasses import dataclass
from datetime import timedelta

from qlop.model.desired.schedule import Schedule
from qlop.model.finding import Origin
from qlop.model.guest.restore_test_copy import Recovery
from qlop.model.ids import ServiceName, StorageId, VmId


@dataclass(frozen=True, slots=True, kw_only=True)
class TestNetwork:
    """Where copies of guests run, separated from all other guests.

    ``bridge`` has no physical port. ``vmids`` are only for copies. ``runner`` is a small VM on this
    bridge, whose guest agent runs the health checks.
    """

    __test__ = False  # The name does not make this a test of pytest.

    bridge: str
    storage: StorageId
    vmids: tuple[int, int]
    runner: VmId


@dataclass(frozen=True, slots=True, kw_only=True)
class DesiredRestoreTest:
    """Regular test restores of services. ``time_max`` and ``data_loss_max`` are the objectives.

    Without objectives (None), a test passes however long it takes.
    """

    name: str
    services: tuple[ServiceName, ...]
    schedule: Schedule
    time_max: timedelta | None
    data_loss_max: timedelta | None
    origin: Origin
    recoveries: tuple[Recovery, ...] = ()
