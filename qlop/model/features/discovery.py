"""Describe the three steps of ``qlop discover``: list the addresses, probe them, write checks."""

from collections.abc import Mapping, Sequence
from dataclasses import field, replace
from typing import Protocol

from qlop.model.guest.added_checks import AddedChecks, EditedManifest, StatedAddress
from qlop.model.guest.application_proof import ApplicationProof
from qlop.model.guest.health import Check, HttpCheck, NetworkCheck
from qlop.model.ids import VmId
from qlop.model.value_class import value_class


@value_class
class Request:
    """What a person asks for. No ``names`` mean all guests."""

    names: tuple[str, ...] = ()
    address: str = ""
    """The address of the one named VM, with or without its prefix."""
    host: str = ""
    """The name for the HTTP and TLS checks of the one named guest or service."""
    ports: tuple[int, ...] = ()
    """More ports of web applications."""
    leave_out: tuple[str, ...] = ()
    dry_run: bool = False
    revises: bool = False
    """A person sees the proposals, so existing checks may get a tighter form."""


@value_class
class Identity:
    """A guest, as the file of checks names it."""

    vmid: VmId
    name: str
    hardware_id: str

    @property
    def label(self) -> str:
        """Return its name for people."""
        return f"{self.name} ({self.vmid})"


@value_class
class Place:
    """An address that is probed. ``card`` is empty for the address that checks use by default."""

    guest: Identity
    card: str
    address: str


@value_class
class Target:
    """An unmanaged guest, or a service with all its replicas."""

    guests: tuple[Identity, ...]
    service: str = ""
    awaited_by: str = ""
    """The service of a guest that is imported, but not adopted. Its manifest gets the checks too."""
    proof: ApplicationProof = field(default_factory=ApplicationProof)
    """Its checks, and what they prove."""
    more_ports: tuple[int, ...] = ()
    is_named: bool = False
    host: str = ""
    """The name that its HTTP and TLS checks ask for."""
    places: tuple[Place, ...] = ()
    revisable: tuple[HttpCheck, ...] = ()
    """Existing checks that are tried again, for a tighter form."""
    carried: tuple[NetworkCheck, ...] = ()
    """Checks from the time before its adoption, which its manifest lacks."""
    stated: StatedAddress | None = None
    """An address that is not stored yet."""
    replaces: str = ""
    """The name in an entry that an earlier guest with this VMID has left."""

    @property
    def label(self) -> str:
        """Return its name for people."""
        return self.service if self.guests[1:] else self.guests[0].label

    @property
    def word(self) -> str:
        """Return a name for commands that means no other guest."""
        return self.service or str(self.guests[0].vmid)

    @property
    def existing(self) -> tuple[Check, ...]:
        """Return the checks that it has."""
        return (*self.proof.deciding, *self.proof.reporting)

    def is_called(self, text: str) -> bool:
        """Return whether a name or a VMID means this target."""
        names = [name for one in self.guests for name in (one.name, str(one.vmid))]
        return text.casefold() in {name.casefold() for name in (self.service, *names) if name}


@value_class
class Remark:
    """Why a guest, or one of its ports, gets no check."""

    label: str
    reason: str
    remedy: str = ""
    is_expected: bool = False
    """Nobody misses a check here: the guest is stopped, or a person has left it out."""
    takes_address: bool = False
    """A stated address would help."""


@value_class
class Scope:
    """What would be probed. ``run`` names it in the next steps."""

    run: str = ""
    cluster: str
    targets: tuple[Target, ...]
    ports: tuple[int, ...]
    skipped: tuple[Remark, ...] = ()
    left_out: tuple[Identity, ...] = ()
    """The guests that this request leaves out."""


@value_class
class Proposal:
    """The new checks that a target passes."""

    target: Target
    checks: tuple[NetworkCheck, ...]
    revised: Mapping[HttpCheck, HttpCheck] = field(default_factory=dict)
    """The form in which each existing check that was tried again has passed."""
    titles: Mapping[HttpCheck, str] = field(default_factory=dict)
    """The titles that are offered as ``contains``, for the new and the revised checks."""
    pages: Mapping[str, bool] = field(default_factory=dict)
    """The answers to the probes, as in ``ApplicationProof``."""
    databases: tuple[int, ...] = ()
    """The ports of databases that get no check, and that are not noted yet."""

    @property
    def proof(self) -> ApplicationProof:
        """Return what the checks of the target prove with this proposal."""
        old = self.target.proof
        kept = (
            self.revised.get(check, check) if isinstance(check, HttpCheck) else check
            for check in old.reporting
        )
        return replace(
            old,
            reporting=(*kept, *self.checks),
            databases=(*old.databases, *self.databases),
            pages={**old.pages, **self.pages},
        )

    @property
    def tightened(self) -> dict[HttpCheck, HttpCheck]:
        """Return the existing checks that change, with their new forms."""
        return {old: new for old, new in self.revised.items() if old != new}

    @property
    def is_new(self) -> bool:
        """Return whether there is something to write."""
        loses_proof = (
            self.proof.proofs != replace(self.proof, databases=self.target.proof.databases).proofs
        )
        has_changes = self.checks or self.tightened or self.titles or loses_proof
        return bool(has_changes or self.target.stated or self.target.replaces)

    @property
    def proves_only_system(self) -> bool:
        """Return whether the target has checks with this, but none of an application."""
        return bool(self.target.existing or self.checks) and not self.proof.proofs

    def with_titles(self) -> Proposal:
        """Return the proposal in which each page must contain its title."""
        titled = {check: replace(check, contains=title) for check, title in self.titles.items()}
        return replace(
            self,
            checks=tuple(
                titled.get(check, check) if isinstance(check, HttpCheck) else check
                for check in self.checks
            ),
            revised={old: titled.get(new, new) for old, new in self.revised.items()},
        )


@value_class
class Probed:
    """The result of the probes."""

    proposals: tuple[Proposal, ...]
    remarks: tuple[Remark, ...]


@value_class
class Written:
    """What has become of the proposals that a person took."""

    file: str = ""
    listed: tuple[str, ...] = ()
    """The guests whose entries in ``file`` were written."""
    patches: tuple[EditedManifest, ...] = ()
    unwritten: tuple[AddedChecks, ...] = ()
    """What this qlop may not write into the manifests, because of ``refusal``."""
    refusal: str = ""
    warning: str = ""


class Discovery(Protocol):
    """The steps of ``qlop discover``. Each raises ``CommandError`` if it is not possible."""

    async def scope(self, request: Request, by: str) -> Scope:
        """Return the addresses and ports. Nothing is probed."""

    async def probe(self, run: str, by: str) -> Probed:
        """Probe the addresses of a scope, and no others."""

    async def write(
        self, run: str, names: Sequence[str], by: str, *, manifests: bool, titles: bool = False
    ) -> Written:
        """Write the proposals for these guests. Without ``manifests``, the caller edits those.

        With ``titles``, each page must contain the title that it has now.
        """
