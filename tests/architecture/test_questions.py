"""Each question of the planner changes what the observer reads, and each answer is observed."""

import asyncio
from collections import Counter
from dataclasses import MISSING, fields, replace

import pytest

from pvesim import cluster_spec
from pvesim.cluster import Cluster
from qlop.cycle.observer.observer import Observer
from qlop.model.archives.archives import PruneRequest
from qlop.model.features.balancer import BalancerQuestion
from qlop.model.features.firewall import FirewallQuestion
from qlop.model.guest.guest import FileLocation, GuestKind, GuestPlace, Power
from qlop.model.guest.guest_run import RunPlace
from qlop.model.observed.migration import MigrationQuestion
from qlop.model.observed.move_facts import MoveQuestion
from qlop.model.observed.state import Observed
from qlop.model.observed.usage import Usage
from qlop.model.observed.vmid_uses import VolumePlace
from qlop.model.plan.questions import NONE, Questions
from qlop.model.reading import Known
from qlop.model.subject import OBJECT_KINDS
from qlop.ports import ErrorKind, PortError
from qlop.prediction.preview import UnreadError, check_read
from tests.architecture.forgotten import assert_only
from tests.cycle.observer.fake_cluster import EPOCH, NO_EXTRAS, VirtualClock
from tests.simulated.api import InProcessApi

VMID, VM = 9000, GuestKind.VM
RUNNING = range(10000, 10003)
PLACE = {"vmid": VMID, "node": "pve1"}
RUN = RunPlace(name="web", kind=VM, **PLACE)
MEMBERS = {
    "missing": VMID,
    "deleted": VMID,
    "last_runs": GuestPlace(kind=VM, **PLACE),
    "firewalls_of": GuestPlace(kind=VM, **PLACE),
    "answering": RunPlace(name="web", kind=VM, **PLACE),
    "vmids": 20000,
    "volumes_of": VMID,
    "target_volumes": VolumePlace(storage="local-lvm", **PLACE),
    "files": "local:iso/debian.iso",
    "backup_contents": "nas:backup/vzdump-qemu-9000-2026_11_23-01_00_00.vma.zst",
    "configurations": VMID,
    "addresses": RUNNING[0],
    "firewalls": FirewallQuestion(service="web"),
    "boots": RUN,
    "guest_files": FileLocation(path="/etc/motd", **PLACE),
    "guest_runs": replace(RUN, vmid=RUNNING[0]),
    "guest_systems": replace(RUN, vmid=RUNNING[0]),
    "mounts": replace(RUN, vmid=RUNNING[0]),
    "migrations": MigrationQuestion(kind=VM, power=Power.STOPPED, digest="", is_ha=False, **PLACE),
    "disk_moves": MoveQuestion(is_running=False, **PLACE),
    "load_balancers": BalancerQuestion(**PLACE),
    "previews": PruneRequest(storage="nas", vmid=VMID, kind=VM, keep="keep-last=1"),
    "mappings": "pci",
    "thin_pools": "pve1",
}
EXAMPLES = {
    **{one.name: True for one in fields(Questions) if one.default is False},
    **{name: frozenset({member}) for name, member in MEMBERS.items()},
    "past_of": "qlop@pve",
    "objects": OBJECT_KINDS,
    "images": "local",
}
ONLY_WITH = {
    "vmids": "vmid_uses",
    "archived": "vmid_uses",
    "awaits_images": "images",
    "previews": "archives",
    "fresh_offers": "node_limits",
    "cpus": "site",
    "guest_systems": "guest_runs",
    "mounts": "guest_runs",
    "fresh_pools": "thin_pools",
}
"""Questions that only change how another question is answered."""
OF_PREVIEWS = {"snapshots_of"}
"""The cycle adds these to its own reads, so the observer alone makes no call for them.
``tests/e2e/test_any_runner.py`` plans a commit that needs them."""


def asking(*names):
    return Questions(**{name: EXAMPLES[name] for name in names})


class Api:
    """A simulated cluster that counts its calls. Routes that end with ``broken`` fail."""

    def __init__(self, broken=()):
        cluster = Cluster(cluster_spec.fleet(nodes=3, guests=len(RUNNING)), now=EPOCH.timestamp())
        self._api, self._broken = InProcessApi(cluster, VirtualClock()), broken
        self.calls = Counter()

    async def call(self, call):
        self.calls[repr(call)] += 1
        if call.route.endswith(self._broken):
            raise PortError(ErrorKind.TRANSIENT, "no answer")
        return await self._api.call(call)


async def observe(api, questions):
    """Return the second of two observations, a minute apart."""
    observer = Observer(api, VirtualClock())
    wanted = replace(NO_EXTRAS, questions=questions, silence_of=frozenset(RUNNING))
    await observer.observe(wanted)
    await asyncio.sleep(61)
    found = await observer.observe(wanted)
    if questions.thin_pools:
        await observer.observe(wanted)  # Only `fresh_pools` reads them again so soon.
    await observer.close()
    return found


def test_every_question_has_an_example():
    names = [field.name for field in fields(Questions)]

    assert_only(names, {*EXAMPLES, *OF_PREVIEWS}, "add it to EXAMPLES")


@pytest.mark.parametrize("name", EXAMPLES)
async def test_every_question_causes_a_call(name):
    others = ONLY_WITH.get(name, "").split()
    unasked, asked = Api(), Api()

    await asyncio.gather(observe(unasked, asking(*others)), observe(asked, asking(name, *others)))

    assert asked.calls - unasked.calls, (
        f"{name}: read its answer in cycle/observer/plan_questions/answer.py"
    )


FILLED_IN_OTHER_TESTS = {
    "health": "the cycle adds it",
    "reported_health": "the cycle adds it",
    "listed_checks": "the cycle adds it",
    "unchecked_databases": "the cycle adds it",
    "hidden_backups": "only the status reads it",
    "deleted_damage": "the status adds it",
    "answering": "it needs a running agent",
    "tasks": "it needs a task",
    "logged_at": "it needs a line in the cluster log",
    "edits": "it needs a line in the cluster log",
    "job_defaults": "it needs a backup job",
    "node_zones": "only a site without a time zone reads it",
    "is_sparse": "it needs ZFS",
    "zfs_pools": "it needs ZFS",
    "skipped": "it needs an invalid answer",
    "ceph": "it needs a guest of PVE HA on Ceph",
    "ceph_health": "it needs Ceph",
}


async def test_every_field_of_an_observation_is_filled():
    apis = Api(), Api(broken=("/tasks", "/content", "/rules"))
    seen = [await observe(api, asking(*EXAMPLES)) for api in apis]
    defaults = {
        one.name: one.default if one.default_factory is MISSING else one.default_factory()
        for one in fields(Observed)
    }

    assert_only(
        {name for name in defaults if all(getattr(one, name) == defaults[name] for one in seen)},
        FILLED_IN_OTHER_TESTS,
        "fill it in `added_to` of cycle/observer/plan_questions/answer.py",
    )


NOT_AWAITED_BY_PREVIEWS = """
    missing deleted vmid_uses vmids past_of archived site files configurations mounts
    migrations node_limits ha_rules balancer token_rights mappings awaits_images
    fresh_offers cpus volumes_of target_volumes reused_vmids votes last_runs firewalls_of
    thin_pools fresh_pools answering storage_options
"""


def is_awaited(name):
    unread = Observed(
        taken_at=EPOCH, quorate=Known(True), complete=True, nodes={}, guests={}, storages={}
    )
    unread = replace(unread, usage=Usage(unasked=EXAMPLES["addresses"]))
    try:
        check_read(asking(name), NONE, unread)
    except UnreadError as error:
        return asking(name).is_answered_by(error.questions)
    return False


def test_every_question_says_whether_the_plan_of_a_pull_request_waits_for_it():
    assert_only(
        {name for name in EXAMPLES if not is_awaited(name)},
        NOT_AWAITED_BY_PREVIEWS.split(),
        "add it to prediction/preview.py, or to NOT_AWAITED_BY_PREVIEWS in this test",
    )
