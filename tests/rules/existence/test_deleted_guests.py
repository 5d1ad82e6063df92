"""Deleted guests are recognised by their backups, and by tasks of qlop."""

from dataclasses import replace
from datetime import timedelta
from itertools import pairwise
from typing import Any

import pytest

from qlop.model.ids import ClusterName, OrderId, ServiceName, Upid, VmId
from qlop.model.observed.state import ObservedTask
from qlop.model.orders.orders import Rename, RenameCluster
from qlop.model.plan.plan import PlanInput
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.existence import deleted_guests
from tests import builders as b

TOKEN = "qlop@pve!daemon"
OLD_CLUSTER = ClusterName("clinic")
MARK = b.mark("database", 1, 10005)
HARDWARE = {VmId(10005): MARK.hardware_id}
ORDER = {"at": b.NOW, "by": "ani", "reason": "", "until": b.NOW + timedelta(days=9)}


def source(*marks, tasks: tuple[ObservedTask, ...] = ()) -> PlanInput:
    have = b.searched(replace(b.observed(), past_tasks=tasks), *marks)
    return replace(b.plan_input(b.desired(b.desired_guest("db")), have), caller=TOKEN)


def task(verb: str, minute: int, user: str = TOKEN) -> ObservedTask:
    return ObservedTask(
        upid=Upid(f"{verb}-{minute}"),
        node=b.PVE1,
        verb=verb,
        vmid=VmId(10005),
        user=user,
        started_at=b.NOW + timedelta(minutes=minute),
        exit_status="OK",
    )


def test_backup_from_before_a_rename_belongs_to_the_renamed_guest() -> None:
    renamed = Rename(
        id=OrderId("1"),
        old=ServiceName("database"),
        new=ServiceName("db"),
        guests=HARDWARE,
        **ORDER,  # type: ignore[arg-type] # the fields that all orders have
    )
    cluster = RenameCluster(
        id=OrderId("2"),
        old=OLD_CLUSTER,
        new=b.CLUSTER,
        guests=HARDWARE,
        **ORDER,  # type: ignore[arg-type]
    )
    old = replace(MARK, cluster=OLD_CLUSTER)
    plan_input = source(old)
    plan_input = replace(plan_input, orders=replace(plan_input.orders, renames=(renamed, cluster)))

    assert [*PlanBuilder(plan_input).catalogue.lost] == [("db", 1)]
    assert deleted_guests.unnamed(PlanBuilder(plan_input)) == ()


@pytest.mark.parametrize(
    "names", ["database sql db", "database db database db", "x database a db"]
)
def test_backup_follows_all_later_renames(names: str) -> None:
    head: dict[str, Any] = {**ORDER, "id": "1", "guests": HARDWARE}
    services = pairwise(map(ServiceName, names.split()))
    clusters = pairwise((OLD_CLUSTER, ClusterName("second"), b.CLUSTER))
    renames: tuple[Rename | RenameCluster, ...] = (
        *(Rename(**head, old=old, new=new) for old, new in services),
        *(RenameCluster(**head, old=old, new=new) for old, new in clusters),
    )
    plan_input = source(replace(MARK, cluster=OLD_CLUSTER))
    plan_input = replace(plan_input, orders=replace(plan_input.orders, renames=renames))

    assert [*PlanBuilder(plan_input).catalogue.lost] == [("db", 1)]


def test_backup_of_another_cluster_belongs_to_no_guest_of_the_manifests() -> None:
    plan_input = source(replace(MARK, cluster=OLD_CLUSTER))

    assert PlanBuilder(plan_input).catalogue.lost == {}
    (found,) = deleted_guests.unnamed(PlanBuilder(plan_input))
    assert (found.vmid, found.name, found.cluster) == (10005, "database", OLD_CLUSTER)


@pytest.mark.parametrize(
    ("tasks", "is_found"),
    [
        pytest.param((task("qmstart", 1),), True, id="started-by-qlop"),
        pytest.param(
            (task("qmstart", 1), task("qmdestroy", 2, "root@pam")), True, id="destroyed-by-root"
        ),
        pytest.param((task("qmstart", 1), task("qmdestroy", 2)), False, id="destroyed-by-qlop"),
        pytest.param(
            (task("qmdestroy", 1), task("qmstart", 2)), True, id="started-after-a-destruction"
        ),
        pytest.param((task("qmstart", 1, "root@pam"),), False, id="started-by-root"),
    ],
)
def test_missing_guest_is_found_if_qlop_started_and_did_not_destroy_it(
    tasks: tuple[ObservedTask, ...], *, is_found: bool
) -> None:
    found = deleted_guests.unnamed(PlanBuilder(source(tasks=tasks)))

    assert [one.vmid for one in found] == ([10005] if is_found else [])
