"""Find the VMs of the templates that qlop builds, and the current version of each."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from qlop.guests.ownership.marks import mark_of
from qlop.guests.ownership.ownership import Ownership
from qlop.model.desired.state import name_in_pve
from qlop.model.guest.template_mark import Build, template_of
from qlop.model.ids import ReplicaId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateVm:
    """A template, a VM that becomes one, or a clone that tests one."""

    replica: ReplicaId
    guest: ObservedGuest
    build: Build

    @property
    def is_usable(self) -> bool:
        """Return whether it is a template that has passed its test."""
        return self.build.has_passed and self.guest.template


def by_template(ownership: Ownership) -> Mapping[str, tuple[TemplateVm, ...]]:
    """Return the VMs of each template, by VMID."""
    found: dict[str, tuple[TemplateVm, ...]] = {}
    for replica, guest in ownership.copies.items():
        if (parts := template_of(mark_of(guest))) is not None:
            # PVE's list shows a new name only after some seconds, and people may change it.
            named = replace(guest, name=name_in_pve(parts[0])) if parts[1].has_passed else guest
            vm = TemplateVm(replica=replica, guest=named, build=parts[1])
            found[parts[0]] = (*found.get(parts[0], ()), vm)
    return found


def current(vms: Iterable[TemplateVm]) -> tuple[TemplateVm, ...]:
    """Return the templates of the newest version that has passed its test."""
    passed = [vm for vm in vms if vm.is_usable]
    newest = max((vm.build.version for vm in passed), default=0)
    return tuple(vm for vm in passed if vm.build.version == newest)


def usable(
    source: PlanInput, built: Mapping[str, tuple[TemplateVm, ...]]
) -> tuple[ObservedGuest, ...]:
    """Return the current templates of qlop, and all others that can't be taken for them."""
    own = {vm.guest.vmid for vms in built.values() for vm in vms}
    names = {name_in_pve(name) for name in source.desired.templates}
    return (
        *(
            guest
            for guest in source.observed.guests.values()
            if guest.template and guest.vmid not in own and guest.name not in names
        ),
        *(vm.guest for vms in built.values() for vm in current(vms)),
    )
