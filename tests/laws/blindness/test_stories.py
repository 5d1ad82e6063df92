"""A daemon that can't read something does the same as without the fault, or names it.

Each run fails each kind of read in one story, and tries a few more stories. At night every read of
every story fails in every way.
"""

import functools

import pytest

from tests.adapters.pve import compatibility
from tests.laws.blindness import blind_story, law
from tests.sampling import Sample
from tests.scenarios import story

pytestmark = pytest.mark.slow  # Each test plays its story several times.

WITNESSES = (
    "journal-lost-and-a-guest-deleted",
    "missing-guest-restored-by-qlop",
    "backup-server-refuses-to-prune",
    "snapshot-not-supported",
    "firewall-rule-would-lock-qlop-out",
    "files-by-url",
    "drain-target-fails",
    "file-changed-in-the-manifest",
    "drain-with-a-replicated-ha-guest",
    "user-data-installs-the-agent",
    "rebalance-in-a-window",
    "drain-on-pve-8",
    "mapped-device-for-one-guest",
    "drain-budget-cannot-be-met",
    "start-first",
    "own-ha-healing",
    "old-job-deletes-backups",
    "change-fails-checks-with-disk-rollback",
    "disk-moves-to-thick-lvm",
)
"""Short stories that together read all routes. A kind of read fails in the first that has it."""

IN_NO_STORY = frozenset(
    f"GET {route}"
    for route in (
        "/access/users",
        "/access/users/{userid}/token",
        "/cluster/mapping/dir",
        "/cluster/mapping/dir/{id}",
        "/cluster/mapping/usb",
        "/cluster/nextid",
        "/nodes/{node}/capabilities/qemu/machines",
        "/nodes/{node}/ceph/cmd-safety",
        "/nodes/{node}/ceph/osd",
        "/nodes/{node}/ceph/status",
        "/nodes/{node}/certificates/info",
        "/nodes/{node}/firewall/log",
        "/nodes/{node}/lxc",
        "/nodes/{node}/lxc/{vmid}/firewall/options",
        "/nodes/{node}/lxc/{vmid}/firewall/rules",
        "/nodes/{node}/lxc/{vmid}/interfaces",
        "/nodes/{node}/lxc/{vmid}/rrddata",
        "/nodes/{node}/lxc/{vmid}/snapshot",
        "/nodes/{node}/lxc/{vmid}/snapshot/{snapname}/config",
        "/nodes/{node}/qemu",
        "/nodes/{node}/qemu/{vmid}/agent/get-fsinfo",
        "/nodes/{node}/qemu/{vmid}/agent/get-osinfo",
        "/nodes/{node}/qemu/{vmid}/rrddata",
        "/nodes/{node}/qemu/{vmid}/snapshot/{snapname}/config",
        "/nodes/{node}/sdn/zones",
        "/nodes/{node}/sdn/zones/{zone}/content",
        "/nodes/{node}/storage",
        "/nodes/{node}/storage/{storage}/file-restore/download",
        "/nodes/{node}/storage/{storage}/file-restore/list",
        "/nodes/{node}/storage/{storage}/rrddata",
    )
)

OF_PROTECTIONS = frozenset(
    f"GET {route}"
    for route in (
        "/cluster/config/totem",
        "/nodes/{node}/apt/repositories",
        "/nodes/{node}/apt/versions",
        "/nodes/{node}/disks/list",
        "/nodes/{node}/disks/smart",
        "/nodes/{node}/disks/zfs",
        "/nodes/{node}/disks/zfs/{name}",
        "/nodes/{node}/firewall/options",
        "/nodes/{node}/hosts",
        "/nodes/{node}/rrddata",
        "/nodes/{node}/services",
    )
)
"""Only a whole daemon reads these. They fail in ``watch/protections/test_failed_reads.py``."""

OTHERS = 4
"""The number of other stories in a run, and of the faults in each."""


@functools.cache
def _reads(name: str) -> list[law.Read]:
    return blind_story.run(name, None).api.reads


def _check(name: str, faults: list[law.Fault]) -> None:
    run = functools.partial(blind_story.run, name)
    broken = [text for fault in faults for text in law.violations(run, run(None), fault)]
    assert not broken, "\n".join(broken)


@pytest.mark.parametrize("name", WITNESSES)
def test_each_kind_of_read_changes_nothing_or_is_named(name: str, sample: Sample) -> None:
    before = {read.kind for one in WITNESSES[: WITNESSES.index(name)] for read in _reads(one)}
    reads = [read for read in _reads(name) if read.kind not in before]
    reads = reads or _reads(name)[:1]

    _check(name, law.faults(reads, Sample(seed=sample.seed or 0), name=name))


def _cases() -> list[object]:
    return [
        pytest.param(
            name, marks=[pytest.mark.alternative(number % OTHERS), pytest.mark.timeout(0)]
        )
        for number, name in enumerate(story.names())
    ]


@pytest.mark.parametrize("name", _cases())
def test_failed_read_in_any_story_changes_nothing_or_is_named(name: str, sample: Sample) -> None:
    faults = law.faults(_reads(name), sample, name=name)

    _check(name, [*sample.part(faults, one_in=max(len(faults) // OTHERS, 1))])


def test_witnesses_read_all_routes() -> None:
    routes = {route for route in compatibility.listed() if route.startswith("GET ")}
    read = {" ".join(read.kind.split()[:2]) for name in WITNESSES for read in _reads(name)}

    assert routes - read == IN_NO_STORY | OF_PROTECTIONS, (
        "add a story with the new route to WITNESSES"
    )
