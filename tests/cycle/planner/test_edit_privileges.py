"""A missing privilege is named with the path on which a grant has an effect."""

from dataclasses import replace

import pytest

from qlop.cycle.planner import edit_privileges
from qlop.model.cluster import privileges
from qlop.model.observed.account import TokenRights
from qlop.model.plan.needed_privilege import NeededPrivilege

GRANT = next(
    replace(grant, privileges=("VM.Migrate",))
    for grant in privileges.grants_of([privileges.Feature.GUESTS])
    if "VM.Migrate" in grant.privileges
)
NEED = NeededPrivilege(grant=GRANT, path="/vms/100", key="placement", pool="lab")
POWER = frozenset({"VM.PowerMgmt"})


def places(need, by_path, version=(9, 1)):
    rights = TokenRights(by_path=by_path, version=version)
    return [missing.grant.path for missing in edit_privileges.lacking([need], rights)]


@pytest.mark.parametrize(
    ("by_path", "expected"),
    [
        ({"/vms": POWER}, ["/vms"]),
        ({"/pool/lab": POWER}, ["/pool/lab"]),
        ({"/vms": POWER | {"VM.Migrate"}, "/vms/100": POWER}, ["/vms/100"]),
        ({"/pool/lab": frozenset({"VM.Migrate"})}, []),
    ],
)
def test_limited_token_stays_limited(by_path, expected):
    assert places(NEED, by_path) == expected


@pytest.mark.parametrize(
    ("need", "without", "with_it"),
    [
        (replace(NEED, since=(9, 2)), (9, 1), (9, 2)),
        (replace(NEED, only_before_9=True), (9, 0), (8, 4)),
    ],
)
def test_privilege_is_named_only_for_the_versions_that_check_it(need, without, with_it):
    assert places(need, {}, without) == []
    assert places(need, {}, with_it) == ["/vms"]
