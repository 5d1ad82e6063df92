"""A review looks past a backup, but makes no plan where the cycle has none."""

from dataclasses import replace

from qlop.model.status.cycle_result import CycleResult
from qlop.prediction import between_copies
from tests.reporting.render import worlds


def test_cycle_without_a_plan_gets_none():
    guests = {
        vmid: replace(guest, lock="backup") for vmid, guest in worlds.OBSERVED.guests.items()
    }
    inputs = replace(worlds.INPUT, observed=replace(worlds.OBSERVED, guests=guests))
    result = CycleResult(status=worlds.STATUS, plan=None, inputs=inputs)

    assert between_copies.planned(result).plan is None
