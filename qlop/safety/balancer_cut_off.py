"""Find the writes that change a setting of a load balancer, unless the change is surely harmless."""

from qlop.model.action.action import WriteFile
from qlop.model.features.balancer import OFF, ON, Key, Setting, parse_file
from qlop.model.features.files import FileLocation, ObservedFile
from qlop.model.features.gateways import DEFAULT_BODY_BYTES, SERVICE_FILE
from qlop.model.guest.health import NetworkCheck
from qlop.model.ids import ServiceName
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Absent, Known
from qlop.safety import renames

_HARMLESS = {(Key.STICKY, ON), (Key.ACME, OFF), (Key.WAF, OFF), (Key.WAF_MODE, "report")}


def are_stricter(
    source: PlanInput, balancer: ServiceName, action: WriteFile, found: ObservedFile
) -> bool:
    """Return whether a new file of a balancer may refuse a request that works with the old one."""
    return any(
        not _is_harmless(source, balancer, action, old.value, new)
        for new in parse_file(action.file.path, action.file.content.encode())
        for old in found.settings
        if (old.service, old.key) == (new.service, new.key) and old.value != new.value
    )


def has_stricter_waf_after_rename(
    source: PlanInput, balancer: ServiceName, action: WriteFile
) -> bool:
    """Return whether a configuration may switch a renamed route to a stricter firewall."""
    files = source.observed.guest_files
    config = files.get(FileLocation(vmid=action.vmid, node=action.node, path=action.file.path))
    in_use = config.value.settings if isinstance(config, Known) else ()
    for old_name, name in renames.carried_routes(source, balancer, action).items():
        path = SERVICE_FILE.format(old_name)
        found = files.get(FileLocation(vmid=action.vmid, node=action.node, path=path))
        if Setting(service=old_name, key=Key.WAF, value=ON) not in in_use or found == Absent():
            continue
        if not isinstance(found, Known) or any(
            not _is_harmless(source, balancer, action, old.value, new)
            for file in source.desired.services[balancer].files
            for new in parse_file(file.path, file.content.encode())
            for old in found.value.settings
            if (name, old.key) == (new.service, new.key) and old.value != new.value
        ):
            return True
    return False


def _is_harmless(
    source: PlanInput, balancer: ServiceName, action: WriteFile, old: str, new: Setting
) -> bool:
    match new.key:
        case Key.TIMEOUT | Key.MAX_BODY:
            return int(new.value) > int(old)
        case Key.PARANOIA:
            return int(new.value) < int(old)
        case Key.EXCEPTIONS:
            return all(one in new.value for one in old.split())
        case Key.PORT:
            return _may_be_proved(source, action, ServiceName(new.service), int(new.value))
        case Key.WAF if new.value == ON:
            waf = {
                one.key: one.value
                for file in source.desired.services[balancer].files
                for one in parse_file(file.path, file.content.encode())
                if one.service == new.service
            }
            is_report = waf.get(Key.WAF_MODE) != "block"
            return (
                is_report and int(waf.get(Key.MAX_BODY, DEFAULT_BODY_BYTES)) >= DEFAULT_BODY_BYTES
            )
        case _:
            return (new.key, new.value) in _HARMLESS


def _may_be_proved(source: PlanInput, action: WriteFile, service: ServiceName, port: int) -> bool:
    """Return whether a server works at a port, or an unused one has a health check there."""
    found = source.observed.load_balancers.get(action.vmid)
    checks = source.desired.services[service].checks
    is_checked = port in {one.port for one in checks if isinstance(one, NetworkCheck)}
    return isinstance(found, Known) and any(
        slot.server.port == port if slot.is_up else is_checked
        for slot in found.value.slots.values()
        if slot.server is not None and slot.server.service == service
    )
