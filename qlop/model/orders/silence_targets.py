"""Decide what ``qlop silence`` and the button of the page silence."""

from collections.abc import Mapping

from qlop.model.ids import VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.orders import Head, Scope, ScopeKind, Silence
from qlop.model.subject import SubjectKind, parse_subject
from qlop.model.value_class import value_class


@value_class
class Target:
    """What one silence is for."""

    scope: Scope
    vmid: VmId | None = None

    def order(self, head: Head) -> Silence:
        """Return the order."""
        return Silence(**head, scope=self.scope, vmid=self.vmid)


@value_class
class Known:
    """The guests, services and nodes that exist."""

    guests: Mapping[str, VmId | None]
    """The VMID of each guest, by the subject of its problems."""
    services: Mapping[str, str]
    """The service of each managed guest."""
    nodes: frozenset[str]

    def has_managed_guests(self, target: Target) -> bool:
        """Return whether qlop may heal a guest of a target."""
        if target.scope.kind is ScopeKind.GUEST:
            return target.scope.name in self.services
        return bool(self.services)

    def check(self, scope: Scope) -> None:
        """Raise ``CommandError`` unless the guest, service or node of a scope exists."""
        names = {
            ScopeKind.GUEST: set(self.guests),
            ScopeKind.SERVICE: set(self.services.values()),
            ScopeKind.NODE: set(self.nodes),
        }.get(scope.kind)
        if names is not None and scope.name not in names:
            listed = ", ".join(sorted(names))
            raise CommandError(f"there is no {scope.kind.value} {scope.name} (known: {listed})")

    def target(self, name: str, unmanaged_vmid: VmId | None = None) -> Target:
        """Return the guest, service or node with a name, which may begin with its kind.

        Raises:
            CommandError: if there is none.
        """
        subject = parse_subject(name)
        kind = subject.kind if subject else None
        bare = subject.name if subject else name
        if kind in {None, SubjectKind.GUEST}:
            for guest, vmid in self.guests.items():
                is_meant = vmid == unmanaged_vmid if unmanaged_vmid else guest == bare
                if is_meant:
                    return Target(scope=Scope(kind=ScopeKind.GUEST, name=guest), vmid=vmid)
        if kind in {None, SubjectKind.SERVICE} and bare in self.services.values():
            return Target(scope=Scope(kind=ScopeKind.SERVICE, name=bare))
        if kind in {None, SubjectKind.NODE} and bare in self.nodes:
            return Target(scope=Scope(kind=ScopeKind.NODE, name=bare))
        if kind is SubjectKind.NODE:
            nodes = ", ".join(sorted(self.nodes))
            raise CommandError(f"Node {bare} was not found.", f"name one of: {nodes}")
        raise CommandError(
            f"{name} was not found, so nothing was silenced.",
            "Write the name or the VMID of a guest, or the name of a service or a node."
            " `qlop status --all` lists them.",
        )
