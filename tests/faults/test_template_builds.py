"""A kill or a fault at any call of a build leaves no orphan VM, CD or file.

The build has a playbook, a check, and a copy for a second node. The seed selects some of the
cases. The night run tries all of them.
"""

import functools
import re
from dataclasses import replace

import pytest

from pvesim.core.faults import Effect, Fault, Match
from tests.features.templates import site as sites

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1800)]  # each case is a whole build

SELECTED = 2
"""So many cases of each kind are selected."""
FILES = {
    "base": sites.BASE + "  provision: {playbooks: [provision/base/site.yaml]}\n",
    "provision/base/site": "- hosts: all\n  tasks: [{shell: echo 1 > /etc/version}]\n",
}
FAULTS = {
    "lost-answer": Fault(effect=Effect.LOSE),
    "server-error": Fault(effect=Effect.SERVER, text="internal error"),
    "failed-task": Fault(effect=Effect.TASK, seconds=0.02),
    "node-down": Fault(effect=Effect.NODE_DOWN, seconds=90),
}


class Moments:
    """Stands for the kill points of a story. It notes all moments, and kills at the ``nth``."""

    def __init__(self, nth=None):
        self.seen = []
        self._nth = nth

    def __contains__(self, moment):
        self.seen.append(moment)
        return len(self.seen) - 1 == self._nth

    def __iter__(self):
        """Yield the kill, unless it has happened."""
        if self._nth is not None:
            yield "of the build", f"moment {self._nth}"

    def remove(self, _moment):
        self._nth = None


async def finish(site):
    """Do what the holds ask for, until all is green."""

    def is_over():
        held = site.hold()
        return site.is_green or (held and (held.approval or "qm " in held.remedy))

    for _ in range(3):
        await site.until(is_over)
        if site.is_green:
            break
        if site.hold().approval:
            (asked,) = site.last.plan.awaiting_approval
            await site.do(order=f"approve {asked.action.subject} 1h")
        for verb, vmid in re.findall(r"qm (unlock|destroy) (\d+)", site.hold().remedy):
            await site.do(sim=f"unlock {vmid}" if verb == "unlock" else f"guest {vmid} destroy")
        site.asked_a_person = True
        await site.until(lambda: site.is_green or not is_over())
    assert site.is_green, site.text
    versions, nodes = zip(*map(str.split, site.templates()), strict=True)
    assert (len({*versions}), sorted(nodes)) == (1, ["pve1", "pve2"]), site.text
    new = site.cluster.world.guests.keys() - {one.vmid for one in sites.STORY.spec.guests}
    assert new == {*site.vms(), site.vmid("web-1"), site.vmid("web-2")}, site.text
    assert site.leftovers() == [], site.text


def run(*, kill_at=None, fault=None, call_at=None):
    """Return the moments and the changes of a build, until the first guest is cloned."""
    moments, calls, ends = Moments(kill_at), [], []

    async def course(site):
        check = site.environment.check

        def before(call, desired):
            check(call, desired)
            if call.params.get("name", "").startswith("web"):
                ends.append((len(moments.seen) - 2, len(calls)))
            if len(calls) == call_at:
                route = f"{call.method.value} {call.path}"
                site.cluster.arm(replace(fault, match=Match(route=route)))
            calls.append(call)

        site.environment.kill_points, site.environment.check = moments, before
        site.asked_a_person = False
        await finish(site)
        if fault is None or fault.effect in {Effect.LOSE, Effect.SERVER}:
            assert not site.asked_a_person, site.text
            assert site.templates() == ["v1 pve1", "v1 pve2"], site.text

    sites.play(course, **FILES)
    return moments.seen[: ends[0][0]], calls[: ends[0][1]]


reference = functools.cache(run)


def failures(cases, sample, tally, name):
    for title, options in sample.part(cases, one_in=len(cases) // SELECTED + 1):
        tally[name] += 1
        try:
            run(**options)
        except AssertionError as error:
            yield f"{title}: {error}"


@pytest.mark.parametrize("moment", ["intended", "sending", "sent", "dispatched", "ended"])
def test_killed_build_continues_and_leaves_nothing_behind(moment, sample, tally):
    cases = [
        (f"{verb} ({at})", {"kill_at": at})
        for at, (when, verb) in enumerate(reference()[0])
        if when == moment
    ]

    errors = [*failures(cases, sample, tally, "kills in the build of a template")]

    assert not errors, "\n".join(errors)


@pytest.mark.parametrize("fault", FAULTS)
def test_fault_of_any_call_of_a_build_leaves_nothing_behind(fault, sample, tally):
    cases = [
        (f"{call.path} ({at})", {"fault": FAULTS[fault], "call_at": at})
        for at, call in enumerate(reference()[1])
    ]

    errors = [*failures(cases, sample, tally, "faults in the build of a template")]

    assert not errors, "\n".join(errors)
