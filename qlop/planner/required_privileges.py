"""Find the privileges that manifests need, and those that the API token lacks."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from qlop.model.cluster import privileges
from qlop.model.cluster.privileges import MAPPING_PATH, RUNNER_PATH, STORAGE_PATH, Feature, Grant
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import Desired, DesiredGuest, ExistingSource, user_data_of
from qlop.model.features.healing import StepKind
from qlop.model.guest import node_device
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import (
    AgentCheck,
    CommandCheck,
    NetworkCheck,
    QueryCheck,
)
from qlop.model.guest.source_file import DEFAULT_STORAGE
from qlop.model.subject import OBJECT_KINDS, SubjectKind

_FEATURES_OF_OBJECTS = {
    SubjectKind.POOL: Feature.POOLS,
    SubjectKind.BACKUP_JOB: Feature.BACKUP_JOBS,
    SubjectKind.REPLICATION: Feature.REPLICATION,
    SubjectKind.HA_RESOURCE: Feature.HA,
    SubjectKind.HA_RULE: Feature.HA,
    SubjectKind.HA_GROUP: Feature.HA,
}
assert _FEATURES_OF_OBJECTS.keys() == OBJECT_KINDS, "a kind of object has no privileges"


@dataclass(frozen=True, slots=True, kw_only=True)
class PrivilegeCheck:
    """The result for one feature. ``missing`` has only the privileges that the token lacks."""

    feature: Feature
    missing: tuple[Grant, ...] = ()


def required_features(desired: Desired) -> frozenset[Feature]:
    """Return the features that the manifests use."""
    found = {Feature.READ}
    if desired.guests:
        found.add(Feature.GUESTS)
    if desired.images or any(user_data_of(guest.source) for guest in desired.guests.values()):
        found.add(Feature.IMAGES)
    if desired.templates:
        found |= {Feature.GUESTS, Feature.IMAGES, Feature.AGENT, Feature.AGENT_COMMANDS}
    found.update(_FEATURES_OF_OBJECTS[want.subject.kind] for want in desired.cluster.objects)
    if any(guest.pool is not None or guest.leaves_pool for guest in desired.guests.values()):
        found.add(Feature.POOLS)
    if any(service.access is not None for service in desired.services.values()):
        found.add(Feature.FIREWALL)
    if _has_probes_in_vms(desired):
        found.add(Feature.PROBES)
    if desired.cluster.test_network is not None:
        found.add(Feature.TEST_NETWORK)
    if any(service.backup is not None for service in desired.services.values()):
        found.add(Feature.BACKUP_JOBS)
    for guest in desired.guests.values():
        found.update(_features_of_guest(guest, desired))
        found.update([Feature.CPU_MODELS] if _cpu_model(guest) else ())
    return frozenset(found | _features_to_survive(desired))


def _features_to_survive(desired: Desired) -> set[Feature]:
    return {
        feature
        for service in desired.services.values()
        if (wanted := service.survive) is not None
        for feature, part in ((Feature.HA, wanted.ha), (Feature.REPLICATION, wanted.replication))
        if part is not None
    }


def setup_features(desired: Desired | None) -> frozenset[Feature]:
    """Return the features of a new token. Without backup jobs, qlop makes the backups itself."""
    if desired is None:
        return privileges.STANDARD
    return required_features(desired) - {Feature.BACKUP_JOBS} | {Feature.GUESTS, Feature.LEASE}


def _has_agent(guest: DesiredGuest) -> bool:
    agent = guest.options.get("agent", "")
    return (agent if isinstance(agent, str) else agent.get("enabled")) == "1"


def _cpu_model(guest: DesiredGuest) -> str:
    """Return the name of the custom CPU model of a VM, empty if it has none."""
    cpu = guest.options.get("cpu", "")
    model = cpu if isinstance(cpu, str) else cpu.get("cputype", "")
    return model.removeprefix("custom-") if model.startswith("custom-") else ""


def _has_probes_in_vms(desired: Desired) -> bool:
    """Return whether a VM with an agent is the probe of a network, or may reach another service."""
    networks = desired.cluster.networks
    in_networks = {one.guest for one in networks.values() if not one.ssh_host}
    return any(
        guest.name in in_networks
        or (
            guest.service not in networks
            and any(allowed.source == guest.service for allowed in service.access.allowed)
        )
        for service in desired.services.values()
        if service.access is not None
        for guest in desired.guests.values()
        if guest.service != service.name and guest.kind is GuestKind.VM and _has_agent(guest)
    )


def _features_of_guest(guest: DesiredGuest, desired: Desired) -> Iterator[Feature]:
    service = desired.services[guest.service]
    if guest.kind is GuestKind.CONTAINER:
        is_created = not isinstance(guest.source, ExistingSource)
        if is_created and guest.options.get("unprivileged") == "0":
            yield Feature.SYSTEM_OPTIONS
        return
    if node_device.mappings(guest.options):
        yield Feature.MAPPINGS
    if "startup" in guest.options:
        yield Feature.SYSTEM_OPTIONS
    if _has_agent(guest):
        yield Feature.FILE_SYSTEMS
    is_remote = any(isinstance(check, NetworkCheck | QueryCheck) for check in service.checks)
    if (is_remote and not static_address(guest)) or any(
        isinstance(check, AgentCheck) for check in service.checks
    ):
        yield Feature.AGENT
    if service.load_test is not None and service.load_test.in_production:
        yield Feature.AGENT_COMMANDS
    has_command = any(isinstance(check, CommandCheck) for check in service.checks)
    if service.provision or service.os_updates or has_command:
        yield Feature.AGENT_COMMANDS
    steps = {step.kind for rule in service.healing for step in rule.steps}
    if service.files or (StepKind.RESTART_UNIT in steps and "agent" in guest.options):
        yield Feature.AGENT_COMMANDS


def required_grants(features: Iterable[Feature], desired: Desired | None) -> tuple[Grant, ...]:
    """Return the grants of ``features``, with the names of the site in their paths."""
    return tuple(
        replace(grant, path=path)
        for grant in privileges.grants_of(features)
        for path in _paths(grant.path, desired)
    )


def setup_grants(features: Iterable[Feature], desired: Desired | None) -> tuple[Grant, ...]:
    """Return the grants for a new token.

    Roles on one guest or storage replace those of all guests or storages, so these are repeated.
    """
    grants = required_grants(features, desired)
    return grants + privileges.repeated_below(grants, grants)


def _paths(path: str, desired: Desired | None) -> list[str]:
    if path == RUNNER_PATH:
        network = desired.cluster.test_network if desired is not None else None
        return [f"/vms/{network.runner}"] if network is not None else []
    if path == privileges.IMAGES_PATH:
        return [f"/storage/{desired.cluster.image_storage if desired else DEFAULT_STORAGE}"]
    guests = desired.guests.values() if desired is not None else ()
    if path == privileges.CPU_MODEL_PATH:
        return sorted({f"/mapping/cpu/{name}" for name in map(_cpu_model, guests) if name})
    if path == MAPPING_PATH:
        return sorted(
            {one.path for guest in guests for one in node_device.mappings(guest.options)}
        )
    if path == STORAGE_PATH:
        services = desired.services.values() if desired is not None else ()
        return sorted(
            {f"/storage/{service.backup.storage}" for service in services if service.backup}
        )
    return [path]


def check(
    desired: Desired, listed: Mapping[str, frozenset[str]], *, before_9: bool
) -> tuple[PrivilegeCheck, ...]:
    """Return the result for each feature that the manifests use.

    ``listed`` are the privileges of the token by path, as PVE lists them.
    """
    return check_features(required_features(desired), desired, listed, before_9=before_9)


def check_features(
    features: Iterable[Feature],
    desired: Desired | None,
    listed: Mapping[str, frozenset[str]],
    *,
    before_9: bool,
) -> tuple[PrivilegeCheck, ...]:
    """Return the result for each of ``features``. ``desired`` is None without manifests."""
    features = frozenset(features)
    if before_9:
        features -= {Feature.CPU_MODELS}
    if before_9 and Feature.REPLICATION in features:
        features |= {Feature.REPLICATION_BEFORE_9}
    found: dict[Feature, list[Grant]] = {feature: [] for feature in Feature if feature in features}
    for grant in required_grants(features, desired):
        places = _narrower_paths(grant.path, desired)
        missing = tuple(
            privilege
            for privilege in names_for(grant.privileges, before_9=before_9)
            if privilege not in privileges.privileges_at(grant.path, listed)
            and not (
                places
                and all(privilege in privileges.privileges_at(place, listed) for place in places)
            )
        )
        if missing:
            found[grant.feature].append(replace(grant, privileges=missing))
    return tuple(
        PrivilegeCheck(feature=feature, missing=tuple(grants)) for feature, grants in found.items()
    )


def names_for(names: Iterable[str], *, before_9: bool) -> tuple[str, ...]:
    """Return privileges by their names in this version of PVE, each once."""
    return tuple(
        dict.fromkeys(
            privileges.BEFORE_9.get(privilege, privilege) if before_9 else privilege
            for privilege in names
        )
    )


def _narrower_paths(path: str, desired: Desired | None) -> frozenset[str]:
    """Return the paths that are enough together, if a site limits the token to them."""
    guests = desired.guests.values() if desired is not None else ()
    if path == "/vms" and all(guest.pool is not None for guest in guests):
        return frozenset(f"/pool/{guest.pool}" for guest in guests)
    if path == "/storage":
        return frozenset(
            f"/storage/{disk.storage}"
            for guest in guests
            for disk in guest.disks
            if disk.storage is not None
        )
    return frozenset()
