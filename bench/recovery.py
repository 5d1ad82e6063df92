"""Measure three recoveries with qlop and by hand, beside the times that the hospital has measured.

In simulated time, so the figures are the same on every machine.
"""

import asyncio
import statistics
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any, override

from pvesim import cluster_spec
from pvesim.backup import archives
from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.guests import files, power
from qlop.ports import Method, PveCall
from tests.faults.accidents.harm import answers
from tests.scenarios import setup_token, stage, story
from tests.scenarios.story import Expectation, Step
from tests.virtual_time import now_s

DATA_GIB = 50
MOMENTS_S = (60.0, 127.0, 194.0, 261.0, 328.0)
"""When the faults happen. They are spread over the time between two checks, and two reads of a file."""

_LOOK_S = 0.2
_LIMIT_S = 3600.0
_VMID = 10000
_FILE = "/etc/app.conf"
_RIGHT, _TYPO = b"port 8080", b"prot 8080"
_TIMING = cluster_spec.Timing()

ASSUMPTIONS = f"""\
Minutes from the fault until the service answers again: the median of {len(MOMENTS_S)} runs in pvesim.
- The service is one VM with a local disk and `onBoot`. It boots in {_TIMING.boot_s:g} s.
- The person notices the fault at once, knows the repair, and needs no time to type. Add your own times.
- A node reboots in a minute. PVE starts the VM, with and without qlop.
- A typo in a declared file stops the service. The person, or qlop alone, corrects the file and restarts the unit.
  qlop reads the file when the health check fails. By default, the check runs every ten seconds.
- {DATA_GIB} GiB come from a backup, at {1024 / _TIMING.backup_s_per_gib:.0f} MiB/s. A person orders this in both cases. \
qlop keeps the damaged VM. By hand, it is overwritten.
- The hospital measured real servers, before and after its move to PVE, without qlop. Its hardware and data differ from these."""

_CHECK = "http: {port: 8080, path: /health}"
_SERVICE = f"""\
apiVersion: qlop/v1
kind: Service
metadata: {{name: web}}
spec:
  type: vm
  source: {{clone: {{template: debian-12-cloud, storage: local-lvm}}}}
  cpu: {{cores: 2}}
  memory: 2GiB
  disks: [{{slot: scsi0, size: 64GiB}}]
  networks: [{{bridge: vmbr0, address: 10.0.20.11/24, gateway: 10.0.20.1}}]
  cloudInit: {{user: admin}}
  agent: true
  onBoot: true
  health: [{{{_CHECK}}}]
  files: [{{path: {_FILE}, content: "{_RIGHT.decode()}\\n", reload: app}}]
"""


class _Trial(stage.StoryRun):
    """Causes a fault, and does the work of the person. Each recovery returns when it began."""

    with_qlop: bool
    recovery: Recovery
    took_s: float

    async def reboot_node(self) -> float:
        """Reboot the node of the guest."""
        began = now_s()
        await self._hand(f"POST /nodes/{self._guest().node}/status command=reboot")
        await self._until(lambda: not self._works())
        return began

    async def misconfigure(self) -> float:
        """Stop the service with a typo in its file."""
        began, right = now_s(), files.read(self._world(), self._guest(), _FILE)
        files.write(self._world(), self._guest(), _FILE, right.replace(_RIGHT, _TYPO))
        await self._sim(f"guest {_VMID} crash-app")
        if not self.with_qlop:
            await self._hand(
                f"POST {self._path()}/agent/file-write file={_FILE} 'content={right.decode()}'"
            )
            restart = {"command": ("systemctl", "restart", "app")}
            await self._hand_api.call(
                PveCall(method=Method.POST, route=f"{self._path()}/agent/exec", arrays=restart)
            )
        return began

    async def restore(self) -> float:
        """Make a backup, damage the data so that no restart helps, and restore the backup."""
        node, disk = self._guest().node, power.root_volume(self._world(), self._guest())
        assert disk is not None
        await self._sim(f"volume {disk.volid} write {DATA_GIB * 1024**3 - disk.used_bytes}")
        await self._task(f"POST /nodes/{node}/vzdump vmid={_VMID} storage=nas mode=snapshot")
        backup = archives.newest(self._world(), _VMID)
        assert backup is not None
        await asyncio.sleep(60)
        began = now_s()
        await self._sim(f"guest {_VMID} app wrong")
        if self.with_qlop:
            await self._order(f"restore web={backup.volid} 1h")
        else:
            await self._task(f"POST {self._path()}/status/stop")
            await self._task(
                f"POST /nodes/{node}/qemu vmid={_VMID} archive={backup.volid} force=1"
            )
            await self._task(f"POST {self._path()}/status/start")
        return began

    @override
    async def _do(self, step: Step) -> None:
        if not self.with_qlop:
            await self._qlop("stop")
        assert self._works(), "the service must work before the fault"
        began = await self.recovery.begin(self)
        await self._until(self._works)
        self.took_s = now_s() - began

    def _world(self) -> World:
        self._cluster.advance(self._world_clock.now().timestamp())
        return self._cluster.world

    def _guest(self) -> Guest:
        return self._world().guests[_VMID]

    def _path(self) -> str:
        return f"/nodes/{self._guest().node}/qemu/{_VMID}"

    def _works(self) -> bool:
        """Return whether a guest answers and has the right file. Simulated units read no files."""
        world = self._world()
        return any(
            answers(world, guest) and _RIGHT in files.read(world, guest, _FILE)
            for guest in world.guests.values()
        )

    async def _task(self, call: str) -> None:
        await self._hand(call)
        await self._until(lambda: all(task.end_at for task in self._world().tasks.values()))

    async def _until(self, is_done: Callable[[], bool]) -> None:
        end = now_s() + _LIMIT_S
        while not is_done():
            assert now_s() < end, self._script.text("whole")
            await asyncio.sleep(_LOOK_S)


@dataclass(frozen=True, slots=True, kw_only=True)
class Recovery:
    """A recovery, with the minutes that the hospital measured before and after its move to PVE."""

    name: str
    begin: Callable[[_Trial], Awaitable[float]]
    before: str
    after: str
    check: str = _CHECK


RECOVERIES = (
    Recovery(name="a node reboots", begin=_Trial.reboot_node, before="3.63", after="1.8"),
    Recovery(
        name="a service is misconfigured", begin=_Trial.misconfigure, before="0.12", after="0.08"
    ),
    Recovery(
        name="the same, with a check every second",
        begin=_Trial.misconfigure,
        before="0.12",
        after="0.08",
        check=f"{_CHECK}, interval: 1s",
    ),
    Recovery(name="data comes from a backup", begin=_Trial.restore, before="over 30", after="16"),
)


def measure(moments_s: Sequence[float] = MOMENTS_S) -> list[dict[str, Any]]:
    """Return a row for each recovery, in minutes."""
    rows = []
    for recovery in RECOVERIES:
        ours, by_hand = (
            [_minutes(recovery, at, with_qlop=one) for at in moments_s] for one in (True, False)
        )
        rows.append(
            {
                "recovery": recovery.name,
                "qlop_minutes": round(statistics.median(ours), 2),
                "qlop_slowest": round(max(ours), 2),
                "by_hand_minutes": round(statistics.median(by_hand), 2),
                "hospital_before_pve": recovery.before,
                "hospital_with_pve": recovery.after,
            }
        )
    return rows


def _minutes(recovery: Recovery, at: float, *, with_qlop: bool) -> float:
    base = story.read("restore-replaces-a-guest")
    manifests = {**base.manifests, "web.yaml": _SERVICE.replace(_CHECK, recovery.check)}
    scenario = replace(
        base,
        manifests=manifests,
        spec=setup_token.set_up(cluster_spec.hospital(), manifests, []),
        script=(Step(at=at, verb="note", what=recovery.name),),
        until=at,
        expect=Expectation(),
    )
    trials: list[_Trial] = []

    def new_trial(*arguments: Any) -> _Trial:
        trial = _Trial(*arguments)
        trial.recovery, trial.with_qlop = recovery, with_qlop
        trials.append(trial)
        return trial

    played = stage.play(scenario, run=new_trial)
    assert not played.broken, played.broken
    return trials[0].took_s / 60
