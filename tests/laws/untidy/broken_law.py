"""Break a protection and mend it. Break it again, and let a node die."""

import re
import traceback
from collections.abc import Callable
from pathlib import Path

from tests.laws.untidy import law
from tests.laws.untidy.breakages import Breakage, protected
from tests.laws.untidy.drawing import VICTIM, Layout
from tests.laws.untidy.site import UntidySite, move_in, without_qlop
from tests.laws.untidy.witness import name_of

NEGLECT_S = 26 * 3600
"""The nightly job runs in this time, so a backup is newer than a replica that has stopped."""
_WATCHED_MAX_S = 2 * 3600
_RUNNABLE = re.compile(r"`((?:pvesr|lvextend) [^`]+)`")


def play(root: Path, layout: Layout, breakage: Breakage) -> law.Result:
    result = law.Result()
    layout = protected(layout, breakage)
    try:
        with without_qlop(root, layout) as site:
            site.faults, site.transcript = result.faults, result.transcript
            if breakage.code == "ceph":
                site.do("ceph install")
            move_in(site, layout)
            site.wait(90)
            _tell_and_mend(site, breakage)
            _do(site, breakage.breaks)
            site.skip(NEGLECT_S)
            site.skip(16 * 60)  # Over a day, users write too seldom for the age of a replica.
            site.start_daemon()
            site.wait(120)
            result.counts["started by PVE HA"] = _lose_node(site)
    except Exception:  # noqa: BLE001
        result.faults.append(f"error: {traceback.format_exc(limit=-3)}")
    return result


def _do(site: UntidySite, commands: str) -> None:
    for line in filter(None, commands.split(";")):
        site.note(f"pvesim do {line}")
        if line.split()[0] == "root":
            _, node, script = line.split(maxsplit=2)
            site.as_root(script, node, wait_s=0)
        else:
            site.do(line)


def _alarms(site: UntidySite) -> dict[str, dict]:
    problems = site.status()["problems"]
    return {p["key"]: p for p in problems if p["need"] == "person" and not p["part_of"]}


def _wait_for(site: UntidySite, seconds: int, is_done: Callable[[], object]) -> None:
    if seconds > _WATCHED_MAX_S:  # The daily read also happens at each start.
        site.skip(20)
        site.start_daemon()
        seconds = 180
    for _ in range(seconds // 60):
        site.sleep_through(60)
        if is_done():
            return


def _tell_and_mend(site: UntidySite, breakage: Breakage) -> None:
    before = _alarms(site)
    site.forget_messages()
    _do(site, breakage.breaks)
    _wait_for(site, breakage.within_s, lambda: site.told(f" {breakage.code} -r WHY"))
    if not site.told(f" {breakage.code} -r WHY"):
        site.report(f"told: no message within {breakage.within_s} s")
        return
    site.sleep_through(300)
    new = [problem for key, problem in _alarms(site).items() if key not in before]
    if [problem["code"] for problem in new] != [breakage.code]:
        site.report(f"told: the problems are {[problem['title'] for problem in new]}")
        return

    (problem,) = new
    if breakage.advice not in problem["remedy"]:
        site.report(f"remedy: it lacks '{breakage.advice}': {problem['remedy']}")
    _do(site, breakage.repair)
    for line in _RUNNABLE.findall(problem["remedy"]):
        site.as_root(line, re.search(r"[Oo]n (pve\d)", problem["remedy"])[1], wait_s=0)
    _wait_for(site, max(breakage.within_s, 600), lambda: site.told("Resolved"))
    for key in _alarms(site).keys() - before.keys():
        site.report(f"remedy: {key} is still a problem")
    if len(site.told(f" {breakage.code} -r WHY")) != 1:
        site.report("told: more than once")


def _lose_node(site: UntidySite) -> int:
    """Cut the power, leave all to PVE HA, and return how many guests it has started."""
    said = {}
    for loss in site.status()["risks"]["losses"]:
        if loss["node"] == VICTIM:
            site.note(f"SAFE? {loss}")
            said[name_of(site.world.guests[loss["vmid"]])] = loss
    site.forget_messages()
    site.witness.note_death(VICTIM)
    site.do(f"node {VICTIM} down", wait_s=420)
    started = [name for name in said if site.witness.working(name)]
    for name, loss in said.items():
        if loss["is_recovered_by_ha"] or name in started:
            law.check_promise(site, name, loss)
    for name in {owner for owner, _ in site.witness.went_back}:
        if not any(name in message for message in site.told("its replica, and lacks")):
            site.report(f"told: nobody knows that {name} has lost data")
    return len(started)
