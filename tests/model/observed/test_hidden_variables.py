"""PVE 9.3 leaves the variables of a container out for a token that may not change them."""

from dataclasses import replace

import pytest

from qlop.model.guest.guest import GuestKind
from qlop.model.observed.account import TokenRights
from tests import builders as b

CT = b.guest(kind=GuestKind.CONTAINER)
READER = TokenRights(by_path={"/": frozenset({"VM.Audit"})}, version=(9, 3, 1))
WRITER = replace(READER, by_path={"/vms": frozenset({"VM.Config.Options"})})
READ_AT = {CT.vmid: b.NOW}


@pytest.mark.parametrize(
    ("guest", "rights", "read_at", "is_hidden"),
    [
        pytest.param(CT, READER, READ_AT, True, id="reading-token"),
        pytest.param(CT, WRITER, READ_AT, False, id="managing-token"),
        pytest.param(CT, None, READ_AT, False, id="unread-privileges"),
        pytest.param(CT, replace(READER, version=(9, 2, 11)), READ_AT, False, id="older-pve"),
        pytest.param(CT, READER, {}, False, id="predicted-guest"),
        pytest.param(b.guest(), READER, READ_AT, False, id="vm"),
    ],
)
def test_variables_are_unknown_only_where_pve_hides_them(guest, rights, read_at, is_hidden):
    observed = replace(b.observed(guest), own_rights=rights, configs_at=read_at)

    assert observed.hides_variables(guest) is is_hidden
