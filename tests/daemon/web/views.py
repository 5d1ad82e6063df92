"""The state of a daemon, and a daemon that records requests."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta

from qlop.cycle.controller.cycle import CycleResult
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.offer import Consent, Offer
from qlop.model.desired.patch import Patch, Wishes
from qlop.model.features.dumps import DumpRequest, DumpTask
from qlop.model.ids import GuestName, VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.usage import UsageSeries
from qlop.model.orders.active_orders import fold
from qlop.model.orders.orders import Head, Order
from qlop.model.plan.preview import Preview, Review
from qlop.model.reading import Known, Unknown
from qlop.model.status.view import OfferedRestore, View
from qlop.ports import PortError
from qlop.recovery import restore_orders
from tests.reporting.render import worlds

VIEW = View(
    now=worlds.NOW,
    started_at=worlds.NOW,
    waits_for="",
    interval=timedelta(seconds=30),
    status=worlds.STATUS,
    inputs=worlds.INPUT,
    plan=worlds.PLAN,
    dumps=worlds.DUMPS,
    events=tuple(worlds.EVENTS),
    journal_error="",
    records=lambda *_: worlds.RECORDS,
    orders=lambda: worlds.ORDERS,
    active_orders=lambda: fold(worlds.ORDERS),
    order_book=lambda: "1:2/orders.sqlite3",
    metrics=lambda: b"qlop_up 1\n",
)
"""A daemon that works normally."""


ENDED = DumpTask(doing="", has_ended=True)


class RefusedEdits:
    """The edits of a daemon that may not write."""

    refusal = "The settings do not let qlop write."

    async def choose(self, names: Sequence[str]) -> Sequence[GuestName]:
        return [*map(GuestName, names)]

    async def keep(self, name: GuestName, wishes: Wishes, consent: Consent | None) -> Offer:
        problem = self.refusal if consent else ""
        patch = Patch(guest=name, diff=f"+\tundone: {wishes.undone}\r\n", problem=problem)
        return Offer(patch=patch, refusal=self.refusal)

    async def add(self, vmid: VmId, consent: Consent | None) -> Offer:
        return await self.keep(GuestName(str(vmid)), Wishes(), consent)


@dataclass(kw_only=True)
class Obedient:
    """Records the requests to the daemon."""

    seen: View = VIEW
    given: list[Order] = field(default_factory=list)
    trees: list[SourceTree] = field(default_factory=list)
    dump_requests: list[tuple[DumpRequest, str]] = field(default_factory=list)
    dump_task_7: DumpTask = ENDED
    edits: RefusedEdits = field(default_factory=RefusedEdits)
    triggers: int = 0
    fetches: int = 0
    error: PortError | None = None

    def view(self) -> View:
        return replace(self.seen, dump_work=self)

    def fetch(self) -> None:
        self.fetches += 1

    def trigger(self) -> None:
        self.triggers += 1

    async def give(self, orders: Sequence[Order]) -> None:
        if self.error is not None:
            raise self.error
        self.given += orders

    def offer_restore(self, head: Head, name: GuestName) -> OfferedRestore:
        seen = CycleResult(status=self.seen.status, plan=self.seen.plan, inputs=self.seen.inputs)
        return restore_orders.offer(head, seen, name)

    async def manifests_at(self, revision: str) -> SourceTree:
        if self.error is not None:
            raise self.error
        return SourceTree(root=f"commit {revision}", files=())

    async def usage_series(
        self, guest: ObservedGuest, period: str
    ) -> Known[UsageSeries] | Unknown:
        return Unknown(f"{guest.vmid} has no statistics for this {period}")

    def ask(self, request: DumpRequest, by: str) -> str:
        if self.error is not None:
            raise self.error
        self.dump_requests.append((request, by))
        return "7"

    def task(self, number: str) -> DumpTask | None:
        return self.dump_task_7 if number == "7" else None

    async def preview(self, tree: SourceTree, review: Review) -> Preview:
        del review
        if self.error is not None:
            raise self.error
        self.trees.append(tree)
        return Preview(plan=worlds.PLAN, is_seen_whole=True, seen_at=worlds.NOW)
