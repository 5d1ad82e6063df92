"""Play the death and the return of a node, and compare what qlop has promised with pvesim."""

import traceback
from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

from tests.laws.untidy import inventory, person
from tests.laws.untidy.drawing import VICTIM, Layout
from tests.laws.untidy.site import UntidySite, move_in, without_qlop
from tests.laws.untidy.witness import LOOK_S, WRITE_S, name_of

_ROUNDS = 4
"""So often the person reads the status after the return, and follows it."""


@dataclass
class Result:
    faults: list[str] = field(default_factory=list)
    transcript: list[str] = field(default_factory=list)
    counts: Counter[str] = field(default_factory=Counter)

    def text(self) -> str:
        return "\n".join([*self.transcript, *self.faults])


def play(root: Path, layout: Layout) -> Result:
    """Play the whole incident. An exception is a fault too, so that a long run goes on."""
    result = Result()
    try:
        with without_qlop(root, layout) as site:
            site.faults, site.transcript = result.faults, result.transcript
            _describe(site, layout)
            move_in(site, layout)
            _Incident(site, layout, result.counts).play()
    except Exception:  # noqa: BLE001
        result.faults.append(f"error: {traceback.format_exc(limit=-3)}")
    return result


def _describe(site: UntidySite, layout: Layout) -> None:
    site.note(f"memory in GiB: {[node.memory_gib for node in layout.spec.nodes]}")
    for guest in layout.spec.guests:
        disks = {key: value for key, value in guest.config.items() if ":" in value}
        site.note(
            f"{name_of(site.world.guests[guest.vmid])} ({guest.vmid}) on {guest.node}: {disks},"
            f" HA {guest.ha}, replicas {guest.replicated_to}, snapshots {[*guest.snapshots]}"
        )
    site.note(str({key: value for key, value in vars(layout).items() if key != "spec"}))


class _Incident:
    def __init__(self, site: UntidySite, layout: Layout, counts: Counter[str]) -> None:
        self._site, self._layout, self._counts = site, layout, counts
        self._before = inventory.take(site.world)
        self._running = [name for name in self._before if site.witness.working(name)]
        self._hit = [name for name in self._running if self._before[name]["node"] == VICTIM]
        self._hit_vmids = [str(site.witness.working(name).vmid) for name in self._hit]
        status = site.status()
        self._known = {_kind(problem) for problem in status["problems"]}
        # A guest that was shut down boots with its node, and then has its old risks again.
        self._known.update(map(_kind, site.problems_before_shutdowns))
        for name, facts in self._before.items():
            if not facts["backup jobs"]:  # Its first backup gives this old risk another code.
                self._known.add(("no-job", name))
        self._promises = {}
        for loss in status["risks"]["losses"]:
            name = name_of(site.world.guests[loss["vmid"]])
            if name in self._hit:
                site.note(f"SAFE? {loss}")
                if loss["is_restorable"] or loss.get("is_recovered_by_ha"):
                    self._promises[name] = loss

    def play(self) -> None:
        site = self._site
        site.forget_messages()
        site.witness.note_death(VICTIM)
        site.note(f"{VICTIM} loses its power")
        site.do(f"node {VICTIM} down", wait_s=300 if site.world.ha.services else 100)
        self._recover()
        if self._layout.away_s:
            site.wait(90)  # The messages of the recovery are sent.
            site.skip(self._layout.away_s)
            site.start_daemon()
        site.steps.clear()
        bring_home(site, self._known)
        check_as_before(site, self._before, self._running)
        self._counts["steps of the return"] = len(site.steps)
        self._counts["messages"] = len(site.sent)

    def _recover(self) -> None:
        site = self._site
        shown = person.run(site, person.RESTORE)
        _wait_until(site, lambda: self._back() >= self._promises.keys())
        site.wait(2 * WRITE_S)
        for name, promise in self._promises.items():
            check_promise(site, name, promise)
        at_once = self._back()
        if flags := person.proposed_flags(shown, [*self._hit, *self._hit_vmids]):
            person.run(site, f"{person.RESTORE} {flags}")
        for name in self._hit:
            if self._layout.is_watched or name in self._layout.unmanaged:
                person.restore_in_pve(site, name)
        site.wait(3 * WRITE_S)
        person.protect_own_restores(site)
        for name in self._before:
            if name not in self._running and site.witness.working(name):
                site.report(f"restraint: {name} was off on purpose, and runs")
        self._counts["running guests on the dead node"] = len(self._hit)
        self._counts["promised"] = len(self._promises)
        self._counts["back without a promise"] = len(at_once - self._promises.keys())
        self._counts["back with a flag, or by hand"] = len(self._back() - at_once)

    def _back(self) -> set[str]:
        return {name for name in self._hit if self._site.witness.working(name)}


def check_promise(site: UntidySite, name: str, promise: dict) -> None:
    """Report a guest that does not work, or that has lost more than qlop said."""
    if not site.witness.working(name):
        site.report(f"promise: {name} does not work")
    for (owner, slot), data_at in site.witness.went_back.items():
        if owner == name and not _allows(promise, slot, data_at):
            lost = f"{site.witness.died_at - data_at:.0f} s" if data_at else "all"
            site.report(f"promise: {slot} of {name} has lost {lost}, which was not said")


def _allows(promise: dict, slot: str, data_at: float) -> bool:
    if slot in promise["detail"].partition("all of")[2]:
        return True
    if promise["since"] is None:
        is_promised = promise["is_restorable"] or promise["is_recovered_by_ha"]
        return not is_promised and promise["loses"] in {"unknown", "everything"}
    return data_at >= datetime.fromisoformat(promise["since"]).timestamp() - WRITE_S - LOOK_S


def bring_home(site: UntidySite, known: Collection[tuple[str, str]] = ()) -> None:
    """Boot the node, and follow the status until it has only the problems that were ``known``."""
    site.note(f"{VICTIM} boots")
    site.do(f"node {VICTIM} up", wait_s=90)
    for _ in range(_ROUNDS):
        problems = _new_problems(site, known)
        if not problems:
            break
        for problem in problems:
            site.note(f"STATUS {problem['title']} {problem['message']} {problem['remedy']}")
            if person.MOVE_STOPPED in problem["remedy"]:
                person.move_stopped(site, problem["subjects"][0])
        remedies = dict.fromkeys(problem["remedy"] for problem in problems)
        if any(person.LOWER_RESERVE in remedy for remedy in remedies):
            person.give_up_reserve(site)
        if any(person.FAILBACK in remedy for remedy in remedies):
            person.fail_back(site)
        else:
            person.follow(site, " ".join(remedies))
        site.wait(40)
    site.wait(90)  # The calm must last, and the last messages are sent.
    for problem in _new_problems(site, known):
        site.report(f"calm: {problem['code']}: {problem['title']} {problem['message']}")


def _new_problems(site: UntidySite, known: Collection[tuple[str, str]]) -> list[dict]:
    problems = []
    for problem in site.status()["problems"]:
        is_new = problem["need"] != "info" and _kind(problem) not in known
        if is_new or person.FAILBACK in problem["remedy"]:
            problems.append(problem)
    return problems


def _kind(problem: dict) -> tuple[str, str]:
    """Return the code and the subjects of a problem, without VMIDs."""
    return problem["code"], " ".join(name.partition(" (")[0] for name in problem["subjects"])


def check_as_before(site: UntidySite, before: inventory.Inventory, running: list[str]) -> None:
    """Compare the site with its past, after PVE has tried each usual replication job again."""
    site.skip(16 * 60)
    for name in running:
        if not site.witness.working(name):
            site.report(f"as before: {name} does not work")
    for difference in inventory.differences(before, site.world):
        site.report(f"as before: {difference}")


def _wait_until(site: UntidySite, is_done: Callable[[], bool]) -> None:
    for _ in range(12):
        if is_done():
            return
        site.wait(10)
