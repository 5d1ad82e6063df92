"""An owner mark is read back from the notes, whatever people and PVE change around it."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import canonical
from qlop.model.guest.owner_mark import (
    OPEN_HARDWARE_ID,
    OwnerMark,
    derived_mac,
    derived_uuid,
    mark_text,
    parse_mark,
    signed_description,
    strip_mark,
)
from qlop.model.ids import ClusterName, ServiceName, VmId
from tests import builders as b

LINE = f"qlop/v1 cluster=testland service=web index=1 vmid=10000 witness={b.mark().hardware_id}"
NAMES = st.from_regex(r"[a-z][a-z0-9-]{0,20}", fullmatch=True)
MARKS = st.builds(
    OwnerMark,
    cluster=NAMES.map(ClusterName),
    service=NAMES.map(ServiceName),
    index=st.integers(1, 1000),
    vmid=st.integers(100, 999_999_999).map(VmId),
    hardware_id=st.sampled_from(
        [OPEN_HARDWARE_ID, "mac:02:00:00:00:00:01", "volume:zfs:subvol-1-disk-0", "uuid:1-2-5"]
    ),
)


def test_owner_mark_is_one_line() -> None:
    assert mark_text(b.mark()) == LINE


@pytest.mark.parametrize(
    ("notes", "mark"),
    [
        pytest.param(LINE, b.mark(), id="alone"),
        pytest.param(f"# Web\n\nhello\n\n{LINE}", b.mark(), id="at-the-end"),
        pytest.param(f"{LINE}\nhello", b.mark(), id="at-the-top"),
        pytest.param(f"{mark_text(b.mark(vmid=7))}\n{LINE}", b.mark(), id="last-of-two"),
        pytest.param("", None, id="empty-notes"),
        pytest.param(f"see {LINE}", b.mark(), id="with-text-before-it"),
        pytest.param(f"{LINE} x", b.mark(), id="with-text-after-it"),
        pytest.param(f"{LINE}added", b.mark(), id="with-text-after-it-and-no-space"),
        pytest.param(
            f"{LINE}\nlike {mark_text(b.mark(vmid=7))}", b.mark(), id="quoted-one-is-ignored"
        ),
        pytest.param(LINE.replace("v1", "v2"), None, id="other-version"),
        pytest.param(LINE.replace("vmid=10000", "vmid=x"), None, id="vmid-not-a-number"),
    ],
)
def test_owner_mark_is_found_only_if_it_is_complete(notes: str, mark: OwnerMark | None) -> None:
    assert parse_mark(notes) == mark


@given(MARKS, st.text())
def test_owner_mark_is_read_back_from_pve(mark: OwnerMark, text: str) -> None:
    stored = canonical(GuestKind.VM, "description", signed_description(text, mark) + "\n")

    assert isinstance(stored, str)
    assert parse_mark(stored) == mark


@given(MARKS, MARKS, st.text())
def test_second_mark_replaces_the_first(
    mark: OwnerMark, predecessor: OwnerMark, text: str
) -> None:
    signed = signed_description(text, mark)

    assert signed_description(signed, mark) == signed
    assert signed_description(strip_mark(signed_description(text, predecessor)), mark) == signed


@given(MARKS)
def test_uuid_and_mac_depend_only_on_the_replica_and_are_valid(mark: OwnerMark) -> None:
    place = (mark.cluster, mark.service, mark.index, mark.vmid)

    uuid, mac = derived_uuid(*place), derived_mac(*place, "net0")

    assert re.fullmatch(
        r"[0-9a-f]{8}-[0-9a-f]{4}-5[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}", uuid
    )
    assert re.fullmatch(r"02(:[0-9A-F]{2}){5}", mac)
    assert (derived_uuid(*place), derived_mac(*place, "net0")) == (uuid, mac)


def test_every_replica_has_its_own_uuid_and_macs() -> None:
    places = [
        (ClusterName(cluster), ServiceName(service), index, VmId(vmid))
        for cluster in ("a", "b")
        for service in ("x", "y")
        for index in (1, 2)
        for vmid in (100, 101)
    ]

    assert len({derived_uuid(*place) for place in places}) == len(places)
    macs = {derived_mac(*place, slot) for place in places for slot in ("net0", "net1")}
    assert len(macs) == 2 * len(places)


def test_uuid_and_mac_are_the_same_in_every_version() -> None:
    """Otherwise qlop would not recognise guests that an older version created."""
    place = (ClusterName("testland"), ServiceName("web"), 1, VmId(10000))

    assert derived_uuid(*place) == "5a49b579-c0c0-516a-93c1-9539b0b3f8ae"
    assert derived_mac(*place, "net0") == "02:DD:AE:29:2A:B6"
