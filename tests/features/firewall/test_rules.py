"""Manifests, probe results and log lines are judged correctly."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from qlop.features.firewall.plan.security_group import content_of
from qlop.features.firewall.run.proof import judge
from qlop.features.firewall.run.read_firewall import parse_log_line
from qlop.manifest.load import Loaded, load
from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.features.firewall import (
    Access,
    AccessMode,
    Allowed,
    Place,
    ProbePath,
    group_name,
    version_in,
)
from qlop.model.guest.health import Answer, Reply
from qlop.model.ids import ServiceName
from tests.features.firewall.clinic import UNPROBED, manifests

NOW = datetime(2026, 12, 25, 3, tzinfo=UTC)
EARLIER = NOW - timedelta(hours=1)
LINE = (
    "0 6 GROUP-qlop-web-IN 25/Dec/2026:10:00:00 +0700 IN=fwbr100i0 OUT=fwbr100i0 PHYSIN=fwln100i0"
    " PHYSOUT=tap100i0 MAC=bc:24:11:00:00:01:bc:24:11:00:00:02:08:00 SRC=10.0.5.7 DST=10.0.20.11"
    " LEN=60 TOS=0x00 PREC=0x00 TTL=63 ID=1 DF PROTO=TCP SPT=51000 DPT=104 SEQ=1 ACK=0 WINDOW=64240 SYN "
)


def loaded(text: str) -> Loaded:
    return load(
        SourceTree(
            root="",
            files=(SourceFile(path="all.yaml", content=text.encode(), size_bytes=len(text)),),
        )
    )


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("[wards, desk]", "[wrads]", "wrads is not a network or a service"),
        ("[wards, desk]", "[{source: wards, ports: [90-80]}]", "is not a valid port"),
        ("10.0.30.0/24", "10.0.30.7/24", "is ambiguous"),
        ("10.0.30.0/24", "0.0.0.0/0", "contains all addresses"),
        ("10.0.40.5/24", "dhcp", "service desk has no fixed address"),
        ("name: qlop", "name: admin", "would lock qlop out"),
        ("name: office", "name: desk", "desk is the name of both a network and a service"),
        ("guest: desk", "guest: dsk", "dsk is not a VM in the manifests"),
    ],
)
def test_mistake_is_refused_with_its_line(old: str, new: str, message: str) -> None:
    result = loaded(manifests("[wards, desk]").replace(old, new))

    assert result.desired is None
    assert any(message in found.message and found.origin for found in result.findings)


def test_long_names_fit_into_pve_and_stay_different() -> None:
    groups = {group_name(ServiceName("x" * 62 + end)) for end in "ab"}
    allowed = tuple(
        Allowed(source="y" * 62 + end, addresses=(f"10.0.0.{end}/32",)) for end in "12"
    )
    sets = content_of(min(groups), Access(mode=AccessMode.REPORT, allowed=allowed), 12345).sets

    assert [len(group) for group in groups] == [18, 18]
    assert [(version_in(name), len(f"dc/{name}") <= 64) for name in sets] == [(12345, True)] * 2


@pytest.mark.parametrize(
    ("inside", "outside", "blocked_at"),
    [
        pytest.param(Reply.GOOD, Reply.SILENT, NOW, id="proved"),
        pytest.param(Reply.SILENT, Reply.SILENT, EARLIER, id="dead-service-proves-nothing"),
        pytest.param(Reply.GOOD, Reply.NOT_SENT, EARLIER, id="dead-probe-proves-nothing"),
        pytest.param(Reply.GOOD, Reply.GOOD, None, id="connection-ends-the-proof"),
    ],
)
def test_proof_keeps_the_date_when_the_internet_was_last_blocked(
    inside: Reply, outside: Reply, blocked_at: datetime | None
) -> None:
    own = ProbePath(place=Place(name="qlop"), address="10.0.0.1", port=80, is_declared=True)
    public = replace(own, place=Place(name="internet"), address="203.0.113.5", is_declared=False)
    status = replace(UNPROBED, paths=(own, public), blocked_at=EARLIER)
    proof = judge(status, {own: Answer(reply=inside), public: Answer(reply=outside)}, NOW)

    assert (proof.blocked_at, bool(proof.wrong)) == (blocked_at, outside is Reply.GOOD)


def test_log_line_names_its_client_unless_it_is_a_multicast_or_damaged() -> None:
    found = parse_log_line(LINE)

    assert found is not None
    assert (found.at, found.group, found.source, found.port) == (NOW, "qlop-web", "10.0.5.7", 104)
    assert parse_log_line(LINE.replace("10.0.20.11", "224.0.0.251")) is None
    assert parse_log_line(LINE.replace("10.0.5.7", "\x1b[2J")) is None
