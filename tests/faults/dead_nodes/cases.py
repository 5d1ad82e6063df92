"""One case for each action that has a task in PVE, and for each node that the action needs."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from qlop.model.action.verb import Verb
from qlop.model.guest.guest import GuestKind
from tests.faults.action_cases import CT, VM, ServiceSpec, all_cases, ordered_cases

SOURCE, TARGET = "pve1", "pve2"
_USUAL = ServiceSpec()


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """The node ``dies`` when qlop's first task of the type ``task`` has run for ``after_s``."""

    name: str
    kind: GuestKind
    verb: Verb
    task: str
    before: ServiceSpec = _USUAL
    after: ServiceSpec = _USUAL
    accident: str = ""
    """A command of pvesim that comes first."""
    command: str = ""
    """The command of qlop that causes the action, if the manifests don't."""
    dies: str = SOURCE
    after_s: float = 0.015
    dies_in: str = ""
    """The later task of PVE HA in which the node dies, instead of ``task``."""
    has_local_disk: bool = False
    makes_backups: bool = False
    """The token may not change PVE's jobs, so qlop makes and deletes the backups."""
    survives: bool = False
    """PVE HA starts the guest on another node."""

    @property
    def id(self) -> str:
        return f"{self.kind.value}-{self.name}"


_ACCIDENTS = {
    (Verb.ROLLBACK, VM): "guest 10000 app needs memory=1024",
    (Verb.ROLLBACK, CT): "guest 10000 app needs features=nesting=1",
}
_COMMANDS = {Verb.RESTART: "restart web --no-wait", Verb.RESET: "restart web --reset --no-wait"}


def _of_fault_cases() -> Iterator[Case]:
    for one in (*all_cases(), *ordered_cases()):
        if not one.task:
            continue
        case = Case(
            name=one.name,
            kind=one.kind,
            verb=one.verb,
            task=one.task,
            before=one.before,
            after=one.after,
            accident=_ACCIDENTS.get((one.verb, one.kind), ""),
            command=_COMMANDS.get(one.verb, ""),
        )
        yield case
        if one.verb is Verb.CLONE:
            far = replace(one.after, allowed=TARGET)
            yield replace(case, name="clone-target", after=far, dies=TARGET)
        if one.verb is Verb.MIGRATE:
            yield replace(case, name="migrate-target", dies=TARGET)
            if one.kind is VM:
                yield replace(case, name="migrate-memory", after_s=2)
            copying = replace(case, has_local_disk=True, after_s=4)
            yield replace(copying, name="migrate-disks")
            yield replace(copying, name="migrate-disks-target", dies=TARGET)


def _of_commands(kind: GuestKind) -> Iterator[Case]:
    tool = "qm" if kind is VM else "vz"
    restore = Case(name="swap", kind=kind, verb=Verb.RESTORE, task=f"{tool}restore", after_s=0.5)
    yield replace(restore, command="restore web --swap --yes --no-wait")
    yield replace(
        restore, name="restore", accident="guest 10000 destroy", command="restore web --no-wait"
    )
    backup = Case(name="back-up", kind=kind, verb=Verb.BACK_UP, task="vzdump", after_s=0.5)
    yield replace(backup, command="backup web --no-wait")
    yield Case(
        name="delete-backup", kind=kind, verb=Verb.DELETE_BACKUP, task="imgdel", makes_backups=True
    )
    for verb, task in ((Verb.STOP_COPY, "stop"), (Verb.DELETE_COPY, "destroy")):
        yield Case(
            name=verb.value,
            kind=kind,
            verb=verb,
            task=tool + task,
            command="restore-test web --no-wait",
        )


def _in_ha() -> Iterator[Case]:
    """A task of PVE HA only takes the request. The node dies while the manager carries it out."""
    case = Case(name="", kind=VM, verb=Verb.SNAPSHOT, task="qmsnapshot", survives=True)
    stopped = ServiceSpec(power="stopped")
    yield replace(case, name="ha-snapshot", after=ServiceSpec(snapshots="good"))
    case = replace(case, after_s=3)
    yield replace(case, name="ha-start", verb=Verb.START, task="hastart", before=stopped)
    yield replace(case, name="ha-stop", verb=Verb.SHUTDOWN, task="hastop", after=stopped)
    move = replace(case, verb=Verb.MIGRATE, task="hamigrate", command="drain pve1")
    yield replace(move, name="ha-migrate")
    yield replace(move, name="ha-migrate-memory", dies_in="qmigrate", after_s=2)
    yield replace(move, name="ha-migrate-target", dies=TARGET)


CASES = (*_of_fault_cases(), *_of_commands(VM), *_of_commands(CT), *_in_ha())
