"""Read what the nodes have for the existing guests, for the checks of failures and starts."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime

from qlop.adapters.pve.reads.assemble import Overview
from qlop.adapters.pve.reads.limits import NODE_PERIOD, SHORT_NODE_PERIOD
from qlop.adapters.pve.reads.node_offers import SiteReader
from qlop.cycle.observer.plan_questions.mappings import MappingReader
from qlop.cycle.observer.plan_questions.shared_disks import SharedDiskReader
from qlop.cycle.observer.plan_questions.token_rights import TokenRightsReader
from qlop.model.evidence import Fact, ReadTimes
from qlop.model.guest import start_needs
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.node_offers import NodeOffers
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.ports import PveApi


class OfferReader:
    """Reads the offers when they are old, or when a node or a need is new."""

    def __init__(self, api: PveApi) -> None:
        self._site, self._mappings = SiteReader(api), MappingReader(api)
        self._rights, self._disks = TokenRightsReader(api), SharedDiskReader(api)
        self._guests: Mapping[VmId, ObservedGuest] = {}
        self._needs: dict[VmId, start_needs.StartNeeds] = {}
        self._needed = self._answered = Questions()
        self._nodes: frozenset[NodeName] = frozenset()
        self._versions: set[str] = set()
        self._has_vnet_fault = False
        self._tried_at: datetime | None = None
        self.read_at: ReadTimes = {}
        self.found = NodeOffers()

    async def read_due(self, observed: Observed, asked: Questions, overview: Overview) -> None:
        """Read the offers. An offline node keeps its last ones, so that HA rules stay the same."""
        if not asked.node_limits or len(overview.online) < (1 if len(observed.nodes) == 1 else 2):
            return
        now, guests = observed.taken_at, observed.guests
        if guests is not self._guests:
            self._note_needs(guests)
        await self._disks.read_due(observed, wanted=asked.ha_services)
        if self._disks.found != self.found.shared_disks:
            self.found = replace(self.found, shared_disks=self._disks.found)
        needed = replace(self._needed, cpus=True) if asked.ha_services else self._needed
        has_failed = asked.ha_services and (
            self._has_vnet_fault or self.read_at.get(Fact.NODE_OFFERS) != self._tried_at
        )
        period = SHORT_NODE_PERIOD if asked.fresh_offers or has_failed else NODE_PERIOD
        is_fresh = self._tried_at is not None and abs(now - self._tried_at) < period
        self._nodes &= overview.online
        if is_fresh and self._nodes == overview.online and needed.is_answered_by(self._answered):
            return
        self._tried_at, self._nodes, self._answered = now, frozenset(overview.online), needed
        old, new = self.found.site, await self._site.read(needed.files, overview, cpus=needed.cpus)
        await self._mappings.read_due(now, needed.mappings, self._nodes)
        await self._rights.read_due(now, wanted=any(":snippets/" in one for one in needed.files))
        machines = await self._site.machines(sorted(self._nodes)) if self._versions else {}
        if (
            self._nodes <= new.bridges.keys()
            and (not needed.cpus or self._nodes <= new.cpus.keys())
            and (not self._versions or self._nodes <= machines.keys())
        ):
            self.read_at = {Fact.NODE_OFFERS: now}
        self._has_vnet_fault = any(
            b.sdn_fault for one in new.bridges.values() for b in one.values()
        )
        kept = old.files if needed.files <= self.found.sought_files else {}
        files = {place: found for place, found in kept.items() if place[1] not in self._nodes}
        bridges, cpus = {**old.bridges, **new.bridges}, {**old.cpus, **new.cpus}
        self.found = NodeOffers(
            site=replace(old, bridges=bridges, cpus=cpus, files={**files, **new.files}),
            sought_files=needed.files,
            mappings=self._mappings.found,
            token_rights=self._rights.found,
            machines={**self.found.machines, **machines},
            shared_disks=self._disks.found,
        )

    def _note_needs(self, guests: Mapping[VmId, ObservedGuest]) -> None:
        for vmid, guest in guests.items():
            if guest is not self._guests.get(vmid) and isinstance(guest.config, Known):
                have = guest.config.value
                disks = [*have.disks.values()]
                self._needs[vmid] = start_needs.of_hardware(guest.kind, have.options, disks)
        self._guests = guests
        self._needs = {
            vmid: one
            for vmid, one in self._needs.items()
            if vmid in guests and not guests[vmid].template
        }
        needs = self._needs.values()
        versions = {one.machine_version for one in needs if one.machine_version}
        if not versions <= self._versions:
            self._tried_at = None
        self._versions = versions
        self._needed = Questions(
            files=frozenset(volume for one in needs for volume in one.volumes),
            mappings=frozenset(device.kind for one in needs for device in one.mappings),
            cpus=any(need.depends_on_cpu or need.has_node_cpu for need in needs),
        )
