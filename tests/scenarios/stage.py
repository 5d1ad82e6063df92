"""Run a story in virtual time: a simulated cluster, qlop, and the actions of people."""

import asyncio
import fnmatch
import re
import shlex
import shutil
import tempfile
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import structlog

from pvesim.accidents import colleague
from pvesim.accidents import commands as sim_script
from pvesim.cluster import Cluster
from pvesim.cluster_spec import UserSpec
from pvesim.core.engine import World
from pvesim.messages import ScriptError
from qlop.adapters.journal import compact
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import JournalRecord
from qlop.model.ids import GuestName
from qlop.model.messages.remedy import commands_in
from qlop.model.observed.own_machine import OwnMachine
from qlop.model.orders.orders import Adopt, Claim, Drain, Rename, RenameCluster
from qlop.model.status.status import SubjectStatus
from qlop.model.verdict import Held, held_in
from qlop.ports import Method, PortError, PveCall
from tests import virtual_time
from tests.scenarios import converged_start, orders
from tests.scenarios.converged_start import BEGIN, Start, converged_cluster
from tests.scenarios.daemon_run import DaemonRun, Disk, Environment, Lease, call_text
from tests.scenarios.done_law import DoneLaw
from tests.scenarios.drain_node_shell import SimNodeShell
from tests.scenarios.invariants import Invariants
from tests.scenarios.maintained_site import SimSite
from tests.scenarios.story import Step, Story
from tests.scenarios.transcript import Transcript
from tests.simulated.api import InProcessApi
from tests.simulated.k6 import SimK6
from tests.simulated.prober import SimProber, is_probe
from tests.virtual_time import VirtualClock, now_s

CALM_S = 300.0
"""qlop must send nothing for so long after all guests have converged."""

_HAND_TOKEN = "root@pam!hand=99999999-8888-7777-6666-555555555555"
"""The token for changes by hand, as in PVE's web interface."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Played:
    """The transcript of a story, and the violated rules."""

    transcript: str
    """The lines with qlop's words, for people."""
    behaviour: str = ""
    """The same lines with codes, names and numbers. ``transcript.expect`` has these."""
    sentences: frozenset[str] = frozenset()
    broken: tuple[str, ...]
    last: CycleResult | None = None
    """The result of the last cycle."""
    calls: frozenset[str] = frozenset()
    """The methods and routes of all calls of qlop."""
    world: World | None = None
    """The simulated cluster at the end."""


def play(
    story: Story,
    invariants: type[Invariants] = Invariants,
    run: Callable[[Story, Start, Path, type[Invariants]], StoryRun] | None = None,
) -> Played:
    """Run a story, and check it with ``invariants``. ``run`` can change its course."""
    spec = replace(story.spec, users=_with_hand_token(story.spec.users))
    start = Start(spec=spec, records=(), cloudinit={})
    if story.converged:
        start = converged_cluster(spec, story.manifests)
    with tempfile.TemporaryDirectory(prefix="story-") as name:
        root = Path(name) / "desired"
        root.mkdir()
        converged_start.write_all(root, story.manifests)
        with structlog.testing.capture_logs():
            return virtual_time.run((run or StoryRun)(story, start, root, invariants).play())


def _with_hand_token(users: Any) -> tuple[UserSpec, ...]:
    token, _, secret = _HAND_TOKEN.partition("=")
    userid, _, name = token.partition("!")
    return tuple(
        replace(user, tokens={**user.tokens, name: secret}) if user.userid == userid else user
        for user in users
    )


class StoryRun:
    """A running story."""

    def __init__(
        self,
        story: Story,
        start: Start,
        root: Path,
        invariants: type[Invariants] = Invariants,
    ) -> None:
        self._story = story
        self._watch = invariants
        self._root = root
        self._start = start
        self._daemons: dict[str, DaemonRun] = {}
        self._last: CycleResult | None = None
        self._commands: list[asyncio.Task[None]] = []
        self._cycled = asyncio.Event()
        self._stopped: list[DaemonRun] = []
        self._names: set[str] = set()
        self._verbs: Mapping[str, Callable[[Any], Awaitable[None]]] = {
            "sim": self._sim,
            "try": self._try,
            "hand": self._hand,
            "as_root": self._as_root,
            "chores": self._chores,
            "write": self._write,
            "replace": self._replace,
            "delete": self._delete,
            "cut": self._cut,
            "manifests": self._manifests,
            "qlop": self._qlop,
            "kill_when": self._kill_when,
            "lease": self._lease,
            "journal": self._journal,
            "note": self._note,
            "order": self._order,
            "maintain": self._maintain,
            "clock": self._set_clock,
        }

    async def play(self) -> Played:
        """Run the story to its end."""
        clock = self._world_clock = VirtualClock(BEGIN)
        self._cluster = converged_start.build(self._start, seed=self._story.seed, began=BEGIN)
        self._hand_api = InProcessApi(self._cluster, clock, token=_HAND_TOKEN)
        self._script = Transcript(now_s, str(self._root))
        self._disk = Disk(records=list(self._start.records))
        self._invariants = self._watch(
            self._cluster.world, self._disk.records, self._adopted, self._story.expect.refused
        )
        self._done_law = DoneLaw(self._cluster.world)
        token = self._story.token
        self._api = _Counting(InProcessApi(self._cluster, clock, token=token))
        self._environment = Environment(
            api=self._api,
            caller=token.partition("=")[0],
            machine=OwnMachine(vmid=self._story.runs_in),
            prober=SimProber(self._cluster, clock),
            copy_prober=lambda copy: SimProber(self._cluster, clock, copy.vmid),
            measure=SimK6(self._cluster, clock).measure,
            shell=_Shell(self._cluster, clock) if self._story.ssh else None,
            node_shell=SimNodeShell(self._sim) if self._story.node_ssh else None,
            root=self._root,
            clock=clock,
            disk=self._disk,
            lease=Lease(),
            transcript=self._script,
            check=self._invariants.check,
            on_cycle=self._note_cycle,
            reports_risks=self._story.reports_risks,
        )
        await self._qlop("start")
        for step in self._story.script:
            await self._wait_until(step.at)
            await self._do(step)
        await asyncio.gather(*self._commands)
        await self._wait_for_end()
        converged = self._is_converged()
        self._write_end()
        if converged and self._daemons:
            await self._check_no_changes()
        for daemon in tuple(self._daemons.values()):
            daemon.kill()
            await daemon.ended()
            self._stopped.append(daemon)
        return Played(
            transcript=self._script.text(self._story.transcript),
            behaviour=self._script.behaviour(self._story.transcript, self._names),
            sentences=self._script.sentences(self._names),
            broken=self._broken(),
            last=self._last,
            calls=frozenset(self._api.routes),
            world=self._cluster.world,
        )

    async def _wait_until(self, at: float) -> None:
        if at > now_s():
            await asyncio.sleep(at - now_s())

    async def _do(self, step: Step) -> None:
        await self._verbs[step.verb](step.what)

    async def _wait_for_end(self) -> None:
        if self._story.until is not None:
            await self._wait_until(self._story.until)
            return
        try:
            async with asyncio.timeout(self._story.limit):
                while True:
                    self._cycled.clear()
                    await self._cycled.wait()
                    if self._is_converged():
                        return
        except TimeoutError:
            self._invariants.broken.append(f"not converged in {self._story.limit:.0f} s")

    def _is_converged(self) -> bool:
        status = self._last.status if self._last is not None else None
        return (
            status is not None
            and not status.stalled
            and not any(drain.guests for drain in status.drains)
            and bool(status.subjects)
            and status.ready == len(status.subjects)
            and all(daemon.is_idle for daemon in self._daemons.values())
        )

    async def _check_no_changes(self) -> None:
        before = self._api.sent[:]
        await asyncio.sleep(CALM_S)
        if self._api.sent != before:
            more = ", ".join(self._api.sent[len(before) :])
            self._invariants.broken.append(f"sent after all guests had converged: {more}")

    def _write_end(self) -> None:
        """Write the final state into the transcript."""
        status = self._last.status if self._last is not None else None
        if status is not None:
            self._script.closing(f"{status.ready}/{len(status.subjects)} as wanted")
            if status.stalled:
                self._script.closing(
                    f"stalled: {status.stalled}", codes="stalled", message=status.stalled
                )
            for subject in status.subjects:
                self._write_verdict(subject)
            if status.unmanaged:
                self._script.closing(f"unmanaged: {', '.join(map(str, status.unmanaged))}")
        for vmid, guest in sorted(self._cluster.world.guests.items()):
            if vmid in _TEMPLATES:
                continue
            name = guest.config.get("name") or guest.config.get("hostname") or "unnamed"
            self._names.add(name)
            kind = "template" if guest.is_template else guest.kind.value
            doing = "runs" if guest.is_running else "is down"
            lock = f", locked ({guest.lock})" if guest.lock else ""
            self._script.closing(f"{vmid} {name}: {kind} on {guest.node}, {doing}{lock}")

    def _write_verdict(self, subject: SubjectStatus) -> None:
        if not subject.is_ready:
            held, verdict = held_in(subject.verdict), _verdict_text(subject.verdict)
            self._script.closing(
                f"{subject.name}: {verdict}",
                codes=f"{subject.name}: {verdict.partition(':')[0]}",
                message=f"{held.message} {held.remedy}".strip() if held else "",
            )
        elif note := getattr(subject.verdict, "note", ""):
            codes = f"{subject.name}: converged"
            self._script.closing(f"{codes} ({note})", codes=codes, message=note)

    def _broken(self) -> tuple[str, ...]:
        self._invariants.check_end()
        expect = self._story.expect
        broken = [*self._invariants.broken]
        for daemon in self._stopped:
            broken += daemon.errors
        for moment, verb in self._environment.kill_points:
            broken.append(f"qlop was never killed at: {verb} {moment}")
        for pattern, count in expect.sent.items():
            found = sum(fnmatch.fnmatchcase(sent, pattern) for sent in self._api.sent)
            if found != count:
                broken.append(f"sent {found} times, not {count}: {pattern}")
        if not _can_be_compacted(self._disk.records):
            broken.append("old records can't be deleted: adapters/journal/compact.py lacks a rule")
        status = self._last.status if self._last is not None else None
        assert status is not None
        if expect.ready is not None and status.ready != expect.ready:
            broken.append(f"{status.ready} guests are converged instead of {expect.ready}")
        if expect.held is not None:
            held = {
                str(subject.name): _reason(subject.verdict)
                for subject in status.subjects
                if not subject.is_ready
            }
            if held != expect.held:
                broken.append(f"held: {held} instead of {expect.held}")
        return tuple(broken)

    def _note_cycle(self, result: CycleResult) -> None:
        self._last = result
        self._names.update(subject.name for subject in result.status.subjects)
        if result.inputs is not None:
            self._names.update(result.inputs.desired.services, self._cluster.world.storages)
        self._invariants.record_cycle(result)
        self._invariants.broken += self._done_law.broken_by(result)
        self._cycled.set()

    async def _sim(self, command: str) -> None:
        result = sim_script.do(self._cluster, command, self._world_clock.now().timestamp())
        self._script.line("> sim", result)

    async def _try(self, command: str) -> None:
        """Run a command that PVE may refuse."""
        try:
            await self._sim(command)
        except ScriptError as error:
            self._script.line("> sim", f"is refused: {error}")

    async def _hand(self, text: str) -> None:
        user, *words = shlex.split(text if "@" in text.split(maxsplit=1)[0] else f"'' {text}")
        method, path, *words = words
        params = dict(word.partition("=")[::2] for word in words)
        call = PveCall(method=Method(method), route=path, params=params)
        self._script.line("> hand", f"{user} {call_text(call)}".strip())
        if user:
            self._cluster.advance(self._world_clock.now().timestamp())
            colleague.act(
                self._cluster, user, [colleague.Step(method=method, path=path, params=params)]
            )
            return
        try:
            await self._hand_api.call(call)
        except PortError as error:
            self._script.line("> hand", f"is refused: {error}")
            self._invariants.broken.append(
                f"a change by hand was refused: {call_text(call)}: {error}"
            )

    async def _as_root(self, name: str) -> None:
        """Run the command for root that the hold of a guest shows."""
        assert self._last is not None
        assert self._last.plan is not None
        verdict = self._last.plan.verdicts[GuestName(name)].verdict
        assert isinstance(verdict, Held), f"{name} is not held"
        found = re.search(r"[Aa]s root on (\S+): `(.+)`", verdict.remedy)
        on_cluster = re.findall(r"`((?:ha-manager|pvesr) [\w-]+ [^`]+)`", verdict.remedy)
        node, line = found.groups() if found else ("pve1", " && ".join(on_cluster))
        assert line, f"no command for root in: {verdict.remedy}"
        for position, command in enumerate(map(str.strip, _COMMAND.findall(line))):
            await asyncio.sleep(60 if position else 0)  # qlop sees the state between two commands.
            self._script.line("> root", command)
            await self._sim(f"root {node} {command}")

    async def _chores(self, node: str) -> None:
        """Run the command that makes PVE follow the new VMIDs."""
        assert self._last is not None
        assert self._last.plan is not None
        for command in commands_in(self._last.plan.left_behind[0].hint):
            self._script.line("> root", command.text)
            await self._sim(f"root {node} {command.text}")

    async def _write(self, texts: dict[str, str]) -> None:
        for path, text in texts.items():
            self._script.line("> editor", f"writes {path}")
            converged_start.write_all(self._root, {path: text})
        self._notify()

    async def _replace(self, edits: dict[str, list[str]]) -> None:
        for path, (old, new) in edits.items():
            text = (self._root / path).read_text()
            assert text.count(old) == 1, f"{path} has {old!r} {text.count(old)} times"
            self._script.line("> editor", f"{path}: {_folded(old)} -> {_folded(new) or 'gone'}")
            (self._root / path).write_text(text.replace(old, new))
        self._notify()

    async def _delete(self, path: str) -> None:
        self._script.line("> editor", f"deletes {path}")
        (self._root / path).unlink()
        self._notify()

    async def _cut(self, sizes: dict[str, int]) -> None:
        for path, size in sizes.items():
            self._script.line("> editor", f"{path} is written as far as byte {size}")
            text = (self._root / path).read_bytes()
            (self._root / path).write_bytes(text[:size])
        self._notify()

    async def _manifests(self, what: str) -> None:
        self._script.line("> editor", f"manifests: {what}")
        if what == "back":
            self._root.mkdir(exist_ok=True)
            converged_start.write_all(self._root, self._story.manifests)
        else:
            shutil.rmtree(self._root)
            if what == "emptied":
                self._root.mkdir()
            else:
                assert what == "vanish", what
        self._notify()

    def _notify(self) -> None:
        for daemon in self._daemons.values():
            daemon.triggers.request_read()

    async def _qlop(self, what: str) -> None:
        verb, _, name = what.partition(" ")
        name = name or "qlop"
        if now_s() > 0 or name != "qlop":
            self._script.line(
                f"> {name}", {"kill": "is killed", "stop": "is told to stop"}.get(verb, verb + "s")
            )
        if verb == "start":
            predecessor = self._daemons.get(name)
            if predecessor is not None:
                assert predecessor.is_dead, f"{name} runs already"
                await predecessor.ended()
                self._stopped.append(predecessor)
            self._daemons[name] = DaemonRun(name, self._environment)
            self._daemons[name].start()
            return
        daemon = self._daemons.pop(name)
        if verb == "kill":
            daemon.kill()
            await daemon.ended()
        else:
            assert verb == "stop", what
            await daemon.stop()
            self._script.line(f"> {name}", "has stopped")
        self._stopped.append(daemon)

    async def _set_clock(self, seconds: int) -> None:
        """Change the clock of qlop's machine, and restart the daemon."""
        self._script.line("> machine", f"its clock is set by {seconds} s")
        began = self._environment.clock.began + timedelta(seconds=seconds)
        self._environment.clock = VirtualClock(began)
        await self._qlop("stop")
        await self._qlop("start")

    async def _kill_when(self, what: str) -> None:
        verb, moment = what.split()
        assert moment in {"intended", "sending", "sent", "dispatched", "ended"}, what
        self._environment.kill_points.append((moment, verb))

    async def _lease(self, what: str) -> None:
        self._script.line("> lease", what)
        match what:
            case "lost":
                self._environment.lease.holder = "somebody else"
            case "regained":
                self._environment.lease.holder = "qlop"
            case _:
                raise AssertionError(what)

    async def _journal(self, what: str) -> None:
        self._script.line("> journal", what)
        match what:
            case "full" | "has room":
                self._disk.full = what == "full"
            case "lost":
                self._disk.records.clear()
                self._invariants.forget()
            case _:
                restored = re.fullmatch(r"restored from (-?\d+)", what)
                assert restored is not None, what
                then = BEGIN + timedelta(seconds=int(restored[1]))
                self._disk.records[:] = [one for one in self._disk.records if one.at <= then]
                self._invariants.forget()

    def _adopted(self) -> frozenset[int]:
        found: set[int] = set()
        for order in self._environment.book.records():
            if isinstance(order, Adopt | Claim):
                found.add(order.vmid)
            elif isinstance(order, Rename | RenameCluster):
                found |= order.guests.keys()
        return frozenset(found)

    async def _maintain(self, _: str) -> None:
        site = SimSite(self._environment, lambda: self._last, self._sim, self._daemons)
        self._commands.append(asyncio.create_task(site.maintain_all()))

    async def _order(self, text: str) -> None:
        self._script.line("> order", text)
        assert self._last is not None, "an order needs a finished cycle"
        for order in orders.parse_orders(text, self._last, self._environment.clock.now()):
            self._environment.book.append(order)
            if isinstance(order, Drain):
                self._invariants.included |= order.unmanaged.keys()
        for daemon in self._daemons.values():
            daemon.triggers.request_cycle()

    async def _note(self, text: str) -> None:
        self._script.line("> note", text)


class _Counting:
    """An API that records all changes."""

    def __init__(self, api: InProcessApi) -> None:
        self._api = api
        self.sent: list[str] = []
        self.routes: set[str] = set()

    async def call(self, call: PveCall) -> Any:
        """Pass the call on."""
        self.routes.add(f"{call.method.value} {call.route}")
        if call.is_mutation and not is_probe(call):
            self.sent.append(f"{call.method.value} {call.path}")
        return await self._api.call(call)


class _Shell:
    """The command of the restricted SSH key, run on the simulated cluster."""

    def __init__(self, cluster: Cluster, clock: VirtualClock) -> None:
        self._cluster = cluster
        self._clock = clock

    async def run(self, _command: str, *, timeout_s: float) -> str:
        """Return the two files."""
        del timeout_s
        self._cluster.advance(self._clock.now().timestamp())
        return self._cluster.version_text() + self._cluster.vmlist_text()


_COMMAND = re.compile(r"""(?:'[^']*'|"'"|[^&])+""")
"""One of the commands between ``&&``."""
_TEMPLATES = frozenset({9000, 9001, 9002, 9003})


def _verdict_text(verdict: object) -> str:
    if isinstance(verdict, Held):
        remedy = f" [{verdict.remedy}]" if verdict.remedy else ""
        return f"held, {verdict.reason.value}: {verdict.message}{remedy}"
    held = getattr(verdict, "held", None)
    return "under way" + (f"; {_verdict_text(held)}" if held is not None else "")


def _reason(verdict: object) -> str:
    return verdict.reason.value if isinstance(verdict, Held) else "under way"


def _folded(text: str) -> str:
    return " / ".join(line.strip() for line in text.strip().splitlines())


def _can_be_compacted(records: Sequence[JournalRecord]) -> bool:
    history = fold(records)
    gone = compact.outdated(records, history, keep_after=datetime.max.replace(tzinfo=UTC))
    return not compact.changes_history(records, history, gone)
