"""Check that the settings have a login for the guests in which qlop must run programs over SSH."""

from collections.abc import Iterator

from qlop.adapters.settings.settings import Settings
from qlop.model.desired.state import Desired, DesiredGuest, DesiredService
from qlop.model.features.healing import StepKind
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import needs_login
from qlop.model.messages.check_result import CheckResult, failure

_REMEDY = "Add guest_ssh to the settings. See docs/software.md#containers-and-large-folders."


def check(settings: Settings, desired: Desired | None) -> list[CheckResult]:
    """Return a failure if manifests need ``guest_ssh``, and the settings lack it."""
    if desired is None or settings.guest_ssh is not None:
        return []
    users = []
    for name, service in sorted(desired.services.items()):
        if not service.guests:
            continue
        if keys := [*_keys_over_ssh(service, desired.guests[service.guests[0]])]:
            users.append(f"{name} ({', '.join(keys)})")
    if not users:
        return []
    text = f"The setting guest_ssh is missing, so qlop can't log in to {', '.join(users)}."
    return [failure(text, _REMEDY)]


def _keys_over_ssh(service: DesiredService, guest: DesiredGuest) -> Iterator[str]:
    """Yield the keys of a service that work over SSH. A container has no guest agent."""
    is_container = guest.kind is GuestKind.CONTAINER
    steps = {step.kind for rule in service.healing for step in rule.steps}
    if any(needs_login(check, guest.kind) for check in service.checks):
        yield "health"
    if is_container and StepKind.RESTART_UNIT in steps:
        yield "restartUnit"
    if service.provision is not None and (is_container or service.provision.over_ssh):
        yield "provision"
    if is_container and service.os_updates is not None and not service.os_updates.is_in_round:
        yield "osUpdates"
