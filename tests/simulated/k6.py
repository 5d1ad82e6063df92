"""Stand in for k6 in virtual time. ``tests/features/load_tests`` runs the real one."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import timedelta

from pvesim.cluster import Cluster
from qlop.model.features.load_tests import LoadTested, Measurement
from qlop.model.features.restore_tests import TestResult
from qlop.ports import Clock

STEP = timedelta(seconds=5)


@dataclass(frozen=True, slots=True)
class SimK6:
    """A guest passes if it has a core for each 25 users."""

    cluster: Cluster
    clock: Clock

    async def measure(self, measurement: Measurement, why_stop: Callable[[], str]) -> LoadTested:
        record = measurement.record
        for _ in range(measurement.test.duration // STEP):
            await self.clock.sleep(STEP)
            if reason := why_stop():
                return replace(record, result=TestResult.NOT_VERIFIED, message=reason)
        guest = self.cluster.world.guests[record.vmid]
        assert guest.run is not None, "the measured guest runs"
        if int(guest.config["cores"]) * 25 < measurement.test.users:
            return replace(record, result=TestResult.FAILED, message="too slow")
        return replace(record, result=TestResult.PASSED)
