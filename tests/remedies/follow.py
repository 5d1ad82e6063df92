"""Play a story until a hold offers a command, run this command, and see what becomes of the hold."""

import asyncio
import contextlib
import re
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any, override

import typer

from qlop.cli import main
from qlop.cycle.command_rules.missing import disappearance
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.action.action_id import approval_key
from qlop.model.guest.purpose import Purpose
from qlop.model.ids import GuestName, NodeName, OrderId
from qlop.model.orders.orders import CancelReturn, Head, Recreate, Revoke, approval_id
from qlop.model.verdict import held_in
from qlop.recovery import restore_orders
from tests import builders
from tests.remedies.offers import ASSEMBLED, offers
from tests.scenarios import orders, stage, story
from tests.scenarios.story import Expectation, Step
from tests.simulated import node_commands
from tests.virtual_time import now_s

AFTER_S = 330.0
"""How long a hold may last after its command. A refused action is repeated after five minutes."""


@dataclass(frozen=True, slots=True)
class Case:
    """A story with the hold. ``script`` replaces its steps from the time of the first one.

    ``fill`` has the words that a person replaces in the command. ``which`` chooses one of several
    commands that begin alike.
    """

    story: str
    script: tuple[tuple[float, str, Any], ...] = ()
    fill: Mapping[str, str] = field(default_factory=dict)
    which: int = 0
    first: tuple[str, Any] | None = None
    """The step that the remedy asks for before its command."""
    last: tuple[str, Any] | None = None
    """The step that it asks for after its command."""
    storage_options: Mapping[str, str] = field(default_factory=dict)
    """More options for each storage of the story."""
    after_s: float = 0
    """How long the person needs to begin."""
    returns: bool = False
    """The command repeats an attempt, which fails again in this story."""


def remedies(result: CycleResult) -> Iterator[tuple[str, str]]:
    """Yield the subjects that are held or can't move, with their remedies."""
    if result.plan is not None:
        for name, one in (*result.plan.verdicts.items(), *result.plan.object_verdicts.items()):
            if (held := held_in(one.verdict)) is not None:
                yield str(name), held.remedy
        for drain in result.plan.drains:
            yield from ((guest.name, guest.remedy) for guest in drain.guests)


def follow(offer: str, case: Case) -> tuple[str, ...]:
    """Return what goes wrong if a person runs the command of ``offer``."""
    told = story.read(case.story)
    steps = [Step(at=at, verb=verb, what=what) for at, verb, what in case.script]
    kept = [step for step in told.script if not steps or step.at < steps[0].at]
    storages = [
        replace(one, options={**one.options, **case.storage_options}) for one in told.spec.storages
    ]
    told = replace(
        told,
        spec=replace(told.spec, storages=tuple(storages)),
        node_ssh=False,
        script=(*kept, *steps),
        expect=Expectation(refused=told.expect.refused),
    )

    def run(*arguments: Any) -> _Following:
        return _Following(offer, case, *arguments)

    return stage.play(told, run=run).broken


class _Following(stage.StoryRun):
    """A story that ends with the first hold that offers a command."""

    def __init__(self, offer: str, case: Case, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._offer, self._case = offer, case
        self._shown = asyncio.Event()
        self._has_ended = False

    def _held(self) -> dict[str, str]:
        found = remedies(self._last) if self._last is not None else ()
        return {name: text for name, text in found if offers()[self._offer].search(text)}

    @override
    def _note_cycle(self, result: CycleResult) -> None:
        super()._note_cycle(result)
        if self._held():
            self._shown.set()
        else:
            self._has_ended = True

    @override
    async def _order(self, text: str | tuple[str, Mapping[str, Any]]) -> None:
        """Give an order. A mapping after its text changes its fields."""
        if isinstance(text, str):
            await super()._order(text)
            return
        assert self._last is not None
        for order in orders.parse_orders(text[0], self._last, self._environment.clock.now()):
            self._environment.book.append(replace(order, **text[1]))

    @override
    async def _wait_until(self, at: float) -> None:
        if at > now_s() and not self._shown.is_set():
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._shown.wait(), at - now_s())

    @override
    async def _do(self, step: Step) -> None:
        if not self._shown.is_set():
            await super()._do(step)

    @override
    async def _check_no_changes(self) -> None:
        """Do nothing: the stories check this."""

    @override
    async def _wait_for_end(self) -> None:
        await self._wait_until(max(now_s(), self._story.until or 0) + self._story.limit)
        assert self._held(), f"no hold offers the command:\n{self._script.text()}"
        subject, remedy = min(self._held().items())
        await self._do_now(self._case.first)
        await asyncio.sleep(self._case.after_s)
        await self._type(subject, remedy)
        await self._do_now(self._case.last)
        self._has_ended = False
        await asyncio.sleep(AFTER_S)
        if self._held().get(subject) and not (self._case.returns and self._has_ended):
            self._invariants.broken.append(f"{subject} is still held:\n{self._script.text()}")

    async def _do_now(self, step: tuple[str, Any] | None) -> None:
        if step is not None:
            await super()._do(Step(at=now_s(), verb=step[0], what=step[1]))

    async def _type(self, subject: str, remedy: str) -> None:
        wanted = self._offer.partition(": ")[2].replace("qm ", "(qm|pct) ").replace(ASSEMBLED, "")
        wanted = wanted.replace(" --emergency", " .+ --emergency")
        start = offers()[self._offer].search(remedy)
        assert start is not None
        quoted = [one[1] for one in re.finditer("`(.+?)`", remedy) if one.end() > start.start()]
        command = [one for one in quoted if re.search(wanted, one)][self._case.which]
        for word, value in {"NAME": subject.partition("@")[0], **self._case.fill}.items():
            command = command.replace(word, value)
        if command.startswith("qlop "):
            name, *arguments = shlex.split(command)[1:]
            commands: Any = typer.main.get_command(main.application([name]))
            commands.commands[name].make_context(name, [*arguments])  # It raises for wrong usage.
            await self._run_qlop([name, *arguments])
            return
        self._script.line("> root", command)
        if mode := re.fullmatch(r"ha-manager crm-command node-maintenance (\w+) (\w+)", command):
            await self._sim(f"node {mode[2]} maintenance {'on' if mode[1] == 'enable' else 'off'}")
            return
        if (words := command.split())[1] in {"unlock", "rescan"} and "&&" not in words:
            await self._sim(
                f"unlock {words[2]}" if words[1] == "unlock" else f"guest {words[-1]} rescan"
            )
            return
        if words[1] == "unlock":
            await self._sim(f"unlock {words[2]}")
            command = command.partition(" && ")[2]
        node = re.search(r"on (pve\d)", remedy)
        self._cluster.advance(self._world_clock.now().timestamp())
        node_commands.run(self._cluster, command, node[1] if node else "pve1")

    async def _run_qlop(self, words: list[str]) -> None:
        """Give the order of a command. Its ids must be those of the last plan."""
        assert self._last is not None
        assert self._last.plan is not None
        plan, book, now = self._last.plan, self._environment.book, self._environment.clock.now()
        match words:
            case ["approve", name, "--emergency", *_]:
                text = f"break-glass {name}"
            case ["approve", key] if any(one.fingerprint == key for one in plan.fuses):
                text = "acknowledge fuse"
            case ["approve" | "undo", *keys]:
                asks = {
                    approval_id(approval_key(one.action)): one for one in plan.awaiting_approval
                }
                (subject,) = {asks[key].action.subject if key in asks else key for key in keys}
                text = f"approve {subject}"
            case ["revoke", "freeze"]:
                text = "thaw all"
            case ["revoke", node] if any(one.node == node for one in book.orders().drains):
                text = f"undrain {node}"
            case ["revoke", name]:
                (order,) = (one for one in book.orders() if one.id == name)
                book.append(Revoke(**_head(now), order=order.id))
                return
            case ["not-ours", *vmids]:
                for vmid in vmids:
                    for order in orders.parse_orders(f"not-ours {vmid} 1h", self._last, now):
                        book.append(replace(order, id=OrderId(f"{order.id}-{vmid}")))
                return
            case ["restore-test", name]:
                want = restore_orders.wanted_guest(self._last, GuestName(name))
                backup = replace(builders.backup(), volume=self._case.fill["BACKUP"])
                purpose = Purpose.RESTORE_TEST
                book.append(
                    restore_orders.make_copy(_head(now), self._last, want, backup, purpose)
                )
                return
            case ["recreate", name]:
                assert self._last.inputs is not None
                want = restore_orders.wanted_guest(self._last, GuestName(name))
                gone = disappearance(self._last.inputs, want)
                assert gone is not None
                book.append(
                    Recreate(
                        **_head(now),
                        service=want.service,
                        index=want.index,
                        missing_since=gone.since,
                    )
                )
                return
            case ["restore", name, "--storage" | "--at" as option, value]:
                storage = value if option == "--storage" else ""
                want = restore_orders.wanted_guest(self._last, GuestName(name))
                assert restore_orders.is_missing(self._last, want.name)
                volume = self._case.fill["BACKUP"]
                book.append(
                    restore_orders.restore_missing(_head(now), self._last, want, volume, storage)
                )
                return
            case ["revoke", node, "--stay"]:
                book.append(CancelReturn(**_head(now), node=NodeName(node)))
                return
            case _:
                text = _order_text(words)
        await self._order(f"{text} 1h")


def _order_text(words: list[str]) -> str:
    """Return a command as an order of a story."""
    match words:
        case ["restore", name, "--undo"]:
            return f"undo-restore {name}"
        case ["test-copy", name, "--delete"]:
            return f"delete-copy {name}"
        case ["drain", node, "--include-unmanaged"]:
            return f"drain {node}+unmanaged"
        case ["adopt", name, *_]:
            return f"adopt {name}"
        case ["keep", name]:
            return f"undelete {name}"
        case ["suspend", "--node", node]:
            return f"suspend {node}"
        case [kind, *names]:
            return f"{kind} {'='.join(names) or 'all'}"
        case _:
            raise AssertionError(words)


def _head(now: datetime) -> Head:
    return Head(id=OrderId("remedy"), at=now, by="siti", reason="", until=now + timedelta(hours=1))
