"""Describe what a plan says about load tests."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from qlop.model.desired.features.load_tests import DesiredLoadTest
from qlop.model.history.load_tests import LoadTested
from qlop.model.ids import NodeName, ServiceName, VmId
from qlop.model.plan.verdict import Held


@dataclass(frozen=True, slots=True, kw_only=True)
class Measurement:
    """A run of k6 in the VM ``runner``. ``record`` is its beginning, for the journal.

    On the test network, this VM takes the address ``gateway``.
    """

    record: LoadTested
    test: DesiredLoadTest
    address: str
    runner: tuple[NodeName, VmId]
    gateway: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadTests:
    """The state of each test that is due, and the one measurement that may run now."""

    due: Mapping[ServiceName, Held] = field(default_factory=dict)
    measurement: Measurement | None = None
