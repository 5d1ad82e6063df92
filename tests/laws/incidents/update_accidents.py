"""The updates that kill applications, and the rollbacks by people.

A watcher installs nothing, so a colleague takes the snapshots and runs apt there.
"""

from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial

from pvesim.guests import files
from pvesim.shell import interpreter, packages
from pvesim.shell.session import Session, Streams
from tests.laws.incidents import accidents
from tests.laws.incidents.accidents import Names
from tests.laws.incidents.applications import BEHIND_START_PAGE
from tests.laws.incidents.stage import Stage
from tests.laws.incidents.truth import Fault
from tests.laws.incidents.updates import FAILURES_MAX, Round

PATCHED = ("erp-app", "mail", "booking", "zabbix", "intranet", "lis")
"""These VMs have apt and an agent, and their snapshots cause no pause."""
_TURN_S = 8 * 60
"""The time in the window for one guest. It is enough for the grace of a check, and its failure."""
_RETURN_S = 6 * 60
"""The window stays open for so long after the last turn, so that an update could return."""
_BY_HAND = "before-apt"


def patch(stage: Stage, *, fatal: Names, good: Names = (), rolls_back: bool = False) -> None:
    """Play a round. People roll back after the alarm if ``rolls_back``, else after the round."""
    names = [*fatal, *good]
    earlier = _prepare(stage, fatal, good)
    closes_at = _begin_round(stage, names)
    waiting = [*fatal] if rolls_back else []
    while stage.now < closes_at:
        stage.wait(30)
        for name in [name for name in waiting if _is_noticed(stage, name)]:
            waiting.remove(name)
            _roll_back(stage, name, earlier[name])
    stage.wait(120)  # The result of the round is sent.
    for name in names:
        _clean_up(stage, name, earlier[name])


def vendor_update(stage: Stage, *, fatal: Names, good: Names = ()) -> None:
    """A person orders a snapshot with an end, and a vendor then installs an update."""
    names = [*fatal, *good]
    earlier = _prepare(stage, fatal, good)
    stage.oracle.updates.round = Round()
    for name in names:
        if stage.mode == "watched":
            _snapshot_by_hand(stage, name)
        elif stage.truth.has_checks:
            stage.type(f"qlop snapshot {name} --for 2m")
        else:  # Without a check, only a person can know whether the snapshot is still needed.
            stage.type(f"qlop snapshot {name} --for 2m --at-end ask")
        _upgrade(stage, name)
    stage.wait(9 * 60)
    stage.await_alarms()
    for name in names:
        _clean_up(stage, name, earlier[name])


def _prepare(stage: Stage, fatal: Names, good: Names) -> dict[str, set[str]]:
    """Let only these guests have updates. Return the snapshots that they have now."""
    truth = stage.truth
    for name in truth.vmids:
        files.remove(truth.world, truth.guest(name), packages.UPDATES)
    stage.do("guest {} updates openssl", *fatal, *good)
    stage.do("guest {} bad-update down", *fatal)
    for name in fatal:
        is_visible = stage.has_check_of_application(name)
        stage.expect_outage(name, "crash-app", accidents.HANG_S, is_visible=is_visible)
    for name in (*fatal, *good):
        stage.oracle.updates.follow(name)
    stage.oracle.accidents = len(fatal) + 1
    return {name: {*truth.guest(name).snapshots} for name in (*fatal, *good)}


def _begin_round(stage: Stage, names: Names) -> float:
    """Move the monthly window to the next minute. Return when it closes."""
    stage.oracle.updates.round = Round()
    opens_at = stage.now - stage.now % 60 + 120
    closes_at = opens_at + len(names) * _TURN_S + _RETURN_S
    if stage.mode == "watched":
        for name in names[:FAILURES_MAX]:
            _snapshot_by_hand(stage, name)
            _upgrade(stage, name)
        return closes_at
    start, end = (datetime.fromtimestamp(at, UTC) for at in (opens_at, closes_at))
    week = (start.day + 6) // 7 if start.day <= 28 else "last"
    day = f"{start:%a}#{week}".lower()
    window = f"{{days: ['{day}'], start: '{start:%H:%M}', end: '{end:%H:%M}'}}"
    stage.note(f"a patch round: {window}")
    stage.site.add("cluster", f"defaults: {{osUpdates: {{window: {window}}}}}")
    return closes_at


def _snapshot_by_hand(stage: Stage, name: str) -> None:
    stage.in_gui(name, "POST", "/snapshot", snapname=_BY_HAND)
    stage.await_tasks()


def _upgrade(stage: Stage, name: str) -> None:
    stage.note(f"apt-get upgrade in {name}")
    session = Session(world=stage.truth.world, guest=stage.truth.guest(name), pid=1)
    assert interpreter.run(session, ["apt-get", "upgrade"], Streams()) == 0
    stage.truth.sample()


def _is_noticed(stage: Stage, name: str) -> bool:
    """Return whether a dead application was told, or its users have had the time to call."""
    outages = stage.truth.during((Fault.OUTAGE, name), stage.now, stage.now)
    is_told = (Fault.OUTAGE, name) in stage.oracle.open
    return any(is_told or span.seconds(until=stage.now) > _TURN_S for span in outages)


def _roll_back(stage: Stage, name: str, earlier: set[str]) -> None:
    for snapshot in sorted(stage.truth.guest(name).snapshots.keys() - earlier)[:1]:
        stage.in_gui(name, "POST", f"/snapshot/{snapshot}/rollback", start="1")
        stage.truth.stated.discard((Fault.BAD_UPDATE, name))
        stage.oracle.counts["rollbacks"] += 1
        stage.await_tasks()


def _clean_up(stage: Stage, name: str, earlier: set[str]) -> None:
    """Bring the guest back, take the vendor's corrected update, and delete the snapshots."""
    truth, guest = stage.truth, stage.truth.guest(name)
    if not truth.has_booted(name):
        _roll_back(stage, name, earlier)
        stage.wait_while(lambda: not truth.works(name), 240)
    if not truth.works(name):  # The snapshot is gone.
        stage.do("guest {} app ok", name)
    files.remove(truth.world, guest, packages.DAMAGE)
    stage.wait(60)
    if (Fault.BAD_UPDATE, name) in {*stage.oracle.open} & truth.stated:
        stage.oracle.updates.allow_again(name)
        stage.type(f"qlop approve {name}")
        stage.wait(_TURN_S)
    for snapshot in sorted(guest.snapshots.keys() - earlier):
        stage.in_gui(name, "DELETE", f"/snapshot/{snapshot}")
        stage.await_tasks()


def _drawn(stage: Stage, names: Names) -> Names:
    """Return the guests that can be patched. Those that were drawn come first."""
    patched = (name for name in (*names, *PATCHED) if name in PATCHED)
    return [name for name in dict.fromkeys(patched) if name in stage.truth.vmids]


def _one_bad_update(stage: Stage, names: Names) -> None:
    first, second, *_ = _drawn(stage, names)
    patch(stage, fatal=[first], good=[second], rolls_back=True)


def _many_bad_updates(stage: Stage, names: Names) -> None:
    patch(stage, fatal=_drawn(stage, names)[: FAILURES_MAX + 1])


def _beside_start_page(stage: Stage, names: Names, play: Callable[..., None]) -> None:
    play(stage, fatal=[BEHIND_START_PAGE, _drawn(stage, names)[0]])


ACCIDENTS: dict[str, Callable[[Stage, Names], None]] = {
    "rolled-back-update": _one_bad_update,
    "fatal-updates": _many_bad_updates,
    "update-behind-start-page": partial(_beside_start_page, play=patch),
    "vendor-update": partial(_beside_start_page, play=vendor_update),
}
