"""Simulate a month in a hospital with many faults, with qlop and without it.

    python -m tests.faults.accidents.month [--days 30] [--seed 1] [--site zfs] [--variants person]

In the variant ``person``, somebody also runs ``qlop restore --node`` for each dead node.
It prints the availability of each service, the causes of outages, the lost data, and what
happened to the backups. ``tests/laws/incidents/month.py`` describes ``--site inherited``.

The command fails in these cases:

- qlop has interrupted a guest that was working.
- A fuse has stopped qlop from healing a guest.
- A restore test had a wrong result.
- A guest with ``survive`` was down for more than five minutes after the death of its node.
- A fault that only a person can end was not sent, a problem was sent twice, or one was sent on a
  day without a fault. On such a day, a restore test may only report that it lacks room beside a
  guest that PVE HA has brought to its node.
"""

import random
import sys
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace
from functools import partial
from typing import Any, override

from pvesim.cluster_spec import GuestSpec
from qlop.cycle.controller.cycle import CycleResult
from qlop.features.backups.show.backups import HARMLESS
from qlop.model.action import expect
from qlop.model.features.restore_tests import RestoreTested, TestResult
from qlop.model.history.records import Intended
from qlop.model.verdict import held_in
from tests.faults.accidents import hospital, month_options
from tests.faults.accidents.harm import HarmDetector
from tests.faults.accidents.hospital import Site
from tests.faults.accidents.month_causes import Cause
from tests.faults.accidents.month_messages import Fault, Messages
from tests.faults.accidents.month_person import RunWithPerson
from tests.faults.accidents.month_record import MonthRecord
from tests.faults.accidents.month_report import HA_SERVICE, Month, Variant, report
from tests.faults.accidents.soak import DAY, HOUR, Incident, steps_at
from tests.laws.incidents import month as inherited_month
from tests.scenarios import setup_token, stage, story
from tests.scenarios.converged_start import BEGIN, converged_cluster
from tests.scenarios.invariants import mark_of
from tests.scenarios.story import Expectation, Step, Story

MONTH_DAYS = 30

_QLOP_ENDS_AT = 600.0
"""Without qlop: when it stops. It has created the backup jobs in PVE by then."""

_FAILOVER_MAX_S = 300

_OFFLINE = "times=all text='storage {backups} is not online'"
_OUTAGE = f"fault task-fails task=vzdump seconds=1 {_OFFLINE}"
_NO_LIST = f"fault 5xx route='GET */storage/{{backups}}/*' {_OFFLINE}"

FAULTS: tuple[tuple[int, Incident], ...] = (
    (10, Incident(name="an application hangs", steps=(("try", "guest {vmid} hang-app"),))),
    (3, Incident(name="a kernel hangs", steps=(("try", "guest {vm} hang"),))),
    (6, Incident(name="a guest crashes", steps=(("try", "guest {vmid} crash"),))),
    (
        3,
        Incident(
            name="a node loses power",
            steps=(("try", "node {node} down"),),
            repair=(("try", "node {node} up"),),
            lasts_h=(0.1, 6),
        ),
    ),
    (
        1,
        Incident(
            name="the backup storage is full",
            steps=(("try", "storage {backups} fill 100%"),),
            repair=(("try", "storage {backups} fill 0%"),),
            lasts_h=(24, 40),
        ),
    ),
    (
        1,
        Incident(
            name="the backup storage does not answer",
            steps=(("try", _OUTAGE), ("try", _NO_LIST)),
            repair=(("try", "faults clear"),),
            lasts_h=(24, 40),
        ),
    ),
    (
        2,
        Incident(
            name="a backup task is killed",
            steps=(("try", "task vzdump {vmid} kill"),),
            repair=(("try", "unlock {vmid}"),),
            lasts_h=(6, 30),
            time_of_day_s=hospital.BACKUP_AT_S + 5,
        ),
    ),
    (
        3,
        Incident(
            name="the backups of a night are damaged",
            steps=tuple(("try", f"archive {{vmid{number}}} damage") for number in range(10)),
            time_of_day_s=hospital.BACKUP_AT_S + HOUR,
        ),
    ),
    (2, Incident(name="a colleague stops a guest", steps=(("try", "guest {vmid} stop"),))),
    (
        1,
        Incident(
            name="a colleague deletes a guest",
            steps=(("try", "guest {vmid} delete by budi@pve"),),
            repair=(("try", "restore {vmid}"),),
        ),
    ),
    (
        1,
        Incident(name="a colleague renames a guest", steps=(("try", "guest {vmid} rename test"),)),
    ),
    (
        2,
        Incident(
            name="the API does not answer",
            steps=tuple(("try", f"node {{node{number}}} proxy down") for number in range(3)),
            repair=tuple(("try", f"node {{node{number}}} proxy up") for number in range(3)),
            lasts_h=(0.2, 2),
        ),
    ),
    (
        3,
        Incident(
            name="qlop is stopped",
            steps=(("qlop", "stop"),),
            repair=(("qlop", "start"),),
            lasts_h=(1, 12),
        ),
    ),
)
"""The faults, with their number in a month."""


def simulate(*, days: float, seed: int, variant: Variant, site: Site = hospital.DEFAULT) -> Month:
    """Simulate the hospital. The faults depend only on ``days``, ``seed`` and the site."""
    with_qlop = variant is not Variant.WITHOUT
    scenario, services, planned = _story(site, days=days, seed=seed, survive=with_qlop)
    if not with_qlop:
        others = [step for step in scenario.script if step.verb != "qlop"]
        stop = Step(at=_QLOP_ENDS_AT, verb="qlop", what="stop")
        scenario = replace(scenario, script=_in_order([*others, stop]))
    switches = [step for step in scenario.script if with_qlop and step.verb == "qlop"]
    seen: list[_Watch] = []

    class Watch(_Watch):
        def __init__(self, *args: Any) -> None:
            super().__init__(*args, services=services, switches=switches)
            seen.append(self)

    played = stage.play(scenario, Watch, RunWithPerson if variant is Variant.PERSON else None)
    watch, record = seen[0], seen[0].month
    watch.messages.faults = planned
    return Month(
        messages=watch.messages,
        variant=variant,
        site=site,
        availability={
            service: 100 - 100 * record.down[service] / record.minutes for service in services
        },
        node_outage_s=record.node_outage_s,
        down_h=sum(record.down.values()) / 60,
        cause_h={cause: record.causes[cause] / 60 for cause in Cause},
        losses=tuple(record.losses),
        repairs=tuple(record.repairs),
        late=tuple(record.late),
        heals=watch.heals,
        tests=watch.tests,
        wrong=tuple(watch.wrong),
        harm=played.broken,
        transcript=played.transcript,
    )


class _Watch(HarmDetector):
    """Also counts heals and restore tests, and remembers which guests have an alert."""

    def __init__(
        self, *args: Any, services: Mapping[str, Sequence[int]], switches: Sequence[Step]
    ) -> None:
        super().__init__(*args)
        self._switches = switches
        self.month = MonthRecord(
            world=self._world, services=services, is_qlop_stopped=self._is_qlop_stopped
        )
        self.heals: Counter[str] = Counter()
        self.tests: Counter[TestResult] = Counter()
        self.wrong: list[str] = []
        self._read = len(self._records)
        self.messages = Messages()

    def _has_ha_crowded_the_tests(self) -> bool:
        """Return whether a guest of PVE HA is still on the runner's node after a failover."""
        world = self._world
        for failover in world.truth.failovers:
            guest = world.guests.get(failover.vmid)
            if guest is None or world.ha.of(guest.vmid) is None:
                continue
            if guest.node == failover.target == world.guests[hospital.RUNNER.vmid].node:
                return True
        return False

    @override
    def record_cycle(self, result: CycleResult) -> None:
        super().record_cycle(result)
        self.messages.note(result.status)
        if self._has_ha_crowded_the_tests():
            self.messages.note_crowding()
        # Nobody changes a manifest in this month, so a fuse could only keep a guest from healing.
        self.broken += {one.message for one in result.status.fuses} - {*self.broken}
        names = {one.name: one.vmid for one in result.status.subjects}
        bad = {one.guest for one in result.status.backups if one.state not in HARMLESS}
        self.month.alerted = frozenset(vmid for name in bad if (vmid := names.get(name)))
        self.month.holds = {
            one.vmid: held.message
            for one in result.status.subjects
            if one.vmid is not None and (held := held_in(one.verdict))
        }
        for record in self._records[self._read :]:
            if isinstance(record, RestoreTested):
                self._judge(record)
            elif isinstance(record, Intended) and expect.HEALING.name in record.expects:
                self.heals[record.expects[expect.HEALING.name].partition(" ")[0]] += 1
        self._read = len(self._records)

    def _is_qlop_stopped(self) -> bool:
        now_s = self._world.now - BEGIN.timestamp()
        return [step.what for step in self._switches if step.at <= now_s][-1:] == ["stop"]

    def _judge(self, test: RestoreTested) -> None:
        self.tests[test.result] += 1
        found = [one for one in self._world.volumes.values() if one.volid == test.backup]
        if not is_right(test, is_good=any(not one.damaged for one in found)):
            self.wrong.append(f"{test.name}: {test.result.value}: {test.message}")


def is_right(test: RestoreTested, *, is_good: bool) -> bool:
    """Return whether a restore test of a good or damaged backup has the right result.

    A test has to fail, too, if the backup is older than its objective.
    """
    age_max = test.data_loss_max
    is_old = age_max is not None and test.begun_at - test.taken_at > age_max
    expected = TestResult.PASSED if is_good and not is_old else TestResult.FAILED
    return test.result in {expected, TestResult.NOT_VERIFIED}


def _story(
    site: Site, *, days: float, seed: int, survive: bool
) -> tuple[Story, Mapping[str, Sequence[int]], list[Fault]]:
    backup_at_s = hospital.BACKUP_AT_S + _later_s(days)
    backups_at, tests_at = (
        time.strftime("%H:%M", time.gmtime(backup_at_s + hours * HOUR)) for hours in (0, 1.5)
    )
    schedules = hospital.Schedules(backups_at, f"sun {tests_at}" if days >= 7 else tests_at)
    manifests = hospital.manifests(site, schedules, survive=survive)
    guests = converged_cluster(hospital.cluster(site), manifests).spec.guests
    services = _services(guests)
    script, planned = _faults(days, random.Random(seed), guests, site)
    backups = [
        Step(at=1, verb="sim", what=f"backup {vmid} {site.backups} age=0.25")
        for vmids in services.values()
        for vmid in vmids
    ]
    # The simulated time must reach the end, also if nobody asks the cluster any more.
    end = Step(at=days * DAY - 1, verb="sim", what="wait 0")
    ha = _into_ha(next(one for one in guests if one.vmid in services[HA_SERVICE]), site)
    return (
        replace(
            story.read("node-down-and-back"),
            name=f"{days:g} days",
            manifests=manifests,
            spec=setup_token.set_up(hospital.cluster(site), manifests, ["BACKUP_JOBS"]),
            script=_in_order([*backups, *ha, *script, end]),
            until=days * DAY,
            expect=Expectation(),
            reports_risks=True,
        ),
        services,
        planned,
    )


def _into_ha(guest: GuestSpec, site: Site) -> list[Step]:
    """Return the calls that let PVE HA recover a guest. There are none if the site can't do that."""
    if not site.can_fail_over:
        return []
    targets = [] if site.shared else [one for one in site.nodes if one != guest.node]
    calls = [
        f"POST /cluster/replication id={guest.vmid}-{number} type=local target={target}"
        for number, target in enumerate(targets)
    ]
    calls.append(f"POST /cluster/ha/resources sid=vm:{guest.vmid} state=started")
    return [Step(at=0, verb="hand", what=one) for one in calls]


def _services(guests: Sequence[GuestSpec]) -> Mapping[str, Sequence[int]]:
    found: dict[str, list[int]] = {}
    for guest in guests:
        mark = mark_of(guest.config.get("description", ""))
        if mark is not None:
            found.setdefault(mark[2], []).append(guest.vmid)
    return found


def _faults(
    days: float, chance: random.Random, guests: Sequence[GuestSpec], site: Site
) -> tuple[list[Step], list[Fault]]:
    """Return the faults at random times. Two faults of the same kind never overlap."""
    script: list[Step] = []
    planned: list[Fault] = []
    managed = [one for one in guests if mark_of(one.config.get("description", ""))]
    vms = [one for one in managed if one.kind == "qemu"]
    for in_a_month, fault in FAULTS:
        count = _count(in_a_month, days)
        span_s = (days * DAY - HOUR) / count
        for number in range(count):
            lasts_s = min(chance.uniform(*fault.lasts_h) * HOUR, span_s / 2)
            at = HOUR + number * span_s + chance.uniform(0, span_s - lasts_s - HOUR / 2)
            if fault.time_of_day_s is not None:
                at = _next_time(at, fault.time_of_day_s + _later_s(days))
            words = {
                **{f"vmid{number}": one.vmid for number, one in enumerate(managed)},
                "vmid": chance.choice(managed).vmid,
                "vm": chance.choice(vms).vmid,
                "node": chance.choice(site.nodes),
                **{f"node{number}": site.nodes[number % len(site.nodes)] for number in range(3)},
                "backups": site.backups,
            }
            planned.append(Fault(fault.name, at, at + lasts_s * bool(fault.repair)))
            script += steps_at(at, fault.steps, words)
            script += steps_at(at + lasts_s, fault.repair, words)
    return [step for step in script if step.at < days * DAY - 1], planned


def _later_s(days: float) -> float:
    """Return how much later the work of the night is done. A run of some hours has no night."""
    return 0 if days >= 1 else 8 * HOUR


def _next_time(at: float, time_of_day_s: float) -> float:
    """Return the next time of the simulation with this time of day."""
    begin_s = BEGIN.hour * HOUR + BEGIN.minute * 60
    return at + (time_of_day_s - begin_s - at) % DAY


def _in_order(steps: Sequence[Step]) -> tuple[Step, ...]:
    return tuple(sorted(steps, key=lambda step: step.at))


def faults(days: float) -> str:
    """Return the faults and their numbers as text."""
    counts = (f"{_count(in_a_month, days)} x {one.name}" for in_a_month, one in FAULTS)
    return f"Faults: {', '.join(counts)}."


def _count(in_a_month: int, days: float) -> int:
    return max(1, round(in_a_month * days / MONTH_DAYS))


def too_long(ours: Month) -> list[str]:
    """Return the services with ``survive`` that the death of a node has cost too much time."""
    return [
        f"{service} was down for {lasted_s:.0f} s after the death of its node"
        for service in ours.site.survivors
        if (lasted_s := ours.node_outage_s.get(service, 0)) > _FAILOVER_MAX_S
    ]


def mistakes(ours: Month) -> list[str]:
    """Return all mistakes of qlop."""
    return [*ours.messages.mistakes(), *ours.harm, *ours.wrong, *too_long(ours)]


def main() -> int:
    """Print the table. Return 1 if qlop made a mistake."""
    options = month_options.parse(__doc__, MONTH_DAYS)
    if options.site == month_options.INHERITED:
        return inherited_month.main(options)
    run = partial(
        simulate, days=options.days, seed=options.seed, site=hospital.SITES[options.site]
    )
    with ProcessPoolExecutor(len(options.variants)) as pool:
        runs = [pool.submit(run, variant=Variant[name.upper()]) for name in options.variants]
        months = [one.result() for one in runs]
    ours = [one for one in months if one.variant is not Variant.WITHOUT]
    wrong = [f"{one.variant.value}: {text}" for one in ours for text in mistakes(one)]
    parts = (
        *(one.transcript for one in ours if options.transcript),
        faults(options.days),
        report(*months),
        *(one.messages.text() for one in ours if options.messages),
        *wrong,
    )
    print(*parts, sep="\n\n")  # noqa: T201
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
