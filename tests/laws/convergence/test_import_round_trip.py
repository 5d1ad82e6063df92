"""Quiet: imported guests are adopted without a change, with every option that PVE accepts.

After that, only differences to their manifests are changed.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta

import pytest

from pvesim.core.access import CSRF_MARK
from pvesim.lab import Lab
from pvesim.schema import formats
from qlop.adapters.pve.calls import action_calls
from qlop.adapters.pve.reads.limits import WantedReads
from qlop.cycle.observer.observer import Observer
from qlop.cycle.planner import adopt_guest, planner
from qlop.cycle.safety.audit import audit
from qlop.manifest.export.write_manifests import Exported, export
from qlop.manifest.load import load
from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.desired.state import Desired, DesiredDisk, DesiredGuest, DesiredNic
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import property_default
from qlop.model.history.folds.fold import fold
from qlop.model.ids import ClusterName, OrderId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.orders.active_orders import Orders
from qlop.model.orders.active_orders import fold as fold_orders
from qlop.model.orders.orders import Adopt
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.verdict import Converged
from tests import virtual_time
from tests.contract import schema_table
from tests.contract.recordings import SCHEMAS
from tests.laws.support import any_guest
from tests.laws.support.any_guest import (
    CONTAINER,
    NOT_GENERATED,
    NOT_OPTIONS,
    VM,
    Generator,
    options_of,
)
from tests.simulated.api import InProcessApi
from tests.virtual_time import VirtualClock

GUESTS = 200
ROOT = f"PVEAuthCookie=ours{CSRF_MARK}csrf"
CLUSTER = b"""
apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec: {nodes: [pve1, pve2, pve3]}
"""
NODES = ("pve1", "pve2", "pve3")
Raw = dict[str, object]


@dataclass(slots=True)
class ExistingCluster:
    """A simulated cluster with guests that existed before qlop."""

    seed: int
    guests: Sequence[any_guest.NewGuest]
    lab: Lab = field(default_factory=Lab)

    def __post_init__(self) -> None:
        access = self.lab.cluster.world.access
        access.tickets["ours"], access.csrf["ours"] = "root@pam", "csrf"
        assert self.lab.call("POST", "/pools", as_=ROOT, poolid="simrs").status == 200
        for guest in self.guests:
            self._create(guest)
        self.lab.later(60)

    def _create(self, guest: any_guest.NewGuest) -> None:
        path = f"/nodes/{NODES[guest.vmid % 3]}/{guest.kind}"
        made = self.lab.call("POST", path, as_=ROOT, vmid=guest.vmid, **guest.params)
        assert made.status == 200, (self.seed, guest, made.reason, made.errors)
        assert self.lab.exit_of(str(made.value())) == "OK", (self.seed, guest)
        if guest.starts:
            self.lab.call("POST", f"{path}/{guest.vmid}/status/start", as_=ROOT)

    def observe(self) -> Observed:
        """Return the first observation of the cluster."""
        return virtual_time.run(self._look())

    async def _look(self) -> Observed:
        clock = VirtualClock(datetime.fromtimestamp(self.lab.now, UTC))
        observer = Observer(InProcessApi(self.lab.cluster, clock), clock)
        wanted = WantedReads(cluster=ClusterName("hospital"), snapshots_of=frozenset())
        for _ in range(10):
            seen = await observer.observe(wanted)
            if all(isinstance(guest.config, Known) for guest in seen.guests.values()):
                self.lab.now = clock.now().timestamp()
                return seen
        raise AssertionError("some guests could not be read")

    def carry_out(self, plan: Plan) -> None:
        """Send all actions that wait for no other, and let their tasks end."""
        virtual_time.run(self._send(plan))
        self.lab.later(20)

    async def _send(self, plan: Plan) -> None:
        clock = VirtualClock(datetime.fromtimestamp(self.lab.now, UTC))
        api = InProcessApi(self.lab.cluster, clock)
        for planned in plan.actions:
            if not planned.after:
                await api.call(action_calls.call_for(planned.action))
        self.lab.now = clock.now().timestamp()

    def config_of(self, vmid: int) -> Raw:
        """Return a guest's configuration as PVE shows it."""
        guest = self.lab.cluster.world.guests[vmid]
        path = f"/nodes/{guest.node}/{guest.kind.value}/{vmid}/config"
        return dict(self.lab.get(path))


def _tree(**more: str) -> SourceTree:
    texts = {"cluster.yaml": CLUSTER, **{name: text.encode() for name, text in more.items()}}
    files = [
        SourceFile(path=name, content=text, size_bytes=len(text)) for name, text in texts.items()
    ]
    return SourceTree(root="", files=tuple(files))


def _existing_guests(seen: Observed) -> list[ObservedGuest]:
    return [guest for guest in seen.guests.values() if not guest.template]


def _loaded(exported: Exported) -> Desired:
    texts = {f"{one.service}.yaml": one.text for one in exported.manifests}
    loaded = load(_tree(**texts))
    assert loaded.desired is not None, loaded.findings
    return loaded.desired


def _source(desired: Desired, seen: Observed, orders: Orders | None = None) -> PlanInput:
    return PlanInput(
        desired=desired,
        observed=seen,
        history=fold(()),
        now=seen.taken_at,
        orders=orders or Orders(),
    )


def _orders(desired: Desired, now: datetime) -> Orders:
    return fold_orders(
        Adopt(
            id=OrderId(f"o{want.vmid}"),
            at=now,
            by="ana",
            reason="",
            until=now + timedelta(hours=1),
            vmid=want.vmid,
            service=want.service,
            index=want.index,
        )
        for want in desired.guests.values()
        if want.vmid is not None
    )


def _plan(source: PlanInput) -> Plan:
    plan = planner.plan(source)
    assert audit(source, plan) == ()
    return plan


@pytest.mark.slow  # creates two hundred guests and observes them several times
@pytest.mark.timeout(120)
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_imported_guests_are_adopted_without_changes(seed: int) -> None:
    cluster = ExistingCluster(seed, [*Generator(seed).guests(GUESTS)])
    seen = cluster.observe()
    before = {guest.vmid: cluster.config_of(guest.vmid) for guest in _existing_guests(seen)}
    exported = export(_existing_guests(seen), _tree(), with_notes=True)
    assert not exported.skipped, (seed, exported.skipped)
    desired = _loaded(exported)
    proofs = adopt_guest.adoption_previews(_source(desired, seen))

    assert len(proofs) == GUESTS
    assert {name: one.held for name, one in proofs.items() if not one.fits} == {}, seed

    orders = _orders(desired, seen.taken_at)
    cluster.carry_out(_plan(_source(desired, seen, orders)))
    adopted = cluster.observe()
    plan = _plan(_source(desired, adopted))

    assert plan.actions == (), seed
    verdicts = {name: one.verdict for name, one in plan.verdicts.items()}
    assert all(isinstance(one, Converged) for one in verdicts.values()), (seed, verdicts)
    for vmid, config in before.items():
        assert _changed(config, cluster.config_of(vmid)) <= {"description", "tags", "digest"}, (
            seed,
            vmid,
        )

    _change_and_compare(cluster, seed, desired, adopted)


def _change_and_compare(
    cluster: ExistingCluster, seed: int, desired: Desired, seen: Observed
) -> None:
    """Change some options of every guest, and check that PVE shows no other changes."""
    before = {guest.vmid: cluster.config_of(guest.vmid) for guest in _existing_guests(seen)}
    guests = {name: _edited(want, seen) for name, want in desired.guests.items()}
    desired = replace(desired, guests=guests)
    plan = _plan(_source(desired, seen))
    for _ in range(4):
        cluster.carry_out(plan)
        plan = _plan(_source(desired, cluster.observe()))

    assert plan.actions == (), (seed, plan.actions)
    for want in guests.values():
        assert want.vmid is not None
        was, now = before[want.vmid], cluster.config_of(want.vmid)
        slots = {disk.slot for disk in want.disks} | {nic.slot for nic in want.nics}
        assert _changed(was, now) <= {"digest", "onboot", "tags"} | slots, (seed, want.vmid)
        for slot in slots:
            assert _others(slot, was) == _others(slot, now), (seed, want.vmid)


def _edited(want: DesiredGuest, seen: Observed) -> DesiredGuest:
    """Return the guest with changes to ``onboot``, tags, and one property per disk and NIC."""
    assert want.vmid is not None
    reading = seen.guests[want.vmid].config
    assert isinstance(reading, Known)
    onboot = "0" if reading.value.options.get("onboot") == "1" else "1"
    tags = f"{want.options.get('tags', 'qlop')};zz"
    return replace(
        want,
        options={**want.options, "onboot": onboot, "tags": tags},
        disks=tuple(_disk(want.kind, disk, reading.value.disks) for disk in want.disks),
        nics=tuple(_nic(nic) for nic in want.nics),
    )


def _disk(kind: GuestKind, disk: DesiredDisk, have: Mapping[str, object]) -> DesiredDisk:
    if kind is GuestKind.CONTAINER or disk.slot not in have or disk.volume is not None:
        return disk
    if disk.slot in {"efidisk0", "tpmstate0"}:
        return disk
    predecessor = disk.properties.get("backup", property_default(kind, disk.slot, "backup"))
    flipped = "0" if predecessor == "1" else "1"
    return replace(disk, properties={**disk.properties, "backup": flipped})


def _nic(nic: DesiredNic) -> DesiredNic:
    flipped = "0" if nic.properties.get("firewall") == "1" else "1"
    return replace(nic, properties={**nic.properties, "firewall": flipped})


def _changed(was: Raw, now: Raw) -> set[str]:
    return {key for key in was.keys() | now.keys() if was.get(key) != now.get(key)}


_WORDS = {"on": "1", "yes": "1", "off": "0", "no": "0"}


def _others(slot: str, config: Raw) -> dict[str, float | str]:
    """Return the properties of a disk or NIC that must not change."""
    changed = "firewall" if slot.startswith("net") else "backup"
    parts = [part.partition("=") for part in str(config[slot]).split(",")]
    return {key: _normalized(value) for key, _, value in parts if key != changed}


def _normalized(text: str) -> float | str:
    """Return a value in one spelling. PVE treats ``1.50`` as ``1.5`` and ``on`` as ``1``."""
    word = _WORDS.get(text, text)
    try:
        return float(word)
    except ValueError:
        return word


@pytest.mark.parametrize("kind", [VM, CONTAINER])
def test_every_option_is_generated(kind: str) -> None:
    drawn = [
        guest.params
        for seed in (1, 2, 3)
        for guest in Generator(seed).guests(GUESTS)
        if guest.kind == kind
    ]
    keys = {key for params in drawn for key in params}

    missing = [
        name
        for name, _, count in options_of(kind)
        if not keys & ({f"{name}{number}" for number in range(count)} if count else {name})
    ]
    assert missing == []


@pytest.mark.parametrize("kind", [VM, CONTAINER])
def test_every_key_of_a_property_string_is_generated(kind: str) -> None:
    """Keys that are not generated are listed with the reason."""
    drawn = [guest.params for seed in (1, 2, 3) for guest in Generator(seed).guests(GUESTS)]

    missing = []
    for name, spec, count in options_of(kind):
        keys = formats.property_keys(spec.format) if spec.format else None
        numbered = [f"{name}{number}" for number in range(count)] if count else [name]
        values = [params[key] for params in drawn for key in numbered if key in params]
        seen = {part.partition("=")[0] for text in values for part in text.split(",")}
        missing += [
            f"{name}.{key}"
            for key, found in (keys or {}).items()
            if not found.alias and not found.default_key and key not in seen
            if (name.rstrip("0123456789"), key) not in NOT_GENERATED
            and ("", key) not in NOT_GENERATED
        ]
    assert missing == []


@pytest.mark.recordings
@pytest.mark.parametrize("kind", [VM, CONTAINER])
def test_generated_options_are_those_of_the_api(kind: str) -> None:
    file = SCHEMAS / "pve-9.1.5.json"
    if not file.exists():
        pytest.skip(f"{file} is missing")
    table = schema_table.table(json.loads(file.read_text()))
    params = table["routes"][f"POST /nodes/{{node}}/{kind}"]["params"]

    theirs = {name.removesuffix("[n]") for name in params} - NOT_OPTIONS.keys()
    assert theirs == {name for name, _, _ in options_of(kind)}
