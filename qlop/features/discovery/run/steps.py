"""Do the steps of ``qlop discover``, in the daemon or in the command."""

import asyncio
import re
import secrets
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse_agent import parse_reported_addresses
from qlop.adapters.pve.reads.node_addresses import NodeAddresses
from qlop.features.discovery.plan import candidates, targets
from qlop.features.discovery.plan.addresses import Reported, SiteAddresses
from qlop.features.discovery.plan.candidates import Candidate
from qlop.features.discovery.run import probes
from qlop.features.discovery.run.listed import EntryChange, ListedChecks
from qlop.manifest.export.health_items import item_of
from qlop.manifest.schema.values.pve_limits import DNS_NAME_PATTERN
from qlop.manifest.yaml.positions import Yaml
from qlop.model.desired.manifest_edit import WriteError
from qlop.model.features.discovery import Identity, Probed, Proposal, Request, Scope, Written
from qlop.model.guest.added_checks import AddedChecks, EditedManifest, Revision, is_covered
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.text import sentence
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known, Unknown
from qlop.model.text.json_value import Document
from qlop.model.value_class import value_class
from qlop.ports import Clock, ErrorKind, PortError, Prober, PveApi

PROBED_WITHIN = timedelta(minutes=15)
"""An address that a guest has reported may belong to another machine after some time."""
RUNS_KEPT = 20
READ_AGAIN_MAX = 100
AGENTS_AT_ONCE = 4
"""Each question to a silent agent blocks a worker of PVE for three seconds."""
AGENT_S = 15.0
_OF_AGENTS = {
    ErrorKind.CONFLICT: "the guest agent does not answer",
    ErrorKind.DENIED: "the API token may not ask the guest agent. On PVE 8, no read-only token may",
}
_AGAIN = "Begin again."


@value_class
class Site:
    """The cluster as it was last read, and the ways to it."""

    inputs: PlanInput
    plan: Plan | None
    api: PveApi
    prober: Prober
    clock: Clock


@dataclass(slots=True, kw_only=True)
class _Run:
    scope: Scope
    at: datetime
    probed: Probed | None = None


@dataclass(slots=True, kw_only=True)
class Steps:
    """The steps of ``qlop discover``, as a ``Discovery``.

    The results are kept between the steps, so no caller supplies them.
    """

    site: Callable[[], AbstractAsyncContextManager[Site]]
    look: Callable[[Collection[VmId]], Awaitable[None]] | None = None
    """Reads these guests again. None if ``site`` has just been read."""
    file: ListedChecks
    add_to_manifests: (
        Callable[[Sequence[AddedChecks], str], Awaitable[Sequence[EditedManifest]]] | None
    )
    """Raises ``WriteError`` if it stores nothing. None if the caller edits the manifests."""
    record: Callable[[str, Document], None]
    """Writes to the audit trail."""
    on_written: Callable[[], None]
    _runs: dict[str, _Run] = field(default_factory=dict)
    _probing: asyncio.Lock = field(default_factory=asyncio.Lock)
    _writing: asyncio.Lock = field(default_factory=asyncio.Lock)

    async def scope(self, request: Request, by: str) -> Scope:
        """Return the addresses and ports. Nothing is probed."""
        if request.host and not re.fullmatch(DNS_NAME_PATTERN, request.host):
            raise CommandError(f"{request.host!r} is not a host name.", "Write app.example.org")
        entries = await asyncio.to_thread(self.file.entries)
        await self._read_again(request.names)
        async with self.site() as site:
            guests = candidates.all_of(site.inputs, entries)
            named = candidates.named(request.names, guests, site.inputs, site.plan)
            left = candidates.named(request.leave_out, guests, site.inputs, site.plan)
            groups = [
                group
                for group in candidates.groups(named or guests, guests)
                if not any(one.guest.vmid in left for one in group)
            ]
            tried = [one for group in groups for one in group if not one.why_not_tried]
            scope = targets.scope_of(
                groups,
                await _addresses(site, guests, tried, request.address),
                site.inputs,
                request=request,
                entries=entries,
                named=named,
            )
        left_out = tuple(guests[vmid].identity for vmid in sorted(left))
        if left_out and not request.dry_run:
            await self._write_file(
                dict.fromkeys(left_out, EntryChange(values={"discover": False})), site, (), by
            )
        scope = replace(scope, run=secrets.token_hex(16), left_out=left_out)
        self._runs[scope.run] = _Run(scope=scope, at=site.clock.now())
        for old in [*self._runs][:-RUNS_KEPT]:
            del self._runs[old]
        return scope

    async def probe(self, run: str, by: str) -> Probed:
        """Probe the addresses of a scope, and no others."""
        known = self._run(run)
        async with self._probing, self.site() as site:
            if known.probed is not None:
                return known.probed
            if abs(site.clock.now() - known.at) > PROBED_WITHIN:
                raise CommandError("The list of addresses is too old. Nothing was probed.", _AGAIN)
            scope = known.scope
            guests = candidates.all_of(site.inputs, await asyncio.to_thread(self.file.entries))
            for place in (place for target in scope.targets for place in target.places):
                now = guests.get(place.guest.vmid)
                if now is None or now.identity != place.guest or now.why_not_tried:
                    message = f"Guest {place.guest.label} has changed. Nothing was probed."
                    raise CommandError(message, _AGAIN)
            addresses = [place.address for target in scope.targets for place in target.places]
            self.record(
                "ports-probed", {"by": by, "addresses": [*addresses], "ports": [*scope.ports]}
            )
            known.probed = await probes.probe(site.prober, scope.targets)
            return known.probed

    async def write(
        self, run: str, names: Sequence[str], by: str, *, manifests: bool, titles: bool = False
    ) -> Written:
        """Write the proposals for these guests. Without ``manifests``, the caller edits those."""
        taken = _taken(self._run(run).probed, names)
        taken = [proposal.with_titles() for proposal in taken] if titles else taken
        async with self._writing, self.site() as site:
            guests = candidates.all_of(site.inputs, await asyncio.to_thread(self.file.entries))
            for proposal in taken:
                _refuse_changed(proposal, guests)
            changes = {
                guest: change
                for proposal in taken
                for guest in proposal.target.guests
                if (change := _entry_change(proposal, guests[guest.vmid])) != EntryChange()
            }
            replaced = [one.target.guests[0] for one in taken if one.target.replaces]
            with_checks = [
                guest for guest, change in changes.items() if change.values or change.revised
            ]
            listed = tuple(guest.label for guest in dict.fromkeys((*with_checks, *replaced)))
            written = Written(file=str(self.file.path), listed=listed)
            try:
                if changes or replaced:
                    await self._write_file(changes, site, [one.vmid for one in replaced], by)
            except CommandError as error:
                if listed:
                    raise
                # The checks of managed guests need no access to this file.
                warning = f"The unchecked databases were not noted: {sentence(str(error))} {error.remedy}"
                written = replace(written, warning=warning)

        added = tuple(_added(one) for one in taken if one.target.service or one.target.awaited_by)
        added = tuple(
            checks for checks in added if checks.items or checks.stated or checks.revised
        )
        if not (added and manifests and self.add_to_manifests):
            return replace(written, unwritten=added)
        try:
            return replace(written, patches=tuple(await self.add_to_manifests(added, by)))
        except WriteError as error:
            refusal = " ".join(sentence(text) for text in (str(error), error.hint) if text)
            return replace(written, unwritten=added, refusal=refusal)

    async def _read_again(self, names: Sequence[str]) -> None:
        """Let the daemon read the guests. A person may have changed their cards a moment ago."""
        if self.look is None:
            return
        async with self.site() as site:
            guests = candidates.all_of(site.inputs, ())
            vmids = candidates.named(names, guests, site.inputs, site.plan) or guests
        await self.look(sorted(vmids)[:READ_AGAIN_MAX])

    def _run(self, run: str) -> _Run:
        if run not in self._runs:
            raise CommandError("The daemon has restarted, or has forgotten this run.", _AGAIN)
        return self._runs[run]

    async def _write_file(
        self,
        changes: Mapping[Identity, EntryChange],
        site: Site,
        replaced: Sequence[VmId],
        by: str,
    ) -> None:
        await asyncio.to_thread(self.file.write, changes, site.inputs.observed.guests, replaced)
        vmids = sorted({*replaced, *(one.vmid for one in changes)})
        self.record("checks-written", {"by": by, "file": str(self.file.path), "vmids": [*vmids]})
        self.on_written()


async def _addresses(
    site: Site, guests: Mapping[VmId, Candidate], tried: Sequence[Candidate], stated: str
) -> SiteAddresses:
    of_nodes = await NodeAddresses(site.api, site.clock).read()
    if not isinstance(of_nodes, Known):
        raise CommandError(
            sentence(f"Nothing is probed, because {of_nodes.reason}"), "qlop doctor"
        )
    turns = asyncio.Semaphore(AGENTS_AT_ONCE)

    async def read(guest: ObservedGuest) -> tuple[VmId, Reported]:
        call = read_calls.guest_interfaces(guest.kind, guest.node, guest.vmid)
        try:
            async with turns, asyncio.timeout(AGENT_S):
                found = parse_reported_addresses(guest.kind, await site.api.call(call))
        except TimeoutError:
            return guest.vmid, Unknown("PVE does not answer")
        except PortError as error:
            is_vm = guest.kind is GuestKind.VM
            return guest.vmid, Unknown((is_vm and _OF_AGENTS.get(error.kind)) or str(error))
        return guest.vmid, found

    # The daemon knows the addresses of most neighbours. They are asked only if one may be in the way.
    observed = site.inputs.observed
    asked = candidates.to_ask(tried, guests)
    known = candidates.known_neighbours(asked, tried, observed)
    reported = dict(await asyncio.gather(*(read(guest) for guest in asked if guest not in known)))
    found = SiteAddresses(guests=guests, reported=reported, of_nodes=of_nodes.value)
    if found.may_be_shared(tried, stated, observed.usage.addresses):
        found = replace(found, reported=reported | dict(await asyncio.gather(*map(read, known))))
    return found


def _taken(probed: Probed | None, names: Sequence[str]) -> list[Proposal]:
    offered = [one for one in probed.proposals if one.is_new] if probed else []
    for name in names:
        if not any(one.target.is_called(name) for one in offered):
            raise CommandError(f"No check was proposed for {name}. Nothing was written.")
    return [one for one in offered if any(map(one.target.is_called, names))]


def _refuse_changed(proposal: Proposal, guests: Mapping[VmId, Candidate]) -> None:
    """Refuse checks for a guest that was replaced, adopted or released since the probes."""
    for guest in proposal.target.guests:
        now = guests.get(guest.vmid)
        service = now.want.service if now and now.want else ""
        if now is None or now.identity != guest or service != proposal.target.service:
            raise CommandError(f"Guest {guest.label} has changed. Nothing was written.", _AGAIN)


def _entry_change(proposal: Proposal, guest: Candidate) -> EntryChange:
    """Return what an entry lacks. Another person may have taken the same proposal."""
    if proposal.target.service:
        return EntryChange(databases=proposal.databases)
    existing = guest.entry.checks if guest.entry else ()
    stated = proposal.target.stated
    values: dict[str, Yaml] = {"address": stated.address} if stated else {}
    if checks := [check for check in proposal.checks if not is_covered(check, existing)]:
        values["health"] = [item_of(check) for check in checks]
    return EntryChange(values=values, revised=_revisions(proposal), databases=proposal.databases)


def _revisions(proposal: Proposal) -> tuple[Revision, ...]:
    changed = proposal.tightened.items()
    return tuple(Revision(old=item_of(old), new=item_of(new)) for old, new in changed)


def _added(proposal: Proposal) -> AddedChecks:
    target = proposal.target
    return AddedChecks(
        service=target.service or target.awaited_by,
        items=tuple(item_of(check, report_only=True) for check in proposal.checks),
        stated=target.stated,
        revised=_revisions(proposal),
    )
