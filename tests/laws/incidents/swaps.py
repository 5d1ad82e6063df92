"""Give a guest a disk outside its backups, and follow that volume through a swap."""

import re

from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from pvesim.core.state import Guest, Volume
from pvesim.storage import volumes
from tests.inherited.site import InheritedSite
from tests.laws.incidents.truth import name_of


class DataDisk:
    """The only copy of some data. pvesim keeps the object of a volume when PVE renames it."""

    def __init__(self, site: InheritedSite, name: str, slot: str) -> None:
        self.site = site
        self.name = name
        self.slot = slot
        self.original = site.guest(name)
        self.volume = self._volume_of(self.original)
        assert self.volume is not None

    def _volume_of(self, guest: Guest) -> Volume | None:
        volid = guest.config.get(self.slot, "").partition(",")[0]
        return volumes.find(self.site.cluster.world, volid, guest.node) if volid else None

    def guests(self) -> list[Guest]:
        guests = self.site.cluster.world.guests.values()
        return [guest for guest in guests if name_of(guest) == self.name]

    def running(self) -> Guest:
        running = [guest for guest in self.guests() if guest.is_running]
        assert len(running) == 1, self.site.type("qlop status --all")
        return running[0]

    def is_in(self, guest: Guest) -> bool:
        return self._volume_of(guest) is self.volume

    def swap(self, options: str = "", *, fails: bool = False) -> str:
        command = f"qlop restore {self.name} --swap --yes {options}"
        return " ".join(self.site.type(command, fails=fails, terminal=False).split())

    def question(self) -> str:
        """Return the refusal of a swap with the defaults, which must have changed nothing."""
        booted = self.original.run
        text = self.swap(fails=True)
        self.site.wait(60)
        assert self.guests() == [self.original]
        assert self.original.run is booted
        assert self.slot in text
        return text

    def undo(self, *, fails: bool = False) -> str:
        return " ".join(
            self.site.type(f"qlop restore {self.name} --undo --yes", fails=fails).split()
        )


def offered(question: str) -> list[str]:
    """Return the options that a question tells people to add."""
    return re.findall(r"add `(--[^`]+)`", question)


def in_gui(site: InheritedSite, guest: Guest, method: str, path: str, **params: str) -> None:
    """Let a colleague act on one of several guests with the same name."""
    step = Step(method=method, path=colleague.path_of(guest) + path, params=params)
    colleague.act(site.cluster, "budi@pve", [step])
    site.wait(20)
