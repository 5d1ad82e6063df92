"""Simulate days with many accidents in a cluster of twenty guests.

    python -m tests.faults.accidents.soak [--days 7] [--seed 1]

It prints what happened, and what qlop did. A colleague causes the accidents, and repairs them some
hours later as the text of the hold says. It fails if a guest with data was recreated, an address was
used twice, or a guest was stopped without an approval.
"""

import argparse
import random
import re
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from pvesim import cluster_spec
from tests.faults.accidents.harm import HarmDetector
from tests.scenarios import setup_token, stage, story
from tests.scenarios.converged_start import converged_cluster
from tests.scenarios.invariants import mark_of
from tests.scenarios.story import Expectation, Step, Story

GUESTS = 20
HOUR, DAY = 3600.0, 86400.0

_CLUSTER = """\
apiVersion: qlop/v1
kind: Cluster
metadata: {name: clinic}
spec:
  nodes: [pve1, pve2, pve3]
  storages: [local, local-lvm, nas]
  vmidRange: 10000-10099
  interval: 2m
"""
_VM = """\
apiVersion: qlop/v1
kind: Service
metadata: {{name: {name}}}
spec:
  type: vm
  source: {{clone: {{template: debian-12-cloud, storage: nas}}}}
  memory: 1GiB
  disks: [{{slot: scsi0, size: 3GiB}}]
  cloudInit: {{user: admin}}
  networks: [{{bridge: vmbr0, vlan: 20, address: 10.0.20.{host}/24}}]
"""
_CT = """\
apiVersion: qlop/v1
kind: Service
metadata: {{name: {name}}}
spec:
  type: container
  source: {{archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}}
  memory: 512MiB
  rootfs: {{storage: local-lvm, size: 2GiB}}
  networks: [{{bridge: vmbr0, vlan: 20, address: 10.0.20.{host}/24}}]
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Incident:
    """An accident with guest ``{vmid}``, and its repair some hours later."""

    name: str
    steps: tuple[tuple[str, object], ...]
    repair: tuple[tuple[str, object], ...] = ()
    lasts_h: tuple[float, float] = (1, 3)
    """The shortest and the longest time until the repair, in hours."""
    time_of_day_s: float | None = None
    """When it happens, in seconds after midnight UTC. None: at any time."""


INCIDENTS = (
    Incident(
        name="deletes a guest",
        steps=(("sim", "guest {vmid} delete by budi@pve"),),
        repair=(("sim", "restore {vmid}"),),
    ),
    Incident(
        name="restores last night's backup over a guest",
        steps=(("sim", "restore {vmid} by budi@pve"),),
    ),
    Incident(
        name="restores a backup beside a guest",
        steps=(("sim", "restore {vmid} as {free}"),),
        repair=(("sim", "guest {free} delete"),),
    ),
    Incident(
        name="copies a guest and starts the copy",
        steps=(("sim", "guest {vmid} clone {free}"), ("sim", "guest {free} start")),
        repair=(("sim", "guest {free} delete"),),
    ),
    Incident(
        name="deletes a guest's notes",
        steps=(("sim", "guest {vmid} notes"),),
        repair=(("order", "claim {service}={vmid} 1h"),),
    ),
    Incident(
        name="writes into a guest's notes", steps=(("sim", "guest {vmid} annotate Ask Budi"),)
    ),
    Incident(name="renames a guest", steps=(("sim", "guest {vmid} rename budi-test"),)),
    Incident(name="changes a guest's tags", steps=(("sim", "guest {vmid} tag budi"),)),
    Incident(name="stops a guest", steps=(("sim", "guest {vmid} stop"),)),
    Incident(name="kills a guest's process", steps=(("sim", "guest {vmid} crash"),)),
    Incident(
        name="leaves a backup lock",
        steps=(("sim", "lock {vmid} backup"),),
        repair=(("sim", "unlock {vmid}"),),
    ),
    Incident(
        name="switches a node off",
        steps=(("sim", "node {node} down"),),
        repair=(("sim", "node {node} up"),),
    ),
    Incident(
        name="disconnects a node from the network",
        steps=(("sim", "node {node} isolate"),),
        repair=(("sim", "node {node} rejoin"),),
    ),
    Incident(
        name="runs git checkout",
        steps=(("manifests", "emptied"), ("manifests", "back")),
    ),
    Incident(
        name="deletes all manifests",
        steps=(("manifests", "emptied"),),
        repair=(("manifests", "back"),),
    ),
    Incident(
        name="saves half a manifest",
        steps=(("cut", {"{service}.yaml": 90}),),
        repair=(("manifests", "back"),),
    ),
    Incident(
        name="sets qlop's clock a week ahead",
        steps=(("clock", int(7 * DAY)),),
        repair=(("clock", int(-7 * DAY)),),
    ),
    Incident(
        name="fills the disk of the journal",
        steps=(("journal", "full"),),
        repair=(("journal", "has room"),),
    ),
    Incident(name="kills qlop", steps=(("qlop", "kill"), ("qlop", "start"))),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Summary:
    """The number of each incident and each API call, and the harm."""

    happened: Mapping[str, int]
    sent: Mapping[str, int]
    ready: int
    harm: tuple[str, ...]
    transcript: str


def simulate(*, days: float, seed: int) -> Summary:
    """Simulate so many days."""
    scenario, happened = _story(days=days, seed=seed)
    seen: list[HarmDetector] = []

    class Watch(HarmDetector):
        def __init__(self, *args: object) -> None:
            super().__init__(*args)  # type: ignore[arg-type]  # passed on as they came
            seen.append(self)

    played = stage.play(scenario, Watch)
    return Summary(
        happened=happened,
        sent=seen[0].counts,
        ready=played.last.status.ready if played.last is not None else 0,
        harm=played.broken,
        transcript=played.transcript,
    )


def _story(*, days: float, seed: int) -> tuple[Story, Mapping[str, int]]:
    chance = random.Random(seed)
    manifests = {"cluster.yaml": _CLUSTER} | {
        f"{name}.yaml": (_CT if number % 3 == 0 else _VM).format(name=name, host=10 + number)
        for number in range(GUESTS)
        for name in (f"ward-{number:02}",)
    }
    spec = setup_token.set_up(cluster_spec.hospital(), manifests, ["BACKUP_JOBS"])
    base = replace(story.read("node-down-and-back"), spec=spec)
    guests = _guests(base, manifests)
    script = [*_backups(days, guests)]
    happened: Counter[str] = Counter()
    at, free = HOUR, 500
    while at < (days - 0.5) * DAY:
        incident = chance.choice(INCIDENTS)
        service, vmid = chance.choice(guests)
        node = chance.choice(("pve1", "pve2", "pve3"))
        words = {"service": service, "vmid": vmid, "node": node, "free": free}
        happened[incident.name] += 1
        free += 1
        script += steps_at(at, incident.steps, words)
        repaired = at + chance.uniform(*incident.lasts_h) * HOUR
        script += steps_at(repaired, incident.repair, words)
        at = repaired + chance.uniform(0.3, 2) * HOUR
    return replace(
        base,
        name=f"{days:g} days",
        manifests=manifests,
        script=tuple(sorted(script, key=lambda step: step.at)),
        until=days * DAY,
        expect=Expectation(),
    ), happened


def _guests(base: Story, manifests: Mapping[str, str]) -> Sequence[tuple[str, int]]:
    made = converged_cluster(base.spec, manifests).spec.guests
    marks = {guest.vmid: mark_of(guest.config.get("description", "")) for guest in made}
    return sorted((mark[2], vmid) for vmid, mark in marks.items() if mark is not None)


def _backups(days: float, guests: Sequence[tuple[str, int]]) -> Iterator[Step]:
    for day in range(int(days) + 1):
        for _, vmid in guests:
            yield Step(at=day * DAY, verb="sim", what=f"backup {vmid} nas")


def steps_at(
    at: float, done: Sequence[tuple[str, object]], words: Mapping[str, object]
) -> Iterator[Step]:
    """Yield the steps of an incident or its repair, with ``words`` in place of ``{vmid}``."""
    for number, (verb, what) in enumerate(done):
        yield Step(at=at + number / 10, verb=verb, what=_filled(what, words))


def _filled(what: object, words: Mapping[str, object]) -> object:
    if isinstance(what, dict):
        return {_filled(key, words): value for key, value in what.items()}
    return what.format(**words) if isinstance(what, str) else what


def report(summary: Summary) -> str:
    """Return the incidents, and what qlop did, as text."""
    lines = ["Incidents:"]
    lines += [f"  {count:4}  {what}" for what, count in sorted(summary.happened.items())]
    lines += ["Calls of qlop:"]
    lines += [
        f"  {count:4}  {re.sub(r'^.*/', '', route)}"
        for route, count in sorted(summary.sent.items())
    ]
    lines += [f"Converged guests at the end: {summary.ready} of {GUESTS}", "Harm:"]
    lines += [f"  {one}" for one in summary.harm] or ["  none"]
    return "\n".join(lines)


def main() -> int:
    """Simulate some days and print the report. Return 1 if any guest was harmed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--days", type=float, default=7)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--transcript", action="store_true")
    options = parser.parse_args()
    summary = simulate(days=options.days, seed=options.seed)
    print(f"{summary.transcript if options.transcript else ''}{report(summary)}")  # noqa: T201
    return 1 if summary.harm else 0


if __name__ == "__main__":
    sys.exit(main())
