"""Check that copies are closed off, and that nothing else than copies is deleted as one.

This uses only the owner marks, the Cluster document, the observation and the journal.
"""

from collections.abc import Iterator, Mapping

from qlop.model.action.action import DeleteCopy, RebootGuest, RestoreGuest, StartGuest, StopCopy
from qlop.model.features.load_tests import Measurement
from qlop.model.features.restore_tests import TestNetwork
from qlop.model.guest.purpose import original_service, purpose_of
from qlop.model.messages.finding import Finding, Severity
from qlop.model.observed.state import GuestConfig
from qlop.model.orders.renames import former_names
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction
from qlop.model.times import windows as maintenance_times
from qlop.safety.finding import broken, refused
from qlop.safety.managed_guests import is_on_template, known_config, managed_guests


def check_copies(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield actions that would connect a copy to other guests, or delete something else."""
    network = source.desired.cluster.test_network
    for planned in (one for one in plan.on_guests if not is_on_template(one)):
        action, is_copy = planned.action, purpose_of(planned.service) is not None
        changes_copy = is_copy and not isinstance(action, RestoreGuest)
        if (changes_copy or isinstance(action, StopCopy | DeleteCopy)) and not _is_copy(
            source, planned
        ):
            yield broken(
                "not-a-copy", f"{planned.id} changes guest {action.vmid}, which is not a copy"
            )
        if not is_copy:
            continue
        if isinstance(action, RestoreGuest) and not _restores_closed(action, network):
            yield refused(planned, "open-copy", "restores a copy outside of the test network")
        config = known_config(source.observed.guests.get(action.vmid))
        if isinstance(action, StartGuest | RebootGuest) and not _is_closed(config, network):
            yield refused(planned, "open-copy", "starts a copy that can reach other guests")


def check_load_test(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the finding if the measurement of a plan could disturb users."""
    measurement = plan.load_tests.measurement
    if measurement is not None and not _may_load(source, measurement):
        yield Finding(
            severity=Severity.WARNING,
            code="audit-load-test",
            message="a load test would use guests or a time that no manifest allows for it",
        )


def _may_load(source: PlanInput, measurement: Measurement) -> bool:
    """Return whether k6 runs on the closed network, or between managed guests in a window."""
    service, managed = (
        source.desired.services.get(measurement.record.service),
        managed_guests(source),
    )
    network, runner = source.desired.cluster.test_network, measurement.runner[1]
    if service is None or service.load_test is None or measurement.record.vmid not in managed:
        return False
    if service.load_test.in_production:
        want = source.desired.guests.get(measurement.record.name)
        windows, blackouts = want.windows if want else (), source.desired.cluster.policy.blackouts
        is_open = maintenance_times.is_open(windows, blackouts, source.cluster_now)
        return is_open and runner in managed
    is_closed = _is_closed(known_config(source.observed.guests.get(runner)), network)
    return is_closed and network is not None and runner == network.runner


def removes_remains(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether an action deletes only the empty VM of an interrupted restore of a copy."""
    action = planned.action
    if not isinstance(action, DeleteCopy) or not action.is_remains:
        return False
    creation = source.history.interrupted_creations.get(action.vmid)
    config = known_config(source.observed.guests.get(action.vmid))
    has_data = config is None or config.disks or config.unused or config.nics or config.mark
    return not has_data and creation is not None and purpose_of(creation.service) is not None


def _is_copy(source: PlanInput, planned: PlannedAction) -> bool:
    if removes_remains(source, planned):
        return True
    found = managed_guests(source).get(planned.action.vmid)
    purpose, _, original = planned.service.partition("/")
    names = (original, *former_names(source.orders.renames, original_service(planned.service)))
    return (
        found is not None
        and purpose_of(found.mark.service) is not None
        and found.mark.service in {f"{purpose}/{name}" for name in names}
        and found.mark.index == planned.index
        and found.mark.until is not None
        and found.mark.hardware_id == found.config.hardware_id
    )


def _restores_closed(action: RestoreGuest, network: TestNetwork | None) -> bool:
    if network is None or not network.vmids[0] <= action.vmid <= network.vmids[1]:
        return False
    networks = [value for key, value in action.params.items() if key.startswith("net")]
    is_quiet = action.params.get("onboot") == "0"
    return is_quiet and all(_is_on(value, network.bridge) for value in networks)


def _is_on(value: str, bridge: str) -> bool:
    return f"bridge={bridge}" in value.split(",")


def _is_closed(config: GuestConfig | None, network: TestNetwork | None) -> bool:
    if config is None or network is None:
        return False
    bridges = {nic.properties.get("bridge") for nic in config.nics.values()}
    devices = ("hostpci", "usb", "virtiofs", "hookscript")
    return bridges <= {network.bridge} and not _has_any(config.options, devices)


def _has_any(options: Mapping[str, object], prefixes: tuple[str, ...]) -> bool:
    return any(key.startswith(prefixes) for key in options)
