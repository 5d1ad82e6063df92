"""Tell people of the bugs that the daemon has contained.

The bug may be in any helper for texts, so this module uses none.
"""

from collections.abc import Iterable
from typing import Final
from zlib import crc32

from qlop.model.bugs import CYCLE, CYCLES_TOLD_AFTER, Bug, Hides, Part, PartKind
from qlop.model.features.oversight import STAYS_OFF
from qlop.model.status.needs import Need
from qlop.model.status.outage import Cause, Outage
from qlop.model.status.problem import DOWN, Delay, Problem, Problems, Proof
from qlop.model.status.status import Status
from qlop.model.status.topic import Topic
from qlop.model.subject import SubjectKind

CODE: Final = "bug"
CYCLE_KEY: Final = "bug/cycle"
NAMES_MAX: Final = 8

_REPORT: Final = "Please report the bug with the output of `qlop doctor`."


def problems(status: Status) -> Problems:
    """Yield one problem for the failing cycles, and one for each other bug."""
    if status.lacks_plan:
        yield _failing_cycles(status)
    for bug in status.bugs:
        if CYCLE not in bug.failing:
            yield _failing_parts(bug)


def offline_nodes(status: Status) -> Problems:
    """Yield the offline nodes in a bare form, because a bug stops their judgement."""
    in_maintenance = {drain.node for drain in status.drains}
    for node in status.nodes:
        if node.seen and not node.online and node.name not in in_maintenance:
            subject = f"{SubjectKind.NODE.value}/{node.name}"
            title = f"Node {node.name} is offline."
            yield Problem(
                key=f"{DOWN}{subject}",
                code=Cause.NODE_OFFLINE.value,
                subjects=(subject,),
                node=node.name,
                title=title,
                topic=Topic.OUTAGES,
                delay=Delay.SHORT,
                proof=Proof.NODE,
                outage=Outage(
                    subject=subject, cause=Cause.NODE_OFFLINE, message=title, node=node.name
                ),
                fails_probe=True,
                risk=STAYS_OFF,
            )


def _failing_cycles(status: Status) -> Problem:
    since = status.lacks_plan_since or status.at
    own = [bug for bug in status.bugs if CYCLE in bug.failing]
    facts = [_error_text(bug) for bug in own]
    others = [part for bug in own for part in bug.parts if part != CYCLE]
    if others:
        facts.append(f"Not checked: {_names(others)}.")

    title = "A bug in qlop stops all changes."
    stopped = (
        "qlop does not start, heal, change or back up any guest now, and carries out no order."
    )
    going_on = (
        "Guests keep running, and PVE's own backup jobs and HA go on. qlop still watches the"
        " cluster, sends alarms, takes dumps, and follows its running actions to their end."
    )
    remedy = (
        "If the bug began after an order, end that order with `qlop revoke ID`: `qlop status` shows"
        " the ids. If it began after a commit, revert that commit. Until then, the alarm of a crashed"
        " guest says what to do in PVE."
    )
    if status.only_watches:
        title = "A bug keeps qlop from watching the cluster."
        stopped = "qlop sends no alarm about guests."
        going_on = "Guests keep running, and PVE's own backup jobs and HA go on."
        remedy = "Until qlop works again, check the guests in PVE."
    elif not status.is_read or any(map(_blinds, status.bugs)):
        going_on = (
            "Guests keep running, and PVE's own backup jobs and HA go on. qlop may miss an outage,"
            " so check the guests in PVE."
        )
    return Problem(
        key=CYCLE_KEY,
        code=CODE,
        cause="cycle",
        need=Need.PERSON if abs(status.at - since) >= CYCLES_TOLD_AFTER else Need.WAITS,
        title=title,
        message=f"{title} {stopped} {going_on}",
        below_title=f"{stopped} {going_on}",
        details=tuple(facts),
        remedy=f"{remedy} {_REPORT}",
        since=since,
        topic=Topic.DAEMON,
        delay=Delay.NONE,
        proof=Proof.NONE,
    )


def _failing_parts(bug: Bug) -> Problem:
    first = bug.parts[0]
    name = f"the plan of {first.name}" if first.kind is PartKind.GUEST else first.name
    title = f"A bug has stopped a part of qlop: {name}."
    guests = [part for part in bug.parts if part.kind is PartKind.GUEST]
    others = [part for part in bug.parts if part not in {CYCLE, *guests}]
    effects = []
    remedy = _REPORT
    if CYCLE in bug.parts:
        effects.append("Some cycles have failed, so changes may come late.")
    if held := [part for part in guests if part in bug.failing]:
        effects.append(
            f"qlop does not start, heal, change or back up these guests: {_names(held)}."
        )
        remedy = f"Revert their newest edit, or revoke their newest order. {_REPORT}"
    elif guests:
        effects.append(f"qlop could not plan these guests, and now can again: {_names(guests)}.")
    if others:
        effects.append(f"Not checked: {_names(others)}.")
    if _blinds(bug):
        effects.append("qlop may miss an outage, so check the guests in PVE.")
    effects.append("The other parts go on.")
    checksum = f"{crc32(f'{bug.error} {bug.place}'.encode()):08x}"
    return Problem(
        key=f"bug/{checksum}",
        code=CODE,
        cause=checksum,
        title=title,
        message=" ".join([title, *effects]),
        below_title=" ".join(effects),
        details=(_error_text(bug),),
        remedy=remedy,
        since=bug.since,
        topic=Topic.DAEMON,
        delay=Delay.NONE,
        proof=Proof.NONE,
    )


def _blinds(bug: Bug) -> bool:
    return any(part.hides is Hides.OUTAGES for part in bug.failing)


def _error_text(bug: Bug) -> str:
    return f"The error is {bug.error} in {bug.place}."


def _names(parts: Iterable[Part]) -> str:
    names = [*dict.fromkeys(part.name for part in parts)]
    if len(names) > NAMES_MAX:
        names[NAMES_MAX:] = [f"and {len(names) - NAMES_MAX} more"]
    return ", ".join(names)
