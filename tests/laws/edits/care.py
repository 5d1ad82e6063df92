"""The oracle of care: no backup, healing or restart comes later than in a twin without the hold.

A sequence leaves a service in any state. Then a backup is due, the application hangs, and a person
orders a restart. The times until PVE gets these calls are compared with those of the twin.
"""

import asyncio
import re
from dataclasses import dataclass, field, replace
from random import Random
from typing import override

from pvesim.cluster_spec import AclSpec, ClusterSpec, UserSpec
from pvesim.core.roles import ALL
from qlop.model.verdict import Hold, held_in
from tests.laws.edits import cluster, drawing, manifests, steps
from tests.laws.edits.daemon import Daemon
from tests.laws.edits.oracles import LawError
from tests.laws.edits.site import Site, first_manifest
from tests.laws.support import closed_loop
from tests.virtual_time import BEGAN, VirtualClock

CARED_FOR = (
    "set agent true & set backup {schedule: hourly, storage: nas} & set shutdown {timeout: 30s,"
    " thenStop: false} & set health [{command: 'curl -fs http://localhost:8080/healthz',"
    " heal: {mode: act, restartUnit: app}}]"
)
_REBOOT = r"/status/reboot|/lxc/\d+/status/shutdown"
CALLS = {"backup": "/vzdump", "healing": f"systemctl|{_REBOOT}", "restart": _REBOOT}
"""An unhealthy guest may get its waiting change early, and that reboot heals it too."""
_TOKEN = "qlop@pve!daemon=22222222-3333-4444-5555-666666666666"
_LATER_S = 45
"""One more cycle, or one more check, is no delay."""


def _without_jobs(spec: ClusterSpec) -> ClusterSpec:
    """Return a cluster whose token can't change backup jobs, so that qlop makes the backups itself."""
    name, _, secret = _TOKEN.partition("!")[2].partition("=")
    return replace(
        spec,
        users=(*spec.users, UserSpec(userid="qlop@pve", tokens={name: secret})),
        roles={"NoJobs": sorted({*ALL} - {"Sys.Modify"})},
        acl=(AclSpec(path="/", who="qlop@pve", role="NoJobs"),),
    )


class CaredSite(Site):
    """A site with backups and healing. Some of its holds never end, so each step gets a fixed time."""

    def __init__(self, start: str, common: str) -> None:
        super().__init__(start, ())
        self.cluster = cluster.build(start, _without_jobs)
        self.commits = [manifests.edited(first_manifest(start), f"{CARED_FOR}{common}")]
        self.scene = replace(self.scene, world=self.cluster.world, spec=self.spec)
        self.daemon = Daemon(self.cluster, self._desired, self._look, _TOKEN)

    @override
    async def settle(self) -> None:
        await self.daemon.run_for(60)
        self._look()
        if self.daemon.is_alive:
            self._read_status()
        if self.daemon.errors:
            raise LawError("care", self.daemon.errors[0])

    async def delay_of(self, kind: str, vmid: int) -> float | None:
        """Return the seconds until PVE gets this call for a guest, None if it takes ten minutes.

        The time does not count in which qlop looks up a lost answer for this guest.
        """
        waited, first = 0, len(self.log)
        for _ in range(20):
            await self.daemon.run_for(30)
            self._read_status()
            held = next((held_in(one.verdict) for one in self.subjects if one.vmid == vmid), None)
            waited += 0 if held and held.reason in {Hold.AMBIGUOUS, Hold.IN_FLIGHT} else 30
            if any(re.search(CALLS[kind], one) and str(vmid) in one for one in self.log[first:]):
                return waited
        return None


@dataclass
class Care:
    """What the last replica got after a sequence."""

    site: CaredSite
    delays: dict[str, float | None] = field(default_factory=dict)
    holds: dict[str, Hold | None] = field(default_factory=dict)
    """Why it was held before each kind of care was due."""
    excuses: dict[str, str] = field(default_factory=dict)
    """Why the guest itself could not get this care."""


def _excuse(site: CaredSite, kind: str, vmid: int) -> str:
    """Return why a guest can't get this care, whichever hold it has."""
    guest = site.scene.world.guests[vmid]
    status = next((one for one in site.subjects if one.vmid == vmid), None)
    if status is None:
        return "it was replaced"
    held = held_in(status.verdict)
    text = " ".join((held.message if held else "", *status.warnings))
    if kind == "backup":
        return ""
    if not guest.is_running or site.spec.get("power") == "stopped":
        return "it is stopped"
    own = {
        "healing": ("is not restarted now", "All steps in its manifest were tried"),
        "restart": ("the start would fail", "The restart waits", "maxUnavailable"),
    }
    return next((one for one in own[kind] if one in text), "")


def play(sequence: str, common: str = "") -> Care:
    """Take the steps, and then measure each kind of care."""
    start, *taken = (one.strip() for one in sequence.split(";"))
    site = CaredSite(start, common and f" & {common}")
    care = Care(site)

    async def story() -> None:
        try:
            for _ in range(2):
                await site.settle()
            for step in taken:
                await steps.take(site, step)
            site.daemon.records_left = None
            for _ in range(5):  # A trial ends.
                await site.settle()
            await _measure(care)
        finally:
            await site.daemon.stop()

    closed_loop.run(story())
    return care


async def _measure(care: Care) -> None:
    site = care.site
    await asyncio.sleep(3600 - (VirtualClock().now() - BEGAN).total_seconds() % 3600)
    for kind in CALLS:
        status = site.subjects[-1]
        held = held_in(status.verdict)
        care.holds[kind] = held and held.reason
        site.log.append(f"({kind} is due)")
        if kind == "healing":
            steps.in_pve(site, f"guest {status.vmid} hang-app")
        elif kind == "restart":
            await steps.restart(site, str(len(site.subjects) - 1))
        care.delays[kind] = await site.delay_of(kind, status.vmid)
        await site.settle()
        care.excuses[kind] = _excuse(site, kind, status.vmid)
        if kind == "healing":
            steps.in_pve(site, f"guest {status.vmid} recover")
            await site.settle()


def compare(care: Care, twin: Care) -> None:
    """Raise if a kind of care came later than in the twin, without a reason in the guest itself."""
    for kind, usual in twin.delays.items():
        delay = care.delays[kind]
        is_late = usual is not None and (delay is None or delay > usual + _LATER_S)
        if is_late and not care.excuses[kind]:
            came = "never came" if delay is None else f"came after {delay:.0f}s"
            message = (
                f"the {kind} {came} under {care.holds[kind]}, and after {usual:.0f}s in the twin"
            )
            raise LawError("care", "\n".join([message, *care.site.log]))


_ACCIDENTS = (
    "fail */resize",
    "fail */config",
    "drop */config",
    "fail */snapshot",
    "fail */clone",
    "set rollback {mode: auto, watch: 1m}",
    "set changes.impact.reboot window",
    "set snapshots {schedule: hourly}",
    "needs cores=2",
)
_NO_CHECK = ("agent", "bootOrder", "acpi", "kvm", "osType", "bios", "disks.0", "networks")
"""After these edits, the guest may have no agent or no system, so its check would say nothing."""


def sequence(random: Random) -> str:
    """Return a sequence of edits on VMs, with failing calls and rollbacks."""
    while True:
        start, *taken = drawing.sequence(random).split("; ")
        taken = [one for one in taken if one != "wait"]
        if "vm" in start and "imported" not in start:
            taken = [one for one in taken if not any(f" {key}" in one for key in _NO_CHECK)]
            for accident in random.sample(_ACCIDENTS, 2):
                taken.insert(random.randrange(len(taken) // 2 + 1), accident)
            return "; ".join([start, *taken])
