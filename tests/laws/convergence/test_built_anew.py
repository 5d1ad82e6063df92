"""Built anew: a manifest from ``qlop import`` builds the same guest, or names the difference.

With any template as its source, the clone is right, or it is held before it is made.
"""

import asyncio
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from random import Random
from typing import Any

import pytest
import yaml

from pvesim import cluster_spec
from pvesim.cluster_spec import ClusterSpec, GuestSpec, VolumeSpec
from pvesim.lab import Lab
from qlop.manifest.convert import option_map
from qlop.manifest.export.write_manifests import export
from qlop.manifest.load import load
from qlop.model.guest import manifest_keys
from qlop.model.guest.guest import GuestKind
from qlop.model.messages.finding import Severity
from qlop.model.verdict import Held, Hold, Verdict
from tests.laws.convergence.test_import_round_trip import ExistingCluster
from tests.laws.support import any_guest
from tests.laws.support.any_guest import Generator, NewGuest
from tests.laws.support.closed_loop import Simulation, run, settled
from tests.laws.support.guest_facts import Facts, facts, value_of
from tests.manifest import trees

CLUSTER = """\
apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec:
  nodes: [pve1, pve2, pve3]
  defaults: {update: {readyAfter: 0s}}
"""
GUESTS = 45
LIMIT_S = 400
OF_A_NODE = re.compile(r"(hostpci|usb|virtiofs|dev)\d+")
"""Devices serve few guests, and these guests all run. Stories test them."""
TEMPLATES_AFTER = 999
"""A template has the VMID of its clone plus this. It is then on the node of that clone."""


def _spec() -> ClusterSpec:
    """Return a cluster that has everything that generated guests use."""
    base = cluster_spec.hospital()
    bridges = ("vmbr0", "vmbr1")
    nas = replace(cluster_spec.NAS, content=(*cluster_spec.NAS.content, "snippets", "rootdir"))
    return replace(
        base,
        nodes=[
            replace(one, cores=10**8, memory_gib=4096, bridges=bridges, vlan_aware=bridges)
            for one in base.nodes
        ],
        storages=(cluster_spec.LOCAL, cluster_spec.LOCAL_LVM, nas),
        volumes=(*base.volumes, *(VolumeSpec(volid=one) for one in any_guest.SNIPPETS)),
        guests=(),
    )


def _generated(seed: int, share: float, first: int = 20_000) -> list[NewGuest]:
    """Return stopped guests. Every second one has its volumes as files."""
    random, found = Random(seed), []
    for number, guest in enumerate(Generator(seed, share).guests(GUESTS, first=first)):
        params = _ordinary(guest, random) if random.random() < 0.7 else dict(guest.params)
        params = {key: value for key, value in params.items() if not OF_A_NODE.fullmatch(key)}
        params |= {"numa": "1"} if "hugepages" in params else {}
        for key, value in params.items() if number % 2 else ():
            if value.startswith(f"{any_guest.STORAGE}:"):
                is_disk = guest.kind == any_guest.VM and "format" not in value
                more = random.choice(["", ",format=qcow2"]) if is_disk else ""
                params[key] = value.replace(any_guest.STORAGE, "nas") + more
        found.append(replace(guest, params=params, starts=False))
    return found


def _ordinary(guest: NewGuest, random: Random) -> dict[str, str]:
    """Return the options of a guest, without those that hardly ever fit a random template."""
    is_vm = guest.kind == any_guest.VM
    rare = {"boot", "hotplug", "vcpus"} if is_vm else {"arch", "ostype", "unprivileged"}
    params = {key: value for key, value in guest.params.items() if key not in rare}
    if is_vm and not any(value.endswith(":cloudinit") for value in params.values()):
        params[random.choice(["ide0", "ide2", "ide2"])] = f"{any_guest.STORAGE}:cloudinit"
    return params


@dataclass(frozen=True, slots=True, kw_only=True)
class Imported:
    """A guest, and its manifest with the comments."""

    kind: GuestKind
    facts: Facts
    document: dict[str, Any]
    comments: list[str]

    def names(self, fact: str) -> bool:
        """Return whether a comment names a fact, by the option of PVE or the key of manifests."""
        option, _, name = fact.partition(".")
        entries = [
            entry for comment in self.comments for entry in comment.partition(": ")[2].split("; ")
        ]
        whole = {entry for entry in entries if ": " not in entry}
        keys = _keys(self.kind, option, name)
        return option in whole or any(
            (head == option and name in tail.split(", "))
            or any(f"{key}.".startswith(f"{head}.") for key in keys)
            for head, _, tail in (entry.partition(": ") for entry in entries)
            if tail and (head != option or "Left out" not in tail)
        )


def _keys(kind: GuestKind, option: str, name: str) -> list[str]:
    """Return the keys with which the import names a fact that manifests refuse."""
    table = {**manifest_keys.SHARED[kind], **option_map.OWN[kind], **manifest_keys.DNS}
    row = table.get(f"{option}.{name}" if name else option)
    if row is not None:
        return [row[0]]
    slot = option.replace("ipconfig", "net")
    if slot.startswith("net"):
        own = {**manifest_keys.NIC[kind], **manifest_keys.ADDRESSES}.get(name, ("mac",))[0]
        return [f"{slot}.{own}", f"networks.{own}"]
    if option.startswith("serial"):
        return ["serialPorts"]
    own = {**manifest_keys.MOUNT_POINT, **manifest_keys.DISK}.get(name, (name,))[0]
    return [f"{slot}.{own}"]


def _imported(seed: int, share: float) -> dict[int, Imported]:
    cluster = ExistingCluster(seed, _generated(seed, share), Lab(_spec()))
    exported = export(cluster.observe().guests.values(), trees.tree(CLUSTER), with_notes=True)
    assert not exported.skipped
    found = {}
    for manifest in exported.manifests:
        head = manifest.text.partition("apiVersion")[0].replace("\n#   ", " ")
        found[int(manifest.guest.vmid)] = Imported(
            kind=manifest.guest.kind,
            facts=facts(cluster.lab.cluster.world, manifest.guest.vmid),
            document=yaml.safe_load(manifest.text),
            comments=head.splitlines()[1:],
        )
    return found


def _built(
    imported: dict[int, Imported], sources: dict[int, Any], templates: list[GuestSpec]
) -> tuple[Simulation, dict[int, Verdict]]:
    """Build the guests from other sources. Manifests that are invalid with it have no verdict."""
    texts = {
        str(vmid): yaml.safe_dump(
            {
                **one.document,
                "spec": {**one.document["spec"], "source": sources[vmid], "power": "running"},
            }
        )
        for vmid, one in imported.items()
    }
    loaded = load(trees.tree(CLUSTER, **texts))
    refused = {
        one.origin.file for one in loaded.findings if one.origin and one.severity is Severity.ERROR
    }
    valid = {name: text for name, text in texts.items() if f"{name}.yaml" not in refused}
    desired = load(trees.tree(CLUSTER, **valid), loaded).desired
    assert desired is not None
    simulation = Simulation(desired, spec=replace(_spec(), guests=templates, pools=("simrs",)))
    try:
        run(asyncio.wait_for(settled(simulation), LIMIT_S))
    except TimeoutError:
        pytest.fail("\n".join(text for text in simulation.problems() if "BACKOFF" in text))
    assert simulation.last is not None
    verdicts = {
        int(desired.guests[subject.name].vmid or 0): subject.verdict
        for subject in simulation.last.status.subjects
    }
    return simulation, verdicts


def _waits_for_root(verdict: Verdict, fact: str) -> bool:
    """Return whether a hold has the command for an option that only root can set."""
    option = fact.partition(".")[0]
    return isinstance(verdict, Held) and f" --{option} " in verdict.remedy


def _filled_in(fact: str, imported: Imported, now: Facts) -> bool:
    """Return whether PVE or qlop has chosen a value that the old guest did not have."""
    if now.get(f"{fact.partition('.')[0]}.file") == "cloudinit":
        return any("has no cloud-init drive" in comment for comment in imported.comments)
    if re.fullmatch(r"mp\d+\.backup", fact) and fact not in imported.facts:
        return now.get(fact) == "1"  # A new mount point is in the backups.
    return fact not in imported.facts and fact in {"name", "hostname", "boot.order"}


@pytest.fixture
def seed(request: pytest.FixtureRequest) -> int:
    return int(request.config.option.hypothesis_seed)


@pytest.mark.slow
def test_guest_is_built_anew_or_the_import_names_the_difference(seed: int) -> None:
    imported = _imported(seed, 0.3)
    sources = {
        vmid: {"empty": True} if one.kind is GuestKind.VM else {"archive": any_guest.ARCHIVE}
        for vmid, one in imported.items()
    }

    simulation, verdicts = _built(imported, sources, [])

    world, wrong = simulation.cluster.world, list[object]()
    for vmid in world.guests:
        verdict, was, now = verdicts[vmid], imported[vmid].facts, facts(world, vmid)
        if isinstance(verdict, Held) and verdict.reason is not Hold.DENIED:
            wrong.append((vmid, verdict))
        wrong += [
            (vmid, fact, was.get(fact), now.get(fact))
            for fact in sorted(was.keys() | now.keys())
            if value_of(was, fact) != value_of(now, fact)
            and not (imported[vmid].names(fact) or _waits_for_root(verdict, fact))
            and not _filled_in(fact, imported[vmid], now)
        ]
    assert not wrong, "\n".join(map(str, wrong))
    assert not [
        one for one in verdicts.values() if isinstance(one, Held) and "PVE refused" in one.message
    ]
    assert len(world.guests) > GUESTS * 0.6, len(world.guests)


def _templates(seed: int, share: float) -> list[GuestSpec]:
    guests = _generated(seed, share, first=20_000 + TEMPLATES_AFTER)
    lab = ExistingCluster(seed, guests, Lab(_spec())).lab
    found = []
    for guest in lab.cluster.world.guests.values():
        path = f"/nodes/{guest.node}/{guest.kind.value}/{guest.vmid}/template"
        lab.must("POST", path)
        lab.later(10)
        found.append(GuestSpec(vmid=guest.vmid, node=guest.node, text=guest.text()))
    return found


def _differences(wanted: Imported, template: Facts, clone: Facts) -> Iterator[str]:
    """Yield the facts of a clone that differ from its manifest."""
    for fact, value in wanted.facts.items():
        option, _, name = fact.partition(".")
        has = value_of(clone, fact)
        if (
            wanted.names(fact)
            or has == value
            or (name == "format" and f"{option}.size" in template)
        ):
            continue
        if wanted.facts.get(f"{option}.file") == "cloudinit":
            continue  # Any cloud-init drive will do.
        if name == "size" and has and int(has) > int(value):
            continue  # The size is a minimum.
        if not (fact == "machine.type" and has.startswith(f"pc-{value}-")):
            yield fact


def _flaws(wanted: Imported, template: Facts, clone: Facts) -> Iterator[str]:
    """Yield the facts with which a clone does not work as its manifest says."""
    yield from _differences(wanted, template, clone)
    machine = template.get("machine.type", "")
    is_kept = wanted.facts.get("machine.type", "q35") == "q35" and machine.startswith("pc-q35-")
    if is_kept and clone.get("machine.type") != machine:
        yield "machine.type"
    for fact in ("efidisk0.efitype", "efidisk0.pre-enrolled-keys", "tpmstate0.version"):
        if f"{fact.partition('.')[0]}.size" in template and value_of(clone, fact) != value_of(
            template, fact
        ):
            yield fact  # Only a new volume has another content.
    for fact, value in clone.items():
        gateway = fact.replace(".ip", ".gw")
        is_automatic = ".ip" in fact and value in {"dhcp", "auto"}
        if (
            is_automatic
            and gateway in clone
            and gateway not in wanted.facts
            and fact in wanted.facts
        ):
            yield gateway
    needs_drive = any(
        fact.startswith(("ipconfig", "ciuser", "sshkeys")) and not wanted.names(fact)
        for fact in wanted.facts
    )
    if (needs_drive or "cloudinit" in wanted.facts.values()) and "cloudinit" not in clone.values():
        yield "cloud-init drive"


@pytest.mark.slow
def test_clone_of_any_template_is_right_or_held_before_it_is_made(seed: int) -> None:
    imported, random = _imported(seed, 0.3), Random(seed)
    sources = {}
    for vmid, one in imported.items():
        storages = (value for fact, value in one.facts.items() if fact.endswith(".storage"))
        storage = next(storages, "nas")
        hows: list[dict[str, object]] = [
            {},
            {"full": False},
            {"storage": storage},
            {"storage": storage},
        ]
        how = random.choice(hows)
        sources[vmid] = {"clone": {"template": vmid + TEMPLATES_AFTER, **how}}

    simulation, verdicts = _built(imported, sources, _templates(seed + 100, 0.5))

    world, wrong = simulation.cluster.world, list[object]()
    clones = world.guests.keys() & imported.keys()
    for vmid in sorted(clones):
        verdict, clone = verdicts[vmid], facts(world, vmid)
        if isinstance(verdict, Held) and verdict.reason is not Hold.DENIED:
            wrong.append((vmid, verdict))
        template = facts(world, vmid + TEMPLATES_AFTER)
        wrong += [
            (vmid, fact, imported[vmid].facts.get(fact), template.get(fact), clone.get(fact))
            for fact in _flaws(imported[vmid], template, clone)
            if not _waits_for_root(verdict, fact)
        ]
    assert not wrong, "\n".join(map(str, wrong))
    assert all(isinstance(verdicts[vmid], Held) for vmid in verdicts.keys() - clones)
    assert GUESTS * 0.2 < len(clones) < GUESTS
