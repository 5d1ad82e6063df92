"""Follow the processes and the data of one guest in pvesim, without any of qlop's knowledge.

Each disk has a list of words. Users add a word when they reach a new process of the guest.
"""

from collections.abc import Callable

from pvesim.cluster import Cluster
from pvesim.core.state import Guest, Kind, Volume
from pvesim.messages import SimRequest, SimResponse
from tests.laws.support.data_record import name_in, volume_of, with_name

FIRST_VMID = 10000
_SLOTS = {Kind.QEMU: ("scsi0", "scsi1"), Kind.LXC: ("rootfs", "mp0")}


class WitnessedCluster(Cluster):
    """Collects ``violations``, because qlop would catch an exception during a call."""

    def __init__(self, *args, **options) -> None:
        super().__init__(*args, **options)
        self.violations: set[str] = set()
        self.written: set[str] = set()
        self.on_step: Callable[[str], None] = lambda _: None
        self.is_deaf = False
        self._processes: set[tuple[str, int]] = set()

    def handle(self, request: SimRequest, now: float) -> SimResponse:
        """Report a step before and after each change, except those of the lease."""
        self.advance(now)
        is_step = request.method != "GET" and not request.path.startswith("/pools")
        is_step = is_step and "/agent" not in request.path and not request.waited_s
        if is_step and not self.is_deaf:
            self.on_step(f"before {request.method} {request.path}")
        if self.is_deaf:
            return SimResponse(status=0)
        answer = super().handle(request, now)
        if is_step:
            self.on_step(f"after {request.method} {request.path}")
        self.look()
        return answer

    def look(self) -> None:
        world, running = self.world, self.running()
        if len(running) + len(world.left_running) > 1 or world.truth.ran_twice:
            self.violations.add(f"runs twice: {[(one.vmid, one.node) for one in running]}")
        if not self.written:
            return
        if new := {(one.node, one.run.pid) for one in self.serving()} - self._processes:
            self._processes |= new
            self.write(f"boot{len(self._processes)}")
        disks = (one for one in world.volumes.values() if one.content != "backup")
        lost = self.written.difference(*map(_words, disks))
        self.violations |= {f"no disk has {word}" for word in lost}

    def running(self) -> list[Guest]:
        guests = (one for one in self.world.guests.values() if one.vmid >= FIRST_VMID)
        return [one for one in guests if one.run and not one.run.paused]

    def serving(self) -> list[Guest]:
        return [one for one in self.running() if "link_down=1" not in one.config["net0"]]

    def write(self, word: str) -> None:
        for slot, disk in self._disks():
            disk.software = with_name(disk.software, f"{name_in(disk.software)} {slot}:{word}")
            self.written.add(f"{slot}:{word}")

    def serves(self, word: str) -> bool:
        """Return whether one guest is in use, and both of its disks have this word."""
        return [f"{slot}:{word}" in _words(disk) for slot, disk in self._disks()] == [True, True]

    def _disks(self) -> list[tuple[str, Volume]]:
        slots = ((one, slot) for one in self.serving() for slot in _SLOTS[one.kind])
        return [(slot, disk) for one, slot in slots if (disk := volume_of(self.world, one, slot))]


def _words(disk: Volume) -> list[str]:
    return name_in(disk.software).split()
