"""Cut the power of nodes while qlop works, and collect what the oracles find."""

import asyncio
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import override

from qlop.adapters.settings.reporting import NotifySettings
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.orders.orders import Drain
from qlop.model.verdict import Hold, held_in
from qlop.reporting.notify.outbox import Outbox
from qlop.reporting.notify.tracker import Tracker
from tests.faults.power_cuts import oracles, site
from tests.faults.power_cuts.cuts import Cut
from tests.scenarios import stage
from tests.virtual_time import now_s

MENDED_S = 2400.0
"""PVE repeats a failed copy after 30 minutes at the latest."""
_LOOK_S = 5.0
_RESTART_S = 20.0

_HARMLESS = frozenset({Hold.ORPHANED, Hold.DRAIN, Hold.BACKOFF, Hold.HALF_MADE, Hold.REVISION_BAD})
"""A replaced guest is kept, or a return after a drain, a swap or a rollout has failed."""


@dataclass(slots=True)
class Outcome:
    """The first failures end a run. ``reached`` counts what has happened until then."""

    failures: list[str] = field(default_factory=list)
    reached: Counter[str] = field(default_factory=Counter)
    transcript: str = ""


class _FailedError(Exception):
    pass


class PowerCuts(stage.StoryRun):
    """A site whose people only give the approvals and remove the locks that qlop asks for."""

    cuts: Sequence[Cut]
    outcome: Outcome

    @override
    async def _wait_for_end(self) -> None:
        self.world = self._cluster.world
        self._edited, self.outbox = site.Manifests(), Outbox()
        self._drained: set[str] = set()
        self._restart_at = None
        with suppress(_FailedError):
            await self._mend()
            for cut in self.cuts:
                await self._cut_power(cut)
            await self._mend()

    @override
    async def _qlop(self, what: str) -> None:
        self._tracker, self._started_at = Tracker(NotifySettings()), now_s()
        await super()._qlop(what)

    @override
    def _is_converged(self) -> bool:
        return not self.outcome.failures and super()._is_converged()

    def _work_left(self) -> list[str]:
        """Return what qlop has not finished. Some holds leave the promise whole."""
        if not self._daemons or self._last is None:
            return ["qlop is off"]
        return [
            f"{one.name}: {held.message if held else 'under way'}"
            for one in self._last.status.everything
            if not one.is_ready
            if (held := held_in(one.verdict)) is None or held.reason not in _HARMLESS
        ]

    @override
    def _note_cycle(self, result: CycleResult) -> None:
        super()._note_cycle(result)
        for notice in self._tracker.note(result.status, self.outbox, now_s()):
            problem = notice.problem
            text = f"ended: {problem.title}" if notice.ended_at else problem.title
            self._script.line("  notifies", " ".join((text, *problem.details)))

    def warned(self) -> set[oracles.Replica]:
        """Return the guests with an open notification about their promise."""
        found = [one.problem for one in self.outbox.reported.values()]
        names = {one.subject for one in found if one.key.startswith("survive/")}
        return {
            replica
            for guest in self.world.guests.values()
            if (guest.config.get("name") or guest.config.get("hostname")) in names
            if (replica := oracles.replica_of(guest))
        }

    async def _cut_power(self, cut: Cut) -> None:
        self.outcome.reached["cuts"] += 1
        await self._note(f"cut {self.outcome.reached['cuts']}: {cut}")
        for event, pause_s in cut.before:
            await self.happen(event)
            await self.wait(pause_s)
        node, first = self._node(cut.node), len(self.world.truth.failovers)
        has_run = bool(self._daemons) and now_s() - self._started_at > site.INTERVAL_S
        known = oracles.AtCut(
            promised=self._edited.protected, warned=self.warned(), was_watched=has_run
        )
        is_calm = not cut.meanwhile and all(event == "wait" for event, _ in cut.before)
        is_whole = is_calm and not self._drained and not self._gaps()
        await self._sim(f"node {node} down")
        await self.wait(cut.down_s / 2)
        await self.happen(cut.meanwhile or "wait")
        await self.wait(cut.down_s / 2)
        if is_whole and cut.down_s >= oracles.RECOVERED_S:
            promised = [one for one in site.REPLICAS if one[0] in known.promised]
            down = [one for one in promised if not oracles.running(self.world, one)]
            self._judge(f"stays down: {one}" for one in down)
        await self._sim(f"node {node} up")
        await self.wait(_LOOK_S if cut.next_after_s is None else cut.next_after_s)
        if cut.next_after_s is None:
            await self._mend()
        self._judge(oracles.silent_loss(self.world, first, known))
        for one in self.world.truth.failovers[first:]:
            self.outcome.reached["failovers"] += 1
            if one.lost_s > site.DATA_LOSS_MAX_S:
                self.outcome.reached[f"large losses, qlop {'ran' if has_run else 'was off'}"] += 1

    async def _mend(self) -> None:
        """End all disturbances, and wait until the promise is whole and its alerts have ended."""
        self.world.storages["tank"].fill_bytes.clear()
        if self._edited.memory_mib != site.MEMORY_MIB:
            await self._edit(memory_mib=site.MEMORY_MIB)
        until = now_s() + MENDED_S
        while self._drained or self._gaps() or self.warned() or self._work_left():
            if now_s() > until:
                titles = [one.problem.title for one in self.outbox.reported.values()]
                self._judge(
                    [f"not mended: {self._gaps()}; {self._work_left()}; notified: {titles}"]
                )
            orders = self._last.status.orders if self._last and self._drained else ()
            if drains := [one for one in orders if isinstance(one, Drain)]:
                await self._order(f"undrain {drains[0].node} 1m")
                self._drained.clear()
            await self._help_as_root()
            await self.wait(2 * _LOOK_S)
        for one in self._last.status.subjects if self._last else ():
            if (held := held_in(one.verdict)) and held.reason is not Hold.ORPHANED:
                self.outcome.reached[f"ended with the hold {held.reason.value}"] += 1

    async def _help_as_root(self) -> None:
        """Run the command of a hold after a dead task: remove its lock, or end HA's error."""
        for one in self._last.status.subjects if self._last and self._daemons else ():
            held, guest = held_in(one.verdict), self.world.guests.get(one.vmid or 0)
            if held and guest and guest.lock and f" unlock {guest.vmid}`" in held.remedy:
                self.outcome.reached["unlocked by root"] += 1
                await self._sim(f"unlock {guest.vmid}")
            for sid, service in self.world.ha.services.items():
                if held and f"`ha-manager set {sid} --state disabled`" in held.remedy:
                    self.outcome.reached["disabled by root"] += service.request != "disabled"
                    service.options["state"] = "disabled"

    def _gaps(self) -> list[str]:
        return list(oracles.gaps(self.world, self._edited.protected))

    async def wait(self, seconds: float) -> None:
        until = now_s() + seconds
        while now_s() < until:
            await asyncio.sleep(min(_LOOK_S, until - now_s()) + 0.001)
            self._cluster.advance(self._world_clock.now().timestamp())
            self._judge([*oracles.without_data(self.world), *oracles.running_twice(self.world)])
            if self._restart_at is not None and now_s() >= self._restart_at:
                self._restart_at = None
                await self._qlop("start")
            await self._approve()

    async def _approve(self) -> None:
        plan = self._last.plan if self._last is not None and self._daemons else None
        if plan is not None and plan.awaiting_approval:
            self.outcome.reached["approvals"] += 1
            await self._order(f"approve {plan.awaiting_approval[0].action.subject} 1h")

    def _judge(self, failures: Iterable[str]) -> None:
        self.outcome.failures += failures
        if self.outcome.failures:
            raise _FailedError

    def _node(self, name: str) -> str:
        if name in site.NODES:
            return name
        found = oracles.running(self.world, (name, 1)) or oracles.guests_of(self.world, (name, 1))
        return found[-1].node

    async def _edit(self, **changes) -> None:
        self._edited = replace(self._edited, **changes)
        await self._write(dict(self._edited.texts()))

    async def happen(self, event: str) -> None:
        """Let an event begin, unless people could not do this now."""
        name, _, what = event.partition(" ")
        protected = self._edited.protected
        match name:
            case "drain" if not self._drained and self._last and self._last.plan:
                self._drained.add(self._node(what))
                await self._order(f"drain {self._node(what)} 1m")
            case "rollout":
                await self._edit(cores=3 - self._edited.cores)
            case "bad-rollout":
                for guest in oracles.running(self.world, ("db", 1)):
                    await self._try(f"guest {guest.vmid} app needs memory={site.MEMORY_MIB}")
                await self._edit(
                    memory_mib=site.MEMORY_MIB + 64 * (1 + self.outcome.reached[name])
                )
            case "swap":
                await self._swap()
            case "full":
                await self._sim(f"storage tank@{what} fill 100")
            case "kill" if self._daemons:
                await self._qlop("kill")
                pause_s = self.world.random.uniform(1, 10) * _RESTART_S
                self._restart_at = None if what == "for good" else now_s() + pause_s
            case "unprotect":
                await self._edit(protected=protected - {what})
            case "protect":
                await self._protect_anew(what)
            case _:
                return
        self.outcome.reached[name] += 1

    async def _protect_anew(self, service: str) -> None:
        if service in self._edited.protected:
            await self._edit(protected=self._edited.protected - {service})
            await self.wait(self.world.random.choice((10, 60, 150)))
        await self._edit(protected=self._edited.protected | {service})

    async def _swap(self) -> None:
        for guest in oracles.running(self.world, ("db", 1)):
            await self._try(f"backup {guest.vmid} nas")
            await self.wait(45)
            saved = [one for one in self.world.volumes.values() if one.content == "backup"]
            if own := [one.volid for one in saved if one.vmid == guest.vmid]:
                with suppress(CommandError):
                    await self._order(f"restore db={own[-1]} 2h")


def play(
    cuts: Sequence[Cut], *, seed: int = 1, is_pve_8: bool = False, run: type[PowerCuts] = PowerCuts
) -> Outcome:
    """Build the site, and cut the power once for each of ``cuts``."""
    outcome = Outcome()

    def begin(*arguments) -> PowerCuts:
        made = run(*arguments)
        made.cuts, made.outcome = cuts, outcome
        return made

    played = stage.play(site.first_day(seed=seed, is_pve_8=is_pve_8), run=begin)
    outcome.failures += played.broken
    outcome.transcript = played.transcript
    return outcome
