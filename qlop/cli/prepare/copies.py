"""Prepare the test network and the restore tests of a service, up to a passed test."""

import asyncio
import itertools
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

from qlop.cli import options
from qlop.cli.doctor import images
from qlop.cli.new.draft import KEEP, NIGHTLY, Spec
from qlop.cli.new.storages import Storages
from qlop.cli.new.wishes import DEFAULT_IMAGE, NONE, Wishes
from qlop.cli.own_reads import read_cluster
from qlop.cli.prepare.site import Site, Step
from qlop.cli.prepare.wishes import RestoreWishes
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import chosen_backup
from qlop.manifest.export.text import short_text
from qlop.manifest.export.write_manifests import entries_of
from qlop.manifest.yaml.paths import value_at
from qlop.model.addresses.cards import cards_of, first_fixed
from qlop.model.cluster.privileges import Feature
from qlop.model.desired.state import Desired, DesiredGuest
from qlop.model.features.restore_tests import TestNetwork
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import NetworkCheck, check_text, needs_login
from qlop.model.ids import GuestName, NodeName, StorageId, VmId
from qlop.model.observed.state import Observed
from qlop.model.plan import copy_checks
from qlop.model.reading import Known, Unknown
from qlop.recovery import restore_orders
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.existence.own_backups import OwnBackups

RUNNER: Final = "restore-runner"
_RUNNER_ADDRESS: Final = "198.18.0.1/30"
"""Without a fixed address, each boot would wait for DHCP. This range is reserved for tests."""
_FIRST_BRIDGE: Final = 9
_FIRST_VMID, _VMID_STEP, _COPIES = 9900, 10_000, 50


def prepare(
    site: Site, wishes: RestoreWishes, back_up: Callable[[str], int], test: Callable[[str], int]
) -> int:
    """Take all steps that are missing. ``back_up`` and ``test`` return exit codes."""
    service, first = site.guests[0].service, site.running(site.guests[0].name)
    observed = asyncio.run(read_cluster.read_site(site.settings, None))
    entries = entries_of(site.manifests.loaded)
    storages = Storages(next(one for one in entries if one.kind == "Cluster"), entries, observed)
    disks = [*first.config.value.disks.values()] if isinstance(first.config, Known) else []
    unsaved = [want.name for want in site.guests if not _has_backup(site, want)]
    policy = site.desired.services[service].backup
    backups = policy.storage if policy is not None else ""
    if policy is None and (unsaved or wishes.backup):
        backups = _add_backups(site, wishes, storages, {str(one.storage) for one in disks})

    network = site.desired.cluster.test_network
    runner = _runner_of(site.desired, network)
    node = _node_of_copies(site, NodeName(wishes.node), observed)
    if network is None:
        content = "images" if first.kind is GuestKind.VM else "rootdir"
        size = sum(one.size_bytes or 0 for one in disks)
        storage = site.wishes.storage or storages.for_disk(content, size, backups, node)
        network = _add_network(site, observed, node, StorageId(storage))
    if runner is None and network.runner not in observed.guests:
        storage = storages.for_disk("images", 0, backups, node)
        wanted = Wishes(cores=1, memory="512MiB", disk="8GiB", storage=storage, ssh_key=NONE)
        spec = site.draft(RUNNER, wanted, first)
        site.manifests.add(RUNNER, *_runner_documents(spec, network, node))
    name = next((one.name for one in site.desired.restore_tests if service in one.services), "")
    if not name:
        weekly: Spec = {"services": [service], "schedule": "sun 04:00"}
        site.manifests.add(f"{service}-restore-test", short_text("RestoreTest", service, weekly))

    desired = site.manifests.checked()
    runner = _runner_of(desired, network)
    features = {Feature.TEST_NETWORK, Feature.GUESTS, Feature.AGENT}
    if network.runner not in observed.guests:
        features |= images.FEATURES
    bridge, steps = network.bridge, list[Step]()

    def for_root() -> list[str]:
        return [*_bridge_lacks(site, node, bridge), *site.token_lacks(features, desired)]

    if for_root():
        text = f"Wait until root on a node has added the bridge {bridge} or missing privileges."
        steps.append(
            Step(f"{text} The commands are then shown.", partial(site.await_person, for_root))
        )
    cluster = desired.cluster.name
    documents = [("Cluster", cluster), ("the testNetwork of", cluster), ("the backup of", service)]
    documents += [("RestoreTest", name or service), ("Service", service)]
    if runner is not None:
        documents.append(("Service", runner.service))
    steps += site.manifest_steps(f"Test the restore of {service} each week", *documents)
    awaited = runner.name if runner is not None else site.guests[0].name
    steps.append(Step(f"Wait until {awaited} runs.", partial(site.await_guest, awaited)))
    steps += [Step(f"Back up {one}.", partial(_must_succeed, back_up, one)) for one in unsaved]
    for want in site.guests:
        text = " ".join((f"Restore a copy of {want.name}, and check it.", *_limits(site, want)))
        steps.append(Step(text, partial(_must_succeed, test, want.name)))
    site.carry_out(steps)
    return options.CONVERGED


def _limits(site: Site, want: DesiredGuest) -> Iterator[str]:
    """Yield what the test of a guest will not be able to show."""
    checks = site.desired.services[want.service].all_checks
    asked = copy_checks.beyond_start(copy_checks.for_copy(checks, want.kind))
    if not asked:
        yield (
            "The test proves only that the copy starts, because it has no check to ask."
            f" To find checks, run `qlop discover {want.name}`."
        )
    if logins := [check_text(check) for check in checks if needs_login(check, want.kind)]:
        yield f"These checks need SSH, and are left out: {', '.join(logins)}."
    needs_address = any(isinstance(check, NetworkCheck) for check in asked)
    if needs_address and not first_fixed(cards_of(site.running(want.name), want)):
        yield (
            "The guest has no fixed address, so the test can't pass without a DHCP server on the"
            " runner. If the address is set inside the guest, write it as `address` in `networks`."
        )


def _must_succeed(command: Callable[[str], int], name: GuestName) -> None:
    if command(name) != options.CONVERGED:
        raise CommandError(
            f"No restore test of {name} has passed.", "Correct the cause, and run this again."
        )


def _has_backup(site: Site, want: DesiredGuest) -> bool:
    """Return whether a guest has a usable backup, also one from a job of PVE."""
    seen = read_cluster.read_more(
        site.settings,
        lambda seen: chosen_backup.check(seen, want.name),
        lambda seen: restore_orders.backup_question(seen, want.name),
    )
    assert seen.inputs is not None, "the cluster was read"
    listed = OwnBackups(PlanBuilder(seen.inputs), want).restorable()
    if isinstance(listed, Unknown):
        raise CommandError(f"The backups of {want.name} can't be listed: {listed.reason}")
    return any(not one.refusal for one in listed)


def _add_backups(site: Site, wishes: RestoreWishes, storages: Storages, disks: set[str]) -> str:
    """Write nightly backups into the manifest of the service, and return their storage."""
    service = site.guests[0].service
    storage = storages.for_backup(wishes.backup, disks, site.dialog)
    if storage in {"", NONE}:
        raise CommandError(
            f"{service} has no backup to test.",
            f"Choose a storage with --backup: {', '.join(storages.for_backups) or 'PVE has none'}",
        )
    policy: Spec = {"enabled": True, "schedule": NIGHTLY, "storage": storage, "keep": {**KEEP}}
    site.manifests.put("Service", service, "backup", policy)
    return storage


def _node_of_copies(site: Site, wish: NodeName, observed: Observed) -> NodeName:
    """Return the node of the runner. Without a runner, it is the chosen one, or the guest's."""
    network = site.desired.cluster.test_network
    node = wish or site.running(site.guests[0].name).node
    if network is not None and network.runner in observed.guests:
        node = observed.guests[network.runner].node
    elif runner := _runner_of(site.desired, network):
        node = min(runner.placement.allowed or [node])
    if wish not in {"", node}:
        raise CommandError(f"Copies run on {node}, beside the runner.", "Leave out --node.")
    if node not in observed.nodes or not observed.is_online(node):
        raise CommandError(f"Node {node} is not online, so it can't run copies.")
    return node


def _runner_of(desired: Desired, network: TestNetwork | None) -> DesiredGuest | None:
    """Return the runner if a manifest has it."""
    guests = desired.guests.values()
    return next((one for one in guests if network and one.vmid == network.runner), None)


def _add_network(
    site: Site, observed: Observed, node: NodeName, storage: StorageId
) -> TestNetwork:
    """Write a test network into the Cluster document, with a bridge and VMIDs that nothing uses."""
    desired, guests = site.desired, observed.guests.values()
    if not storage:
        raise CommandError(f"No storage on {node} takes the copies.", "Name one with --storage.")
    if unread := [str(one.vmid) for one in guests if not isinstance(one.config, Known)]:
        raise CommandError(
            f"Guest {unread[0]} can't be read, so no bridge is known to be unused.", "qlop doctor"
        )
    configs = [one.config.value for one in guests if isinstance(one.config, Known)]
    used = {nic.properties.get("bridge") for one in configs for nic in one.nics.values()}
    used |= {nic.properties.get("bridge") for one in desired.guests.values() for nic in one.nics}
    on_nodes = observed.site.bridges.values() if observed.site is not None else ()
    used |= {name for one in on_nodes for name in one if not one[name].is_closed}
    bridge = next(one for n in itertools.count(_FIRST_BRIDGE) if (one := f"vmbr{n}") not in used)

    taken = [desired.cluster.vmid_range, *((vmid, vmid) for vmid in observed.guests)]
    for want in desired.guests.values():
        taken += [want.vmid_range, (want.vmid or 0, want.vmid or 0)]
    low = _FIRST_VMID
    while ends := [end for start, end in taken if start <= low + _COPIES and low <= end]:
        low += ((max(ends) - low) // _VMID_STEP + 1) * _VMID_STEP
    high = low + _COPIES - 1
    keys: Spec = {
        "bridge": bridge,
        "storage": storage,
        "vmids": f"{low}-{high}",
        "runner": high + 1,
    }
    site.manifests.put("Cluster", desired.cluster.name, "testNetwork", keys)
    return TestNetwork(bridge=bridge, storage=storage, vmids=(low, high), runner=VmId(high + 1))


def _runner_documents(spec: Spec, network: TestNetwork, node: NodeName) -> tuple[str, str]:
    """Return the runner and its Template. Only the Template has a network with a package mirror."""
    template: Spec = {
        "image": DEFAULT_IMAGE,
        "storage": value_at(spec, ("disks", 0, "storage")) or network.storage,
        "networks": [value_at(spec, ("networks", 0)) or {"bridge": "vmbr0", "address": "dhcp"}],
        "packages": ["curl"],
    }
    cloud_init = spec.get("cloudInit")
    service: Spec = spec | {
        "source": {"clone": {"template": RUNNER}},
        "networks": [{"slot": "net0", "bridge": network.bridge, "address": _RUNNER_ADDRESS}],
        "cloudInit": {**(cloud_init if isinstance(cloud_init, dict) else {}), "upgrade": False},
        "vmid": network.runner,
        "placement": {"nodes": [node]},
    }
    return short_text("Template", RUNNER, template), short_text("Service", RUNNER, service)


def _bridge_lacks(site: Site, node: NodeName, name: str) -> list[str]:
    """Return the commands that create the bridge, nothing if it exists."""
    found = asyncio.run(read_cluster.read_site(site.settings, None)).site
    if found is None or node not in found.bridges:
        return [f"The bridges of {node} can't be read. See `qlop doctor`."]
    bridge = found.bridges[node].get(name)
    if bridge is not None and not bridge.is_down:
        return []
    create = f"pvesh create /nodes/{node}/network --iface {name} --type bridge --autostart 1"
    text = (
        f"{node} has no active bridge {name}. `pvesh set` also applies all other pending changes"
        " of its network. As root on any node:"
    )
    return [
        text,
        *([create] if bridge is None else []),
        f"pvesh set /nodes/{node}/network",
    ]
