"""Simulate a month on the whole inherited site, and judge it by the law of incidents.

    python -m tests.faults.accidents.month --site inherited [--days 30] [--seed 1] [--variants watched]
        [--applications checked]

Each day has a job in the web interface and an accident. pvesim runs all the time. The daemon is
stopped in the calm hours between the days, unless it is ``awake``, and must tell each such gap.
An acceptance without an end is in force all the time.
With applications, each day also has an accident of one of them.
A daemon that is awake never restarts, and none of its collections may grow from day to day.

The daemon sees the nightly backups on every fifth day. While it is awake, people also create and
delete four guests each day. "Invisible downtime" is that of invisible outages, and that while qlop
had no power or could not read the cluster. Before the first day, the site gets the HA rule that
qlop recommends for ``erp-db``.
"""

import argparse
import random
import tempfile
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from tests.laws.incidents import application_accidents, growth, work
from tests.laws.incidents.accidents import ACCIDENTS
from tests.laws.incidents.applications import Apps
from tests.laws.incidents.stage import IN_VLAN_30, Stage, staged
from tests.laws.incidents.truth import Fault

MODES = ("watched", "adopted")
_HOUR_S = 3600
_DAY_S = 24 * _HOUR_S
_BEFORE_BACKUPS_S = 25 * 60
_WORKED_ON = ("erp-app", "pacs", "intranet", "pbx", "dns", "wiki", "print")
"""PVE can do each job on these guests. Others have a snapshot, a replica or a disk that prevents one."""
_NEVER_SAVED = "unifi"
_SMALL_VLANS = (IN_VLAN_30, ("pbx", "cctv"))
_WITH_RESTART = (
    "restart-of-qlop",
    "blackout",
    "crash-in-gap",
    "restart-in-outage",
    "crash-at-restart",
)
_ROWS = (
    "accidents", "jobs", "remedies", "updates", "rollbacks", "snapshots ended",
    "outages", "outages told", "invisible outages",
    "invisible networks",
    "other faults", "other faults told", "gaps", "gaps told", "messages", "resolved", "false",
    "not understood", "true downtime", "counted downtime", "invisible downtime",
    "hours with daemon", "CPU seconds",
)  # fmt: skip


@dataclass(frozen=True, slots=True, kw_only=True)
class Month:
    mode: str
    counts: Counter[str]
    mistakes: list[str]
    transcript: list[str]


def main(options: argparse.Namespace) -> int:
    """Print the table. Return 1 if qlop made a mistake."""
    days, apps = round(options.days), Apps(options.applications)
    run = partial(simulate, days=days, seed=options.seed, awake=options.awake, apps=apps)
    with ProcessPoolExecutor(len(options.variants)) as pool:
        months = [*pool.map(run, options.variants)]
    if options.transcript or options.messages:
        for month in months:
            print(month.mode, *month.transcript, "", sep="\n")  # noqa: T201
    print(report(months))  # noqa: T201
    return int(any(month.mistakes for month in months))


def simulate(
    mode: str, *, days: int, seed: int, awake: bool = False, apps: Apps = Apps.NONE
) -> Month:
    """Play the days. A seed has the same accidents in each mode, with and without checks."""
    began_s = time.process_time()
    draw = random.Random(seed)
    accidents = _shuffled(ACCIDENTS, draw)
    jobs = _shuffled(work.JOBS if apps is Apps.NONE else work.JOBS_WITH_APPLICATIONS, draw)
    of_applications = _shuffled(application_accidents.ACCIDENTS, draw)
    if awake:
        jobs = (job for job in jobs if job not in _WITH_RESTART)
        accidents = (name for name in accidents if name not in _WITH_RESTART)
        of_applications = (name for name in of_applications if name not in _WITH_RESTART)
    sizes = []
    with (
        tempfile.TemporaryDirectory() as root,
        staged(Path(root), mode, is_whole=True, apps=apps) as stage,
    ):
        stage.accept_old_risk()
        began_at = stage.now
        midnight = began_at - began_at % _DAY_S
        guests = sorted(stage.truth.vmids.keys() - stage.truth.off_on_purpose - {_NEVER_SAVED})
        for day in range(1, days + 1):
            # Every fifth day, the daemon also sees the nightly backups.
            time_s = _BEFORE_BACKUPS_S if day % 5 == 0 else draw.uniform(5, 18) * _HOUR_S
            _rest(stage, midnight + day * _DAY_S + time_s, awake=awake)
            if awake:
                sizes.append(growth.sizes())
                work.try_out_guests(stage, range(1000 + 10 * day, 1004 + 10 * day))
            _work(stage, next(jobs), draw.choice(_WORKED_ON))
            _suffer(stage, next(accidents), _victims(guests, draw, apps))
            if apps is not Apps.NONE:
                _suffer(stage, next(of_applications), _victims(guests, draw, apps))
        gaps = stage.truth.during((Fault.GAP, "qlop"), began_at, stage.now)
        watched_s = stage.now - began_at - sum(gap.seconds() for gap in gaps)
    counts = stage.oracle.counts
    counts["hours with daemon"] = round(watched_s / _HOUR_S)
    counts["CPU seconds"] = round(time.process_time() - began_s)
    mistakes = [*stage.oracle.mistakes, *growth.mistakes(sizes)]
    return Month(mode=mode, counts=counts, mistakes=mistakes, transcript=stage.transcript)


def _shuffled(names: Iterable[str], draw: random.Random) -> Iterator[str]:
    """Yield each name before any comes again."""
    deck = [*names]
    while True:
        yield from draw.sample(deck, len(deck))


def _victims(guests: Sequence[str], draw: random.Random, apps: Apps) -> list[str]:
    """Draw three guests, but no whole VLAN. To checks, its silence is a lost network."""
    names = draw.sample(guests, 3)
    if apps is Apps.NONE:
        return names
    spared = {vlan[-1] for vlan in _SMALL_VLANS if {*vlan} <= {*names}}
    return [name for name in names if name not in spared]


def _rest(stage: Stage, until: float, *, awake: bool) -> None:
    if awake:
        stage.wait(until - stage.now)
    else:
        with stage.without_qlop():
            stage.skip(until - stage.now)
    if until % _DAY_S == _BEFORE_BACKUPS_S:
        stage.wait(420)
        stage.await_tasks()
    stage.close()


def _work(stage: Stage, job: str, name: str) -> None:
    """Nothing is wrong meanwhile, so the oracle calls each alarm false."""
    work.play(stage, job, name)
    stage.close()


def _suffer(stage: Stage, accident: str, names: Sequence[str]) -> None:
    if accident.startswith("node-"):
        names = names[:1]
    stage.note(f"accident: {accident} of {', '.join(names)}")
    stage.oracle.counts["accidents"] += 1
    (ACCIDENTS | application_accidents.ACCIDENTS)[accident](stage, names)
    stage.close()


def report(months: Sequence[Month]) -> str:
    """Return the counts as a table, and then the mistakes."""
    lines = [" " * 24 + "".join(f"{month.mode:>10}" for month in months)]
    for row in _ROWS:
        label = f"{row} (s)" if row.endswith("downtime") else row
        lines.append(f"{label:24}" + "".join(f"{month.counts[row]:10}" for month in months))
    for month in months:
        lines += [f"{month.mode}: {mistake}" for mistake in month.mistakes]
    return "\n".join(lines)
