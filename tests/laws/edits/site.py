"""One service with its commits, its cluster, qlop, and the oracles that watch them."""

import asyncio
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import cache

import yaml

from qlop.cycle.controller.status.status import SubjectStatus
from qlop.manifest.export.write_manifests import export
from qlop.model.action.action_id import approval_key
from qlop.model.desired.state import Desired
from qlop.model.ids import OrderId
from qlop.model.orders.orders import APPROVED_FOR, NEVER, Accept, Approve, Head, Restart, Revoke
from qlop.model.verdict import Converged, held_in
from tests import virtual_time
from tests.laws.edits import cluster, facts, manifests
from tests.laws.edits.daemon import Daemon
from tests.laws.edits.manifests import Spec
from tests.laws.edits.oracles import INTERRUPTION, WATCHING, Approval, LawError, Oracle, Scene
from tests.manifest import trees
from tests.scenarios.orders import parse_orders
from tests.virtual_time import VirtualClock

STARTS = (*manifests.NEW, *cluster.TO_IMPORT)
_DOWN = "  qlop is down"
ORACLES = (*(one.__name__.lower() for one in WATCHING), "progress", "protection", "revert")


async def _imported(start: str) -> Spec:
    """Return what `qlop import` writes for a guest."""
    desired = manifests.load(trees.tree(manifests.CLUSTER)).desired
    daemon = Daemon(cluster.build(start), lambda: desired, lambda _: None)
    await daemon.work()
    await daemon.stop()
    guest = daemon.last.inputs.observed.guests[cluster.FIRST]
    (written,) = export([guest], trees.tree(manifests.CLUSTER)).manifests
    return yaml.safe_load(written.text)["spec"]


@cache
def _import_of(start: str) -> Spec:
    return virtual_time.run(_imported(start))


@cache
def first_manifest(start: str) -> Spec:
    """Return the manifest of ``NAME [slots] [keep] [SITE]``. Without ``keep``, removed keys are restored."""
    name, *words = start.split()
    site = cluster.site_of(start)
    if name in manifests.NEW:
        spec = manifests.parsed(cluster.moved(manifests.NEW[name], site))
    else:
        spec = _import_of(f"{name} {site}")
    spec = manifests.protected(spec, site) if site else spec
    spec = manifests.with_slots(spec) if "slots" in words else spec
    edit = f"set changes.removed {'keep' if 'keep' in words else 'restore'}"
    return manifests.edited(spec, edit)


def _options_in(request) -> set[str]:
    """Return the options that a request for an approval shows to people."""
    action = request.action
    found = {facts.option_of(change.field) for change in request.changes}
    found |= {one.partition("=")[0] for one in getattr(action, "applies", ())}
    found |= {"machine"} if "ostype" in found else set()  # PVE pins it for Windows.
    return found if type(action).__name__ == "ConfigureGuest" else found | {INTERRUPTION}


class Site:
    """``settle`` lets qlop work, and raises the first fault that one of ``oracles`` has seen."""

    def __init__(self, start: str, oracles: Collection[str] = ORACLES) -> None:
        self.name = cluster.site_of(start)
        self.cluster = cluster.build(start)
        self.commits = [first_manifest(start)]
        self.scene = Scene(self.cluster.world, self.spec)
        self.daemon = Daemon(self.cluster, self._desired, self._look)
        self.guests = facts.guests(self.scene.world)
        self.reached: Counter[str] = Counter()
        self.log: list[str] = []
        self.history: list[facts.Seen] = []
        """Each state that a guest has had."""
        self.overtaken: set[str] = set()
        """The options whose keys came or went before the previous commit had taken effect."""
        self.handed_over: set[int] = set()
        """The replicas whose old guest had already stopped for a new one when a revert came."""
        self.created_from: dict[int, Spec] = {}
        """The manifest that was in force when each guest appeared."""
        self._oracles = [one(self.scene) for one in WATCHING if one.__name__.lower() in oracles]
        self._faults: list[LawError] = []

    @property
    def spec(self) -> Spec:
        return self.commits[-1]

    @property
    def subjects(self) -> list[SubjectStatus]:
        """Return the last status of the replicas, without replaced guests."""
        names = self._desired().guests
        return [one for one in self.daemon.last.status.subjects if one.name in names]

    def pending_by_hand(self) -> set[str]:
        guests = self.scene.world.guests
        return {
            option
            for vmid, option in self.scene.by_hand
            if vmid in guests and option in guests[vmid].pending | guests[vmid].deletes
        }

    def set_commits(self, *commits: Spec) -> bool:
        """Make the last of these manifests the active one, unless `qlop validate` refuses it."""
        loaded = manifests.loaded(commits[-1])
        if loaded.desired is None:
            self.log.append(f"  invalid: {[one.message for one in loaded.findings]}")
            return False
        self._note_overtaken(commits[-1])
        self.scene.refusals.clear()
        with self.person():
            self.commits, self.scene.spec = [*commits], commits[-1]
        return True

    def _note_overtaken(self, spec: Spec) -> None:
        first, old, new = (manifests.wanted(one, 1) for one in (self.commits[0], self.spec, spec))
        keys = set()
        is_waiting = not all(isinstance(one.verdict, Converged) for one in self.subjects)
        if is_waiting or self.log[-2:-1] == [_DOWN]:
            keys = old.keys() ^ new.keys()
        self.overtaken |= {*map(facts.option_of, keys & first.keys())}

    @contextmanager
    def person(self) -> Iterator[None]:
        """Attribute the changes in this block to a person."""
        self._look()
        yield
        before, self.guests = self.guests, facts.guests(self.scene.world)
        for vmid, guest in self.guests.items():
            if guest != before[vmid]:
                changed = facts.differing(before[vmid].later, guest.later)
                self.scene.by_hand |= {(vmid, facts.option_of(fact)) for fact in changed}
                self.history.append(guest)
                self.daemon.notice(vmid)
        if self.spec.get("power") == "stopped":
            self.scene.crashed.clear()
        for oracle in self._oracles:
            oracle.person_acted()

    def order(self, text: str) -> None:
        """Give an order as a story does: ``restart web 10m``."""
        for order in parse_orders(text, self.daemon.last, VirtualClock().now()):
            self.daemon.book.append(replace(order, id=self._head()["id"]))

    def answer(self, *, approves: bool, only: int | None = None) -> bool:
        """Answer all requests of qlop, or one of them. Return whether there was any."""
        requests = self.daemon.last.plan.awaiting_approval
        if requests and only is not None:
            requests = [requests[only % len(requests)]]
        for one in requests:
            self.log.append(f"  {'approved' if approves else 'refused'}: {one.reason}")
            self.reached["approved" if approves else "refused"] += 1
            since = None if approves else NEVER
            self.daemon.book.append(
                Approve(**self._head(), action=approval_key(one.action), since=since)
            )
            answer = Approval(one.index, _options_in(one), manifests.wanted(self.spec, one.index))
            (self.scene.approvals if approves else self.scene.refusals).append(answer)
        return bool(requests)

    def accept_risk(self) -> None:
        """Give an acceptance without an end."""
        head: Head = {**self._head(), "until": None}
        self.daemon.book.append(Accept(**head, subject="web", risk="no-recent-backup"))

    def revoke_refusals(self) -> None:
        self.scene.refusals.clear()
        for order in self.daemon.book.records():
            if isinstance(order, Approve) and order.is_refusal:
                self.daemon.book.append(Revoke(**self._head(), order=order.id))

    async def begin(self) -> None:
        """Create or adopt the guests."""
        await self.settle()
        if "existing" in self.spec["source"]:
            self.order("adopt web 10m")
            await self.settle()
        assert all(isinstance(one.verdict, Converged) for one in self.subjects), self.subjects

    async def settle(self) -> None:
        await self.daemon.work()
        await asyncio.sleep(2)  # Tasks end, and the next step has another second.
        self._look()
        self._ask(lambda oracle: oracle.step_ended())
        if self.daemon.is_alive and not self.daemon.errors:
            self._read_status()
            self._ask(lambda oracle: oracle.idle())
        else:
            self.log.append(_DOWN)
            self.reached["killed"] += 1
        self._faults += [LawError("progress", one) for one in self.daemon.errors]
        if self._faults:
            raise self._faults[0]

    def _read_status(self) -> None:
        orders = self.daemon.last.status.orders
        self.scene.restarts = {one.vmid for one in orders if isinstance(one, Restart)}
        for one in self.subjects:
            if held := held_in(one.verdict):
                self.log.append(f"  {one.name} [{held.reason.value}] {held.message} {held.remedy}")
                self.reached[f"held {held.reason.value}"] += 1
            elif isinstance(one.verdict, Converged):
                self.log.append(
                    f"  {one.name} matches. {one.verdict.note}{' '.join(one.warnings)}"
                )
                self.reached["matches"] += 1
                self._ask(lambda oracle, one=one: oracle.matches(self.guests[one.vmid]))

    def _look(self, call: str = "") -> None:
        """Show the oracles what qlop has changed since the last look."""
        self.cluster.advance(VirtualClock().now().timestamp())
        before, self.guests = self.guests, facts.guests(self.scene.world)
        for vmid, new in self.guests.items():
            if new != (old := before.get(vmid)):
                self.history.append(new)
                self.created_from.setdefault(vmid, self.spec)
                self._ask(lambda oracle, old=old or new, new=new: oracle.qlop_changed(old, new))
            if new.process is not None:
                self.scene.crashed.discard(vmid)
        if call:
            self.log.append(f"    {call}")

    def _ask(self, question: Callable[[Oracle], Iterator[str]]) -> None:
        for oracle in self._oracles:
            name = type(oracle).__name__.lower()
            self._faults += [LawError(name, message) for message in question(oracle)]

    def _desired(self) -> Desired:
        loaded = manifests.loaded(self.spec)
        assert loaded.desired is not None, loaded.findings
        return loaded.desired

    def _head(self) -> Head:
        name, now = OrderId(f"o{len(self.daemon.book.records())}"), VirtualClock().now()
        return Head(id=name, at=now, by="siti", reason="", until=now + APPROVED_FOR)
