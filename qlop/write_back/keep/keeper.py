"""Write changes from PVE into the manifests: those that are due, and those that a person keeps."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

import structlog

from qlop.adapters.system import progress
from qlop.cycle.controller.cycle import CycleResult
from qlop.model import bugs
from qlop.model.bugs import Part, PartKind
from qlop.model.desired.manifest_edit import BulkEditor, Editor, ManifestEdit, WriteError
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.offer import as_seen
from qlop.model.desired.own_branch import Kind, Purpose, Written, commit_in
from qlop.model.desired.patch import Patch, Wishes
from qlop.model.desired.state import Desired
from qlop.model.history.by_hand import HandChange, HandState
from qlop.model.ids import GuestName
from qlop.model.messages.finding import Finding
from qlop.model.messages.text import first_names, sentence
from qlop.model.plan.keeping import LeftOut, Obstacle, Writing
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.value_class import value_class
from qlop.ports import ManifestWriter
from qlop.rules.by_hand import keeping, origin
from qlop.rules.by_hand.values import Fields
from qlop.rules.ownership.marks import config_of
from qlop.write_back.keep import commit
from qlop.write_back.keep.edited_guest import EditedGuest
from qlop.write_back.keep.live_guest import LiveGuest, is_unnamed, live_guest
from qlop.write_back.keep.tidying import Tidying

AFTER_OUTAGE, AFTER_REFUSAL = timedelta(minutes=1), timedelta(minutes=10)
"""The pauses before qlop tries to keep the same changes again."""
_UNCOMPARED = "qlop can't compare this guest now."

_KEEPING = Part(PartKind.TASK, "the commits of changes in PVE")

log = structlog.get_logger(__name__)


@value_class
class SlowWork:
    """The steps that take too long for the event loop."""

    load: Callable[[SourceTree], Awaitable[Desired | None]]
    """Returns None for manifests with errors."""
    patch: Callable[[SourceTree | None, EditedGuest, Wishes], Awaitable[Patch]]
    """Without a tree, it takes the newest manifests of the daemon. Like ``load``, it raises
    ``WriteError`` if it gets no result."""
    plan: Callable[[PlanInput], Awaitable[Plan]]


@dataclass(slots=True, kw_only=True)
class Keeper:
    """The task of the daemon that writes changes from PVE into the manifests.

    The keeper does one write at a time. It stores nothing: a lost commit is still due in the next
    plan.
    """

    writer: ManifestWriter
    wait: timedelta
    work: SlowWork
    last: Callable[[], CycleResult | None]
    on_written: Callable[[ManifestEdit, Written, str], None]
    """Gets the edit, its commit, and the person who has asked for it."""
    on_attempt: Callable[[], None]
    """Lets the daemon read the manifests, and make a new plan."""
    was_rewritten: Callable[[], bool] = bool
    tidying: Tidying | None = None
    _obstacles: dict[GuestName, Obstacle] = field(default_factory=dict)
    _left_out: dict[GuestName, dict[str, LeftOut]] = field(default_factory=dict)
    _paused: dict[GuestName, tuple[tuple[HandChange, ...], datetime]] = field(default_factory=dict)
    _sent: dict[GuestName, datetime] = field(default_factory=dict)
    _cycled: asyncio.Event = field(default_factory=asyncio.Event)
    _lock: progress.Turns = field(default_factory=progress.Turns)

    @property
    def refusal(self) -> WriteError | None:
        """Return why nothing can be written now, None if it can be tried."""
        last = self.last()
        if (refusal := self.writer.refusal) is not None:
            return refusal
        if last is None or last.inputs is None or not (last.status.acting and last.status.leading):
            return WriteError("This daemon does not manage the cluster now.", is_refusal=False)
        if why := last.inputs.why_unwritable:
            return WriteError(why, "`qlop status` has the command.", is_refusal=True)
        if last.status.stalled or keeping.is_unchecked(last.inputs):
            why = last.status.stalled or "it has not checked its journal yet"
            return WriteError(sentence(f"qlop writes nothing now: {why}"), is_refusal=False)
        return None

    def writing(self) -> Writing:
        """Return the input for the planner."""
        refusal = self.writer.refusal
        return Writing(
            refusal=_text(refusal) if refusal else "",
            wait=self.wait,
            obstacles={**self._obstacles},
            left_out={name: (*known.values(),) for name, known in self._left_out.items()},
            was_rewritten=self.was_rewritten(),
            sent={**self._sent},
            branches=self.tidying.branches if self.tidying else (),
        )

    def findings(self) -> tuple[Finding, ...]:
        """Return the warnings about qlop's own branches. A standby does not follow them."""
        last = self.last()
        if self.tidying is None or (last is not None and not last.status.leading):
            return ()
        return self.tidying.findings()

    def note_cycle(self) -> None:
        """Look at the new plan."""
        self._cycled.set()

    async def run(self) -> None:
        """Keep all changes that are due, until this is cancelled."""
        while True:
            await progress.rest(self._cycled.wait())
            self._cycled.clear()
            if await self._tidy():
                self.on_attempt()  # The plan was made for other branches.
                continue
            last = self.last()
            if last and last.plan:
                for name in last.plan.keeping:
                    await self._keep_if_due(name)
                    progress.made()

    async def _tidy(self) -> bool:
        """Return whether qlop's own branches have changed on the server."""
        async with self._lock:
            last = self.last()
            if self.tidying is None or self.refusal or not (last and last.inputs and last.plan):
                return False
            return await self.tidying.run_if_due(last.inputs, last.plan)

    async def patch(self, name: GuestName, wishes: Wishes) -> Patch:
        """Return the edit that keeps the changes of a guest. Nothing is written."""
        if (live := self._live(name)) is None:
            return Patch(guest=name, problem=_UNCOMPARED)
        try:
            return await self.work.patch(None, live, wishes)
        except WriteError as error:
            return unwritten(name, error)

    async def keep(self, name: GuestName, wishes: Wishes, by: str, seen: str = "") -> Patch:
        """Write the changes that a guest has now, because the person ``by`` wants that."""
        try:
            return await self._keep(name, wishes, by, seen)
        except WriteError as error:
            return unwritten(name, error)

    async def write(self, editor: Editor, by: str) -> Written:
        """Store an edit as ``ManifestWriter`` does, unless this daemon must not write now."""
        edits: list[ManifestEdit] = []

        async def guarded(tree: SourceTree) -> ManifestEdit | None:
            edit = await editor(tree)
            edits[:] = [edit] if edit else []
            self._check()  # The daemon may have lost its lease meanwhile.
            return edit

        return await self._store(lambda: self.writer.write(guarded), edits, by)

    async def write_all(self, editor: BulkEditor, by: str) -> Written:
        """Store the edits of several files in the same way, for the person ``by``."""
        edits: list[ManifestEdit] = []

        async def guarded(tree: SourceTree) -> Sequence[ManifestEdit]:
            edits[:] = await editor(tree)
            self._check()
            return edits

        return await self._store(lambda: self.writer.write_all(guarded), edits, by)

    async def _store(
        self, write: Callable[[], Awaitable[Written]], edits: Sequence[ManifestEdit], by: str
    ) -> Written:
        async with self._lock:
            self._check()
            try:
                written = await write()
            finally:
                self.on_attempt()
        if written is None:
            return None
        for edit in edits:
            log.info(
                "manifest written", file=edit.file, commit=commit_in(written), by=by or "qlop"
            )
            self.on_written(edit, written, by)
        return written

    def _check(self) -> None:
        if (refusal := self.refusal) is not None:
            raise refusal

    def _live(self, name: GuestName) -> LiveGuest | None:
        last = self.last()
        if last is None or last.inputs is None or last.plan is None:
            return None
        return live_guest(last.inputs, last.plan, name)

    async def _keep_if_due(self, name: GuestName) -> None:
        last = self.last()
        if last is None or self.refusal or not (changes := _due(last, name)):
            return
        tried, until = self._paused.get(name, ((), last.status.at))
        if tried == changes and last.status.at < until:
            return
        obstacle = None
        try:
            if why := (await self._keep(name, Wishes(), "")).problem:
                obstacle = Obstacle(changes=changes, why=why)
        except WriteError as error:
            obstacle = Obstacle(changes=changes, why=_text(error), is_outage=not error.is_refusal)
        except Exception as error:  # The guests need the daemon more than this commit.
            if not bugs.failed(_KEEPING, error):
                log.exception("changes not kept", guest=name)
            obstacle = Obstacle(changes=changes, why="This is a bug in qlop: see its log.")
        else:
            bugs.passed(_KEEPING)
        if obstacle is not None:
            log.warning("changes not kept yet", guest=name, reason=obstacle.why)
        pause = AFTER_REFUSAL if obstacle and not obstacle.is_outage else AFTER_OUTAGE
        self._paused[name] = changes, last.status.at + pause
        self._obstacles.pop(name, None)
        if obstacle is not None:
            self._obstacles[name] = obstacle

    async def _keep(self, name: GuestName, wishes: Wishes, by: str, seen: str = "") -> Patch:
        last, live = self.last(), self._live(name)
        found = Patch(guest=name, problem=_UNCOMPARED)
        if last is None or last.inputs is None or last.plan is None or live is None:
            return found
        inputs, changes = last.inputs, _open(live)
        # Otherwise a job that is switched off for an hour would leave the manifest unasked.
        wanted = live if by or self._is_around_kept(name) else replace(live, around=())
        purpose = _purpose(inputs, last.plan, wanted)

        async def editor(tree: SourceTree) -> ManifestEdit | None:
            nonlocal found
            if (head := await self.work.load(tree)) is None:
                why = "The newest manifests have errors."
                raise WriteError(why, "`qlop status` lists them.", is_refusal=False)
            found = as_seen(await self.work.patch(tree, wanted, wishes), seen)
            if not (by or found.problem):
                found = await self._unasked(found, changes, tree, replace(inputs, desired=head))
            if found.problem or not found.diff:
                return None
            now = self._live(name)
            is_same = now and _seen(now) == _seen(live) and (not by or now.around == live.around)
            if _collides(wanted, inputs.desired, head) or not is_same:
                why = f"{name} or its manifest has just been changed."
                raise WriteError(why, "See `qlop status`.", is_refusal=False)
            self._sent[name] = inputs.now
            edit = commit.edit_of(found, live.replicas[name].kind, changes, by)
            return replace(edit, purpose=purpose)

        written = await self.write(editor, by)
        if not found.problem:
            self._leave_out(name, found, _without_key(found, changes), inputs.now)
        return found.as_written(written)

    def _is_around_kept(self, name: GuestName) -> bool:
        """Return whether a person has put a job or a move into the guest's open request."""
        branches = self.tidying.branches if self.tidying else ()
        purposes = (branch.purpose for branch in branches if not branch.is_deleted)
        return any(purpose.subject == name and purpose.keeps_around for purpose in purposes)

    def _leave_out(
        self, name: GuestName, patch: Patch, changes: Sequence[HandChange], now: datetime
    ) -> None:
        """Let the planner end these changes, and report them."""
        for change in changes:
            why = patch.left_out[change.field]
            log.warning("change left out of the manifest", guest=name, reason=why)
            entry = LeftOut(change=change, why=why, at=now)
            self._left_out.setdefault(name, {})[change.field] = entry

    async def _unasked(
        self, patch: Patch, changes: Sequence[HandChange], tree: SourceTree, inputs: PlanInput
    ) -> Patch:
        """Return a patch that may be written without a person, or else its problem."""
        # A suspension of another guest only delays what the commit causes, and would hide it here.
        inputs = replace(inputs, orders=replace(inputs.orders, suspensions=()))
        before = await self.work.plan(inputs)
        decided = before.keeping.get(GuestName(patch.guest))
        if decided is None or not decided.is_due:  # A new commit has settled it.
            return Patch(guest=patch.guest)
        harmless = {change.field for change in _without_key(patch, changes)}
        if needed := [why for name, why in patch.left_out.items() if name not in harmless]:
            return replace(patch, problem=" ".join(needed))
        if not patch.diff:
            return patch if harmless else replace(patch, problem=patch.summary)
        files = (
            replace(one, content=patch.content, size_bytes=len(patch.content))
            if one.path == patch.file
            else one
            for one in tree.files
        )
        if (edited := await self.work.load(replace(tree, files=tuple(files)))) is None:
            raise WriteError("The edited manifests could not be read.", is_refusal=False)
        old, new = (one.guests[GuestName(patch.guest)] for one in (inputs.desired, edited))
        if old.change_policy != new.change_policy:
            why = "No key can say this value, so qlop would have to ignore the field from now on."
            return replace(patch, problem=why)
        after = await self.work.plan(replace(inputs, desired=edited))
        if after.unplanned - before.unplanned:
            return replace(patch, problem="A bug in qlop keeps it from planning this edit.")
        if more := [*dict.fromkeys(commit.consequences(patch.guest, before, after))]:
            return replace(patch, problem=f"qlop would then {first_names(more, 3)}.")
        return patch


def _due(last: CycleResult, name: GuestName) -> tuple[HandChange, ...]:
    """Return the changes that are due, as soon as the journal has them as such."""
    plan, inputs = last.plan, last.inputs
    if plan is None or inputs is None or not (name in plan.keeping and plan.keeping[name].is_due):
        return ()
    watched = next(one for one in plan.by_hand if one.name == name)
    recorded = inputs.history.watched.get(watched.vmid)
    return watched.open if recorded is not None and recorded.open == watched.open else ()


def _purpose(inputs: PlanInput, plan: Plan, live: LiveGuest) -> Purpose:
    purpose = Purpose(topic=inputs.desired.guests[live.name].service, subject=live.name)
    if _open(live):
        choice = plan.keeping.get(live.name)
        version = choice.version if choice else ""
        return replace(purpose, kind=Kind.KEEP, version=version, has_around=bool(live.around))
    return replace(purpose, kind=Kind.AROUND) if live.around else purpose


def _open(live: LiveGuest) -> list[HandChange]:
    return [one for one in live.changes if one.state is HandState.OPEN]


def _without_key(patch: Patch, changes: Sequence[HandChange]) -> list[HandChange]:
    """Return the changes that a patch leaves out, and that contradict no key of the manifest."""
    return [change for change in changes if change.field in patch.left_out and is_unnamed(change)]


def _seen(live: LiveGuest) -> list[tuple[str, datetime, str | None]]:
    return [(one.field, one.noticed_at, one.approval) for one in _open(live)]


def _collides(live: LiveGuest, in_force: Desired, head: Desired) -> bool:
    """Return whether a commit that is not in force yet has changed one of the same fields."""
    if live.around and _around(in_force, live.name) != _around(head, live.name):
        return True
    guest = live.replicas[live.name]
    old, new = (Fields(one.guests[live.name], guest, config_of(guest)) for one in (in_force, head))
    return any(
        origin.wanted(old, one.field) != origin.wanted(new, one.field) for one in _open(live)
    )


def _around(desired: Desired, name: GuestName) -> tuple[object, ...]:
    want = desired.guests[name]
    service = desired.services[want.service]
    return want.placement, want.snapshots, service.backup, service.survive


def unwritten(name: str, error: WriteError) -> Patch:
    """Return the result of a write that has failed."""
    return Patch(guest=name, problem=_text(error), is_refused=error.is_refusal)


def _text(error: WriteError) -> str:
    return " ".join(sentence(text) for text in (str(error), error.hint) if text)
