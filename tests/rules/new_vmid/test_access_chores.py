"""A guest with a new VMID needs the pool and the permissions of the guest before it."""

from dataclasses import replace

import pytest

from qlop.model.observed.account import TokenRights
from qlop.model.observed.guest_permissions import GuestPermission
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.new_vmid import access_chores
from qlop.rules.new_vmid.successions import Succession
from tests import builders as b
from tests.features.backups.plan.test_backup_jobs import source

JOB = {"id": "nightly", "schedule": "2:30", "storage": "nas", "pool": "lab", "enabled": "1"}
JOIN = "pveum pool modify lab --vms 10001"
LEAVE = "pveum pool modify lab --vms 10000 --delete 1"
NURSES = GuestPermission(kind="group", who="nurses", role="PVEVMUser")
ANI = GuestPermission(kind="user", who="ani@pve", role="PVEVMAdmin")


def commands(*jobs, old_pool="lab", new_pool="lab", declared=None, **facts):
    """Return what root must run after guest 10001 has replaced guest 10000."""
    old, new = b.guest(pool=old_pool), b.guest(10001, pool=new_pool)
    want = b.desired_guest(pool=declared)
    succession = Succession(
        name=want.name,
        want=want,
        guest=new,
        former=frozenset({old.vmid}),
        olds=(old,),
        previous=old,
    )
    inputs = source(*jobs, policy=None, guests=(old, new))
    inputs = replace(inputs, observed=replace(inputs.observed, **facts))
    lines = []
    for chore in access_chores.find(PlanBuilder(inputs), succession):
        lines += [" ".join(command.words) for command in chore.commands]
    return lines


@pytest.mark.parametrize(
    ("pools", "expected"),
    [
        pytest.param({"new_pool": None}, [JOIN], id="in-no-pool"),
        pytest.param({"new_pool": "office"}, [], id="in-another-pool"),
        pytest.param({"new_pool": None, "declared": "office"}, [], id="manifest-has-a-pool"),
        pytest.param({"new_pool": None, "old_pool": None}, [], id="old-guest-had-none"),
    ],
)
def test_new_guest_joins_the_old_pool_unless_somebody_has_chosen_another(pools, expected):
    assert commands(**pools) == expected


@pytest.mark.parametrize(
    ("job", "expected"),
    [
        pytest.param(JOB, [LEAVE], id="job-of-the-pool"),
        pytest.param(JOB | {"pool": "office"}, [], id="job-of-another-pool"),
        pytest.param(JOB | {"enabled": "0"}, [], id="disabled-job"),
    ],
)
def test_old_guest_leaves_a_pool_that_a_backup_job_saves(job, expected):
    assert commands(job) == expected


def test_new_guest_joins_the_pool_while_the_backup_jobs_are_unknown():
    assert commands(JOB, new_pool=None, objects={}) == [JOIN]


@pytest.mark.parametrize(("path", "expected"), [("/pool/lab", []), ("/vms", [LEAVE])])
def test_old_guest_stays_in_the_pool_to_which_the_token_is_limited(path, expected):
    rights = TokenRights(by_path={path: frozenset({"VM.Allocate"})}, version=(9, 0))

    assert commands(JOB, own_rights=rights) == expected


def test_new_guest_gets_only_the_permissions_that_it_lacks():
    permissions = Known({10000: frozenset({NURSES, ANI}), 10001: frozenset({ANI})})

    assert commands(permissions=permissions) == [
        "pveum acl modify /vms/10001 --groups nurses --roles PVEVMUser"
    ]
