"""An acceptance ends when qlop has seen the end of its fault, so that the next one is told."""

from dataclasses import replace

import pytest

from qlop.model.features.oversight import WatchReport
from qlop.model.features.protections.report import ProtectionReport
from qlop.model.features.protections.updates import NodeUpdates
from qlop.model.guest.guest import Power
from qlop.model.orders.orders import Accept
from qlop.reporting.problems import passing
from tests.cycle.planner.planning import ORDER
from tests.reporting.problems.statuses import (
    MAIL,
    NODES,
    STATUS,
    with_file_systems,
    with_storage,
)


def is_over(status, subject, risk):
    order = Accept(**ORDER, subject=subject, risk=risk, other_names=("101",))
    return passing.outlived(replace(status, orders=(order,))) == [order]


@pytest.mark.parametrize(
    ("subject", "risk", "lasting", "ended"),
    [
        (
            "mail (101)",
            "stays-off",
            {"guests": {MAIL.vmid: replace(MAIL, power=Power.STOPPED)}},
            {},
        ),
        ("mail (101)", "silent-agent", {"watched": WatchReport(unanswered={MAIL.vmid})}, {}),
        ("node/pve1", "stays-off", {"nodes": (replace(NODES[0], online=False),)}, {}),
        (
            "tank@pve1",
            "zfs-degraded",
            {},
            {"watched": WatchReport(pool_healths={"pve1": {"tank": "ONLINE"}})},
        ),
        (
            "cluster",
            "updates",
            {},
            {"protections": ProtectionReport(updates={"pve1": NodeUpdates(is_seen=True)})},
        ),
    ],
)
def test_acceptance_ends_only_after_a_fresh_look(subject, risk, lasting, ended):
    assert not is_over(replace(STATUS, **lasting), subject, risk)
    assert is_over(replace(STATUS, **ended), subject, risk)
    assert not is_over(replace(STATUS, **ended, quorate=False), subject, risk)


@pytest.mark.parametrize(
    ("percent", "risk", "expected"),
    [
        (92, "little-space", False),
        (50, "little-space", False),
        (99, "no-space", False),
        (90, "no-space", True),
        (50, "no-space", True),
    ],
)
def test_only_the_acceptance_of_a_higher_level_of_space_ends(percent, risk, expected):
    storage = with_storage(percent)

    assert is_over(storage, storage.usage.storages[0].subject, risk) == expected
    assert is_over(with_file_systems({"/": percent}), "web", risk) == expected


def test_unmeasured_space_ends_no_acceptance():
    assert not is_over(STATUS, "web", "no-space")
