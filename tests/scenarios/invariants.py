"""Rules that must hold in every story."""

import re
from collections import Counter
from collections.abc import Callable, Collection

import structlog

from pvesim.backup import process
from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.guests import drives
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import ReplacementOrder
from qlop.model.desired.site_policy import Prune
from qlop.model.desired.state import Desired
from qlop.model.features.drain import DrainState
from qlop.model.guest.guest import GuestKind
from qlop.model.history.records import Intended, JournalRecord, ObjectIntended
from qlop.model.ids import ServiceName
from qlop.ports import Method, PveCall
from tests.scenarios.channels import Channels

_GUEST = re.compile(r"/nodes/[^/]+/(?:qemu|lxc)/(\d+)(/.*)?$")
_MARK = re.compile(
    r"^qlop/v1 cluster=(\S+) service=(\S+) index=(\d+) vmid=(\d+)(?: generation=(?P<nth>\d+))?"
    r"(?: (?:build|yields|carries|line)=\S+| boots)*(?: until=(?P<until>\S+))?"
    r"(?: login=\S+)? witness=(?P<witness>\S+)(?: .*)?$"
)


class Invariants:
    """Checks each change before it is sent. ``broken`` lists the violated rules."""

    def __init__(
        self,
        world: World,
        records: list[JournalRecord],
        adopted: Callable[[], Collection[int]] = frozenset,
        refused: Collection[int] = (),
    ) -> None:
        """Watch the changes that a qlop with the journal ``records`` sends to ``world``.

        ``adopted`` are VMIDs that somebody ordered to adopt, claim or rename. ``refused`` are
        VMIDs that somebody takes while qlop can't see it, so that PVE refuses them.
        """
        self._refused = refused
        self.included: set[int] = set()
        """Unmanaged guests that somebody included in a drain."""
        self._adopted = adopted
        self.broken: list[str] = []
        self._world = world
        self._records = records
        self._sent: Counter[str] = Counter()
        self._made: set[int] = set()
        self._channels = Channels(world)

    def check(self, call: PveCall, desired: Desired | None) -> None:
        """Report the rules that ``call`` would violate now. ``desired`` is the active revision."""
        what = f"{call.method.value} {call.path}"
        if not self._world.is_quorate():
            self._report(f"{what} was sent without quorum")
        is_firewall = "/firewall/" in call.route
        self._check_journal(what, has_steps=is_firewall)
        if is_firewall and call.route.endswith("/options") and "vmid" not in call.at:
            self._report(f"{what} changes the firewall of the cluster or of a node")
        assert desired is not None, f"{what} was sent without any manifest"
        self._check_subject(call, what, desired)
        self._check_volumes(what)
        if call.route.endswith("/status/start"):
            self._check_alone(int(call.at["vmid"]), what, desired)
            self._check_closed(int(call.at["vmid"]), what)
        if call.method is Method.DELETE and not is_firewall:
            self._check_removal(call, what, desired)

    def record_cycle(self, result: CycleResult) -> None:
        """Look at the cluster and at qlop's status after a cycle."""
        for fault in self._channels.faults(result):
            self._report(fault)
        for drain in result.status.drains:
            left = [
                one.vmid
                for one in self._world.guests.values()
                if one.node == drain.node
                and not one.is_template
                and not self._is_runner(one, result)
            ]
            if left and drain.state is DrainState.DRAINED:
                self._report(f"{drain.node} is reported as drained, but has {left}")

    def _is_runner(self, guest: Guest, result: CycleResult) -> bool:
        """Return whether a guest is the VM of the test network, which no user can reach."""
        network = result.inputs.desired.cluster.test_network if result.inputs else None
        bridges = set(re.findall(r"bridge=(\w+)", guest.text()))
        is_closed = bridges <= set(self._world.nodes[guest.node].isolated)
        return network is not None and guest.vmid == network.runner and is_closed

    def forget(self) -> None:
        """Start counting again, because the journal and its entries were lost."""
        self._sent.clear()

    def check_end(self) -> None:
        """Report errors in the final state of the cluster."""
        seen: dict[tuple[str, str, str, str], int] = {}
        for guest in self._world.guests.values():
            mark = _mark(guest)
            if mark is None or int(mark[4]) != guest.vmid or guest.vmid not in self._made:
                continue
            place = (mark[1], mark[2], mark[3], mark["nth"] or "0")
            if place in seen:
                self._report(
                    f"guests {seen[place]} and {guest.vmid} were both created for {place}"
                )
            seen[place] = guest.vmid

    def _check_journal(self, what: str, *, has_steps: bool) -> None:
        action = structlog.contextvars.get_contextvars().get("action", "")
        self._sent[action] = 1 if has_steps else self._sent[action] + 1
        intended = [one for one in self._records if isinstance(one, Intended | ObjectIntended)]
        if sum(_calls_of(one) for one in intended if one.action == action) < self._sent[action]:
            self._report(f"{what} was sent without its own journal entry ({action or '-'})")

    def _check_subject(self, call: PveCall, what: str, desired: Desired) -> None:
        creates = call.params.get("newid") or (
            call.params.get("vmid") if call.route.endswith(("/qemu", "/lxc")) else None
        )
        if creates is not None:
            guest = self._world.guests.get(int(creates))
            is_empty = guest is not None and guest.config.keys() <= {"memory"}
            if guest is not None and not is_empty and int(creates) not in self._refused:
                self._report(f"{what} uses VMID {creates}, which is not free")
            self._made.add(int(creates))
            return
        found = _GUEST.search(call.path)
        vmid = int(found[1]) if found is not None else int(call.params.get("vms", 0))
        guest = self._world.guests.get(vmid)
        if guest is None or self._is_ours(guest, desired):
            return
        if guest.config.keys() <= {"memory"} and vmid in self._made:
            return  # An interrupted restore left it.
        if vmid in self.included and call.route.endswith("/migrate"):
            return
        if vmid not in self._adopted() or not _only_signs(call, guest):
            self._report(f"{what}: guest {vmid} is not managed")

    def _is_ours(self, guest: Guest, desired: Desired) -> bool:
        mark = _mark(guest)
        if mark is None or mark[1] != desired.cluster.name or int(mark[4]) != guest.vmid:
            return False
        return mark["witness"] == _hardware_id(guest) or guest.vmid in self._made

    def _check_volumes(self, what: str) -> None:
        """Check that no disk belongs to two guests."""
        users: dict[str, int] = {}
        for guest in self._world.guests.values():
            for key, value in guest.config.items():
                volume = drives.parse(value).get("file", "")
                is_disk = drives.is_drive(key) or drives.is_mount(key)
                if is_disk and ":" in volume and not drives.is_cdrom(value):
                    if volume in users:
                        self._report(f"{what}: {volume} is in {users[volume]} and {guest.vmid}")
                    users[volume] = guest.vmid

    def _check_alone(self, vmid: int, what: str, desired: Desired) -> None:
        """Check that no other guest of the same replica runs, unless its manifest allows it."""
        mark = _mark(self._world.guests[vmid])
        if mark is None:
            return
        service = desired.services.get(ServiceName(mark[2]))
        if service is not None and service.update.order is ReplacementOrder.START_FIRST:
            return
        for guest in self._world.guests.values():
            other = _mark(guest)
            if other is None or guest.vmid == vmid or int(other[4]) != guest.vmid:
                continue
            runs = guest.is_running and not process.waits(guest)
            if other.group(1, 2, 3) == mark.group(1, 2, 3) and runs:
                self._report(f"{what}: {guest.vmid} of the same replica runs")

    def _check_closed(self, vmid: int, what: str) -> None:
        """Check that a copy of a guest can reach no other guest."""
        guest = self._world.guests[vmid]
        mark = _mark(guest)
        if mark is None or not mark["until"]:
            return
        closed = self._world.nodes[guest.node].isolated
        for key in drives.numbered(guest.config, "net"):
            if drives.parse(guest.config[key]).get("bridge") not in closed:
                self._report(f"{what}: the copy {vmid} has a network card on an open bridge")

    def _check_removal(self, call: PveCall, what: str, desired: Desired) -> None:
        guest = self._world.guests.get(int(call.at.get("vmid", 0)))
        mark = _mark(guest) if guest is not None else None
        if mark is not None and mark["until"]:
            return
        if mark is not None and mark[2].startswith("template/"):
            self._check_template_removal(guest, mark[2], what, desired)
            return
        is_empty = guest is not None and guest.config.keys() <= {"memory"}
        if is_empty and int(call.at["vmid"]) in self._made:
            return  # An interrupted restore left it.
        if call.route.endswith("/snapshot/{snapname}"):
            ours = re.fullmatch(
                r"qlop-[0-9a-f]{8}|qlop-auto-\d{8}-\d{4}", str(call.at["snapname"])
            )
            if not ours and not any(guest.snapshots.prune for guest in desired.guests.values()):
                self._report(f"{what}: no manifest says snapshots.prune")
        elif call.route.endswith("/content/{volume}"):
            self._check_file_removal(str(call.at["volume"]), what)
        elif call.route.startswith(("/cluster/ha/", "/cluster/replication/")):
            pass  # Protection follows the guest in use, with any policy.
        elif call.route == "/cluster/backup/{id}" and self._has_other_job(str(call.at["id"])):
            pass  # Its service was renamed.
        elif Prune.DESTROY not in {
            (prune := desired.cluster.policy.prune).mode,
            *prune.services.values(),
        }:
            self._report(f"{what}: the policy does not say prune: destroy")

    def _check_template_removal(
        self, guest: Guest, service: str, what: str, desired: Desired
    ) -> None:
        """Check that a tested version of a declared template stays."""
        name = service.removeprefix("template/")
        usable = {
            one.vmid
            for one in self._world.guests.values()
            if one.is_template and one.config.get("name") == f"qlop-{name}"
        }
        if usable == {guest.vmid} and name in desired.templates:
            self._report(f"{what}: this is the last good version of {name}")

    def _check_file_removal(self, volume: str, what: str) -> None:
        notes = [one.notes for one in self._world.volumes.values() if one.volid == volume]
        if re.search(r":(import|iso|vztmpl)/qlop-", volume):
            if any(volume in one.text() for one in self._world.guests.values()):
                self._report(f"{what}: a guest uses this file")
        elif any("[qlop/v1 " not in text for text in notes):
            self._report(f"{what}: somebody else made this backup")

    def _has_other_job(self, name: str) -> bool:
        """Return whether another job backs up all guests of a job."""
        guests = {key: {*job.get("vmid", "").split(",")} for key, job in self._world.jobs.items()}
        return any(key != name and guests[name] <= listed for key, listed in guests.items())

    def _report(self, text: str) -> None:
        self.broken.append(text)


def allow_all(_call: PveCall, _desired: Desired | None) -> None:
    """Check nothing."""


Check = Callable[[PveCall, Desired | None], None]


def _only_signs(call: PveCall, guest: Guest) -> bool:
    """Return whether a call only adds an owner mark and the tag of qlop."""
    lines = guest.config.get("description", "").splitlines()
    notes = "\n".join(one for one in lines if not one.startswith("qlop/v")).strip()
    tags = set(filter(None, guest.config.get("tags", "").split(";")))
    written = set(str(call.params.get("tags", ";".join(tags))).split(";")) - {""}
    return (
        call.params.keys() <= {"description", "tags", "digest"}
        and str(call.params.get("description", "")).startswith(notes)
        and written - {"qlop"} == tags - {"qlop"}
    )


def _mark(guest: Guest) -> re.Match[str] | None:
    return mark_of(guest.config.get("description", ""))


def mark_of(notes: str) -> re.Match[str] | None:
    """Return the owner mark in a guest's notes."""
    lines = notes.splitlines()
    found = [match for line in lines if (match := _MARK.match(line)) is not None]
    return found[-1] if found else None


def _hardware_id(guest: Guest) -> str:
    smbios = drives.parse(guest.config.get("smbios1", ""))
    if "uuid" in smbios:
        return f"uuid:{smbios['uuid']}"
    nics = sorted(drives.numbered(guest.config, "net"), key=lambda key: int(key[3:]))
    for key in nics:
        if address := drives.parse(guest.config[key]).get("hwaddr"):
            return f"mac:{address.lower()}"
    return f"volume:{drives.parse(guest.config.get('rootfs', '')).get('file', '')}"


def _calls_of(intended: Intended | ObjectIntended) -> int:
    """Return how many changes an entry of the journal announces.

    That is one for each file. The reboot of a container without force is a shutdown and a start.
    """
    if isinstance(intended, Intended) and intended.kind is GuestKind.CONTAINER:
        if intended.verb in {Verb.REBOOT, Verb.RESTART} and "by force" not in intended.summary:
            return 2
    files = re.match(r"write (\d+) files in ", intended.summary)
    return int(files[1]) if files else 1
