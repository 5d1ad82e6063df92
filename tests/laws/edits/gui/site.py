"""A VM and a container with ``byHand: keep``, the people who change them, and the oracles."""

import asyncio
import re
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import count

import yaml

from pvesim.accidents import colleague, commands
from pvesim.messages import ApiError
from qlop.model.desired.manifest_edit import ManifestEdit
from qlop.model.desired.patch import Wishes
from qlop.model.ids import OrderId
from qlop.model.status.problem import Problem
from qlop.render.problems.find import problems_of
from tests.laws.edits import manifests
from tests.laws.edits.cluster import ARCHIVES
from tests.laws.edits.gui.repository import KeepingDaemon, Repository
from tests.laws.edits.oracles import LawError
from tests.laws.edits.wide import cluster
from tests.manifest import trees
from tests.scenarios.orders import parse_orders
from tests.scenarios.setup_token import TOKEN
from tests.virtual_time import VirtualClock, now_s

_ANY = """
memory: 2GiB
cpu: {cores: 2}
onBoot: false
protection: true
update: {readyAfter: 0s}
placement: {nodes: [pve1]}
changes: {byHand: keep, impact: {reboot: do}}
"""
SERVICES = {
    "db": f"""{_ANY}
type: vm
source: {{clone: {{template: 9000}}}}
disks: [{{slot: scsi0, storage: nas, size: 3GiB, backup: true}}]
networks: [{{bridge: vmbr0, firewall: true}}]
""",
    "files": f"""{_ANY}
type: container
source: {{archive: '{ARCHIVES[0]}'}}
container: {{unprivileged: true}}
rootfs: {{storage: nas, size: 3GiB}}
""",
}
VARIANTS = {
    "approvals": "set changes.impact {reboot: ask}",
    "ask": "set changes.byHand ask",
    "restore": "set changes.removed restore",
}
OPTIONS = {
    "memory": ("memory", {"2048": "2GiB", "3072": "3GiB", "4096": "4GiB"}),
    "cores": ("cpu.cores", {"2": 2, "3": 3, "4": 4}),
    "onboot": ("onBoot", {"0": False, "1": True}),
    "protection": ("protection", {"1": True, "0": False}),
}
"""The key of each option, and how a manifest writes its values."""


@dataclass
class Setting:
    """What people have done with one option of one guest."""

    agreed: str
    """The last value that both git and the guest have had."""
    committed: frozenset[str] = frozenset()
    """The values of people's commits since then."""
    by_hand: str | None = None
    is_rolled_back: bool = False
    is_approved: bool = False


def _value_in(text: str, option: str) -> str:
    key, values = OPTIONS[option]
    written = manifests.value_at(yaml.safe_load(text)["spec"], key)
    return next((raw for raw, one in values.items() if one == written), str(written))


class Site:
    """Each method that lets time pass raises the first fault that an oracle has seen."""

    def __init__(self, start: str) -> None:
        self.cluster = cluster.build(["pools"])
        files = {name: trees.service(text, name) for name, text in SERVICES.items()}
        files["cluster"] = trees.CLUSTER
        self.git = Repository(files, self._pushed)
        self.daemon = KeepingDaemon(self.cluster, self.git.fetched, self._sent, TOKEN)
        self.daemon.repository = self.git
        self.log: list[str] = []
        self.reached: Counter[str] = Counter()
        self.alarms: set[str] = set()
        """The keys of all problems that were ever due for a notification."""
        self.settings: dict[tuple[str, str], Setting] = {}
        self._may_reboot: set[str] = set()
        self._faults: list[LawError] = []
        self._order_ids = count()
        for word in start.split()[1:]:
            for name in SERVICES:
                self.edit(name, VARIANTS[word])

    async def begin(self) -> None:
        await self.run_for(60)
        self.settings = {
            (name, option): Setting(self.in_pve(name, option))
            for name in SERVICES
            for option in OPTIONS
        }
        assert all(one.is_ready for one in self.daemon.last.status.subjects), self.log

    def guest(self, name: str):
        guests = self.cluster.world.guests.values()
        return next(
            one for one in guests if f"service={name} " in one.config.get("description", "")
        )

    def in_pve(self, name: str, option: str) -> str:
        guest = self.guest(name)
        return guest.pending.get(option, guest.config.get(option, "0"))

    def in_git(self, name: str, option: str) -> str:
        return _value_in(self.git.files[name], option)

    def problems(self, name: str) -> list[Problem]:
        found = problems_of(self.daemon.last.status)
        return [one for one in found if name in one.subjects and one.is_shown]

    def question(self, name: str) -> str:
        asked = (one for one in self.problems(name) if one.needs_person)
        return " ".join(f"{one.message} {one.remedy}" for one in asked)

    def edit(self, name: str, edit: str) -> None:
        spec = manifests.edited(yaml.safe_load(self.git.files[name])["spec"], edit)
        self.git.files[name] = trees.service(yaml.safe_dump(spec), name)

    def commit(self, name: str, option: str, value: str) -> None:
        if value != self.in_git(name, option):
            key, values = OPTIONS[option]
            self.edit(name, f"set {key} {str(values[value]).replace('T', 't').replace('F', 'f')}")
            setting = self.settings[name, option]
            setting.committed |= {value}
            self._may_reboot |= {name} if option in {"memory", "cores"} else set()

    def call(self, name: str, method: str, route: str, /, **params: str) -> None:
        guest = self.guest(name)
        path = route if route.startswith("/") else f"{colleague.path_of(guest)}/{route}"
        self.cluster.advance(VirtualClock().now().timestamp())
        colleague.act(
            self.cluster, "anna@pve", [colleague.Step(method=method, path=path, params=params)]
        )
        self.daemon.notice(guest.vmid)

    def gui(self, name: str, option: str, value: str) -> None:
        setting = self.settings[name, option]
        with suppress(ApiError):
            if value != self.in_pve(name, option):
                self.call(name, "PUT", "config", **{option: value})
                setting.by_hand, setting.is_rolled_back = value, False

    async def roll_back(self, name: str) -> None:
        before = {option: self.in_pve(name, option) for option in OPTIONS}
        with suppress(ApiError):
            self.call(name, "POST", "snapshot/before/rollback", start="1")
            self.cluster.advance(self.cluster.now + 1)
        for option, old in before.items():
            if (new := self.in_pve(name, option)) != old:
                setting = self.settings[name, option]
                setting.by_hand, setting.is_rolled_back = new, True
        await asyncio.sleep(1)

    def order(self, text: str) -> None:
        for order in parse_orders(text, self.daemon.last, VirtualClock().now()):
            self.daemon.book.append(replace(order, id=OrderId(f"o{next(self._order_ids)}")))

    def approve(self, name: str) -> None:
        if any(one.action.subject == name for one in self.daemon.last.plan.awaiting_approval):
            self.order(f"approve {name} 1h")
            self._may_reboot.add(name)
            self.reached["approved"] += 1
            for option in OPTIONS:
                self.settings[name, option].is_approved = True

    async def keep(self, name: str) -> None:
        if self.daemon.is_alive:
            self.log.append(f"  {(await self.daemon.keeper.keep(name, Wishes(), 'ani')).problem}")

    def crash(self, name: str) -> None:
        if self.guest(name).is_running:
            commands.do(self.cluster, f"guest {self.guest(name).vmid} crash", self.cluster.now)

    async def run_for(self, seconds: float, step_s: float = 30) -> None:
        for _ in range(max(1, int(seconds // step_s))):
            await self.daemon.wake()
            await asyncio.sleep(step_s)
            self._follow()
            self.alarms |= {
                one.key for one in problems_of(self.daemon.last.status) if one.is_alarm
            }
        self._faults += [LawError("progress", one) for one in self.daemon.errors]
        if self._faults:
            raise self._faults[0]

    def _follow(self) -> None:
        for (name, option), setting in self.settings.items():
            is_calm = setting == Setting(setting.agreed) or self.git.state == "down"
            if not is_calm and (value := self.in_pve(name, option)) == self.in_git(name, option):
                self.settings[name, option] = Setting(value)

    def _sent(self, call: str) -> None:
        """The oracle *values* for PVE: each write of qlop is a person's commit or approval."""
        self.log += [f"  {now_s():7.1f} {call}"] if call else []
        for (name, option), setting in self.settings.items():
            if f"/{self.guest(name).vmid}/" not in call:
                continue
            if re.search("/status/(reboot|shutdown|stop)", call) and name not in self._may_reboot:
                self._faults.append(LawError("values", f"'{name}' is rebooted unasked"))
            written = re.search(rf"'{option}': '(\w+)'|'(?:revert|delete)': '[^']*{option}", call)
            if not written or setting.is_approved:
                continue
            is_free = setting.by_hand in {None, setting.agreed, *setting.committed}
            if written[1] != self.in_pve(name, option) and not (setting.committed and is_free):
                self._faults.append(LawError("values", f"'{name}' loses its '{option}' from PVE"))

    def _pushed(self, edit: ManifestEdit) -> None:
        """The oracle *values* for git: qlop overwrites no commit, and weakens nothing, by itself."""
        name, is_asked = edit.subject.partition(":")[0], "Kept by ani" in edit.body
        self.log.append(f"  {now_s():7.1f} push {edit.author}: {edit.subject}")
        self.reached["kept for a person" if is_asked else "kept by itself"] += 1
        faults = ["another file"] * (edit.file != f"{name}.yaml")
        for option in OPTIONS:
            old, new = self.in_git(name, option), _value_in(edit.content.decode(), option)
            setting = self.settings[name, option]
            if old != new and is_asked:
                setting.committed |= {new}
            elif old != new:
                faults += [f"over a commit of '{option}'"] * (
                    old in setting.committed - {setting.agreed}
                )
                faults += ["less protection"] * ((option, new) == ("protection", "0"))
                faults += ["a rollback"] * (setting.is_rolled_back and new == setting.by_hand)
        self._faults += [LawError("values", f"qlop writes {one}") for one in faults]

    def check_agreement(self) -> None:
        """The oracle *agreement*: git and the cluster agree, or a question is open."""
        for name, option in self.settings:
            if self.in_pve(name, option) != self.in_git(name, option):
                self.reached["question"] += 1
                if not self.question(name):
                    raise LawError(
                        "agreement", f"'{name}' differs in '{option}', and nobody is asked"
                    )
