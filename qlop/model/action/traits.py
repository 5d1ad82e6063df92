"""Describe the effects of each action in one table.

A new action needs a row here. Without it, this module can't be imported.
"""

from collections.abc import Mapping
from enum import Enum

from qlop.model.action.action import (
    Action,
    CloneGuest,
    DeleteSnapshot,
    GuestAction,
    MigrateGuest,
    RebootGuest,
    RestartGuest,
    ShutdownGuest,
)
from qlop.model.action.verb import Verb, verb_of
from qlop.model.desired.site_policy import Disruption
from qlop.model.guest.guest import GuestKind, MigrationMode
from qlop.model.guest.impact import Impact
from qlop.model.ids import NodeName
from qlop.model.value_class import value_class


class Downtime(Enum):
    """Whether users can't reach the guest during an action."""

    NEVER = "never"
    BY_IMPACT = "by-impact"
    """If the impact of the action is ``DISCONNECT`` or higher."""
    ALWAYS = "always"
    STOPPED = "stopped"
    """The guest is already stopped, or the next action stops it."""


class Effect(Enum):
    """What the cluster shows after an action. With it, qlop finds the result of a lost answer."""

    CREATED = "created"
    DELETED = "deleted"
    CONFIGURED = "configured"
    """The configuration has another digest."""
    RUNNING = "running"
    STOPPED = "stopped"
    MOVED = "moved"
    DISK_MOVED = "disk-moved"
    VOLUME_GONE = "volume-gone"
    """The volume has left its slot."""
    OPTIONS = "options"
    """The object has the options that were written."""
    FILE = "file"
    """The file in the guest has the digest of what was written."""
    SERVERS = "servers"
    """The load balancer has the servers that were set."""
    RUN = "run"
    """The guest has a record of the run."""
    TASK = "task"
    """Only the task in PVE's task list shows the result."""
    NOTHING = "nothing"
    """Nothing shows the result. The action is repeated, which does no harm."""


class Boot(Enum):
    """Whether the system in the guest starts after an action."""

    NO = "no"
    YES = "yes"
    IN_NEW_PROCESS = "in-new-process"
    """The running guest gets a new process. After a reset it keeps its process."""


class Aim(Enum):
    """What an action is for."""

    MANIFEST = "manifest"
    HEALTH = "health"
    """It restarts or checks a guest that matches its manifest."""
    BACKUPS = "backups"
    """It changes only the list of backups, so it is no part of a guest's restore."""


class Queue(Enum):
    """A resource that only a few actions may use at the same time."""

    NODE = "node"
    TARGET = "target"
    """The node to which the guest moves."""
    MIGRATION = "migration"
    """The network of both nodes."""
    DESTRUCTION = "destruction"
    RUN = "run"
    """Runs in the guests of a node. They are long, so they must not delay other actions."""
    BACKUP = "backup"
    """PVE makes only one backup at a time on each node."""
    DISK_MOVE = "disk-move"
    """One in the cluster, so that no other move takes the room that was checked."""


class Channel(Enum):
    """The way on which an action reaches its guest."""

    API = "api"
    """One call of the PVE API."""
    GUEST = "guest"
    """A command in the guest."""


@value_class
class ActionTraits:
    """The effects of an action."""

    effect: Effect
    boot: Boot
    aim: Aim
    tasks: tuple[str, ...] = ()
    """The types of PVE task that the action can start."""
    downtime: Downtime = Downtime.NEVER
    fuse: Disruption | None = None
    """The fuse that counts the action, if it interrupts the guest."""
    queues: tuple[Queue, ...] = (Queue.NODE,)
    is_creation: bool = False
    is_change: bool = False
    """Users may notice a difference afterwards, so the action is rolled out step by step."""
    brings_up: bool = False
    """The guest runs afterwards, and uses its addresses."""
    may_lose_data: bool = False
    is_final: bool = False
    """The action can't be undone, so it waits while the journal is incomplete."""
    channel: Channel = Channel.API


_CHANGING_RUN = ActionTraits(
    effect=Effect.RUN,
    boot=Boot.NO,
    aim=Aim.MANIFEST,
    downtime=Downtime.BY_IMPACT,
    fuse=Disruption.REBOOT,
    queues=(Queue.RUN,),
    is_change=True,
    channel=Channel.GUEST,
)

TRAITS: Mapping[Verb, ActionTraits] = {
    Verb.CREATE: ActionTraits(
        effect=Effect.CREATED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmcreate", "vzcreate"),
        is_creation=True,
        is_final=True,
    ),
    Verb.CLONE: ActionTraits(
        effect=Effect.CREATED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmclone", "vzclone"),
        is_creation=True,
        is_final=True,
    ),
    Verb.RESTORE: ActionTraits(
        effect=Effect.CREATED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmrestore", "vzrestore"),
        is_creation=True,
        is_final=True,
    ),
    Verb.CONFIGURE: ActionTraits(
        effect=Effect.CONFIGURED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmconfig",),
        downtime=Downtime.BY_IMPACT,
        fuse=Disruption.DISCONNECT,
        is_change=True,
    ),
    Verb.REPLACE: ActionTraits(
        effect=Effect.CONFIGURED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        downtime=Downtime.STOPPED,
        fuse=Disruption.STOP,
        is_change=True,
        may_lose_data=True,
        is_final=True,
    ),
    Verb.HAND_OVER: ActionTraits(
        effect=Effect.DISK_MOVED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmmove", "move_volume"),
        downtime=Downtime.STOPPED,
    ),
    Verb.MOVE_DISK: ActionTraits(
        effect=Effect.VOLUME_GONE,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmmove", "move_volume"),
        downtime=Downtime.BY_IMPACT,
        fuse=Disruption.STOP,
        queues=(Queue.DISK_MOVE,),
    ),
    Verb.DELETE_OLD_DISK: ActionTraits(
        effect=Effect.VOLUME_GONE,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmconfig",),
        queues=(Queue.NODE, Queue.DESTRUCTION),
        may_lose_data=True,
    ),
    Verb.RESIZE: ActionTraits(
        effect=Effect.CONFIGURED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("resize",),
        downtime=Downtime.BY_IMPACT,
        is_change=True,
    ),
    Verb.REGENERATE: ActionTraits(
        effect=Effect.NOTHING,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        downtime=Downtime.BY_IMPACT,
        is_change=True,
    ),
    Verb.ASSIGN_POOL: ActionTraits(
        effect=Effect.NOTHING, boot=Boot.NO, aim=Aim.MANIFEST, queues=()
    ),
    Verb.START: ActionTraits(
        effect=Effect.RUNNING,
        boot=Boot.YES,
        aim=Aim.MANIFEST,
        tasks=("qmstart", "vzstart", "hastart"),
        brings_up=True,
    ),
    Verb.RESUME: ActionTraits(
        effect=Effect.RUNNING,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmresume", "vzresume"),
        brings_up=True,
    ),
    Verb.SHUTDOWN: ActionTraits(
        effect=Effect.STOPPED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmshutdown", "vzshutdown", "hastop"),
        downtime=Downtime.ALWAYS,
        fuse=Disruption.STOP,
    ),
    Verb.REBOOT: ActionTraits(
        effect=Effect.TASK,
        boot=Boot.IN_NEW_PROCESS,
        aim=Aim.MANIFEST,
        tasks=("qmreboot", "vzreboot", "vzshutdown"),
        downtime=Downtime.ALWAYS,
        fuse=Disruption.REBOOT,
        is_change=True,
        brings_up=True,
    ),
    Verb.RESTART_UNIT: ActionTraits(
        effect=Effect.NOTHING,
        boot=Boot.NO,
        aim=Aim.HEALTH,
        downtime=Downtime.ALWAYS,
        brings_up=True,
        channel=Channel.GUEST,
    ),
    Verb.WRITE_FILE: ActionTraits(
        effect=Effect.FILE,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        downtime=Downtime.BY_IMPACT,
        is_change=True,
        channel=Channel.GUEST,
    ),
    Verb.PROVISION: _CHANGING_RUN,
    Verb.UPDATE_PACKAGES: _CHANGING_RUN,
    Verb.CHECK_SOFTWARE: ActionTraits(
        effect=Effect.RUN,
        boot=Boot.NO,
        aim=Aim.HEALTH,
        queues=(Queue.RUN,),
        channel=Channel.GUEST,
    ),
    Verb.GROW_FILE_SYSTEMS: ActionTraits(
        effect=Effect.RUN,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        queues=(Queue.RUN,),
        channel=Channel.GUEST,
    ),
    Verb.RESTART: ActionTraits(
        effect=Effect.TASK,
        boot=Boot.IN_NEW_PROCESS,
        aim=Aim.HEALTH,
        tasks=("qmreboot", "vzreboot", "vzshutdown"),
        downtime=Downtime.ALWAYS,
        fuse=Disruption.REBOOT,
        brings_up=True,
    ),
    Verb.RESET: ActionTraits(
        effect=Effect.TASK,
        boot=Boot.YES,
        aim=Aim.HEALTH,
        tasks=("qmreset",),
        downtime=Downtime.ALWAYS,
        fuse=Disruption.REBOOT,
        brings_up=True,
    ),
    Verb.SET_SERVERS: ActionTraits(
        effect=Effect.SERVERS,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        queues=(),
        channel=Channel.GUEST,
    ),
    Verb.MIGRATE: ActionTraits(
        effect=Effect.MOVED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmigrate", "vzmigrate", "hamigrate"),
        downtime=Downtime.BY_IMPACT,
        fuse=Disruption.MOVE,
        queues=(Queue.NODE, Queue.TARGET, Queue.MIGRATION),
    ),
    Verb.SNAPSHOT: ActionTraits(
        effect=Effect.TASK,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmsnapshot", "vzsnapshot"),
    ),
    Verb.DELETE_SNAPSHOT: ActionTraits(
        effect=Effect.TASK,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmdelsnapshot", "vzdelsnapshot"),
        may_lose_data=True,
    ),
    Verb.ROLLBACK: ActionTraits(
        effect=Effect.TASK,
        boot=Boot.YES,
        aim=Aim.MANIFEST,
        tasks=("qmrollback", "vzrollback"),
        downtime=Downtime.ALWAYS,
        brings_up=True,
        may_lose_data=True,
    ),
    Verb.DESTROY: ActionTraits(
        effect=Effect.DELETED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmdestroy", "vzdestroy"),
        downtime=Downtime.STOPPED,
        fuse=Disruption.DESTROY,
        queues=(Queue.NODE, Queue.DESTRUCTION),
        may_lose_data=True,
        is_final=True,
    ),
    Verb.BACK_UP: ActionTraits(
        effect=Effect.TASK,
        boot=Boot.NO,
        aim=Aim.BACKUPS,
        tasks=("vzdump",),
        downtime=Downtime.BY_IMPACT,
        queues=(Queue.BACKUP,),
    ),
    Verb.DELETE_BACKUP: ActionTraits(
        effect=Effect.NOTHING,
        boot=Boot.NO,
        aim=Aim.BACKUPS,
        tasks=("imgdel",),
        may_lose_data=True,
    ),
    Verb.PROTECT_BACKUP: ActionTraits(effect=Effect.NOTHING, boot=Boot.NO, aim=Aim.BACKUPS),
    Verb.STOP_COPY: ActionTraits(
        effect=Effect.STOPPED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmstop", "vzstop"),
    ),
    Verb.DELETE_COPY: ActionTraits(
        effect=Effect.DELETED,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        tasks=("qmdestroy", "vzdestroy"),
        queues=(Queue.NODE, Queue.DESTRUCTION),
    ),
    Verb.CLEAN_IDENTITY: ActionTraits(
        effect=Effect.NOTHING,
        boot=Boot.NO,
        aim=Aim.MANIFEST,
        channel=Channel.GUEST,
    ),
    Verb.MAKE_TEMPLATE: ActionTraits(
        effect=Effect.TASK, boot=Boot.NO, aim=Aim.MANIFEST, tasks=("qmtemplate",)
    ),
    # Firewall rules count for the fuse with their guests: see `PlannedObject.disconnected`.
    Verb.ADD: ActionTraits(effect=Effect.OPTIONS, boot=Boot.NO, aim=Aim.MANIFEST, queues=()),
    Verb.EDIT: ActionTraits(effect=Effect.OPTIONS, boot=Boot.NO, aim=Aim.MANIFEST, queues=()),
    Verb.REMOVE: ActionTraits(effect=Effect.DELETED, boot=Boot.NO, aim=Aim.MANIFEST, queues=()),
}
assert TRAITS.keys() == {*Verb}, "an action has no row"


def traits_of(action: Action) -> ActionTraits:
    """Return the effects of an action."""
    return TRAITS[verb_of(action)]


def takes_down(action: GuestAction, impact: Impact) -> bool:
    """Return whether users can't reach the guest during the action."""
    downtime = traits_of(action).downtime
    if downtime is Downtime.STOPPED:
        return False
    return downtime is Downtime.ALWAYS or _cuts_off(action, impact)


def applies_pending(action: GuestAction) -> bool:
    """Return whether an action ends the process of a guest. The next one has the pending changes."""
    if isinstance(action, MigrateGuest):
        return action.mode is MigrationMode.RESTART
    return traits_of(action).boot is Boot.IN_NEW_PROCESS or verb_of(action) is Verb.SHUTDOWN


def shuts_down_without_force(action: GuestAction) -> bool:
    """Return whether an action sends a shutdown that must fail after its timeout.

    The reboot of a container begins with one, because PVE's own reboot kills the container after
    the timeout (``vm_reboot`` in PVE/LXC.pm).
    """
    if isinstance(action, RebootGuest | RestartGuest):
        return action.kind is GuestKind.CONTAINER and not action.force_stop
    return isinstance(action, ShutdownGuest) and not action.force_stop


def shuts_container_down(action: GuestAction) -> bool:
    """Return whether an action shuts a container down, or reboots it without force."""
    is_shutdown = isinstance(action, ShutdownGuest) or shuts_down_without_force(action)
    return is_shutdown and action.kind is GuestKind.CONTAINER


def disruption_of(action: GuestAction, impact: Impact) -> Disruption | None:
    """Return the fuse that counts an action, or None."""
    if isinstance(action, DeleteSnapshot) and impact is Impact.DATA_LOSS:
        return Disruption.SHORTEN
    traits = traits_of(action)
    is_harmless = traits.downtime is Downtime.BY_IMPACT and not _cuts_off(action, impact)
    return None if is_harmless else traits.fuse


def _cuts_off(action: GuestAction, impact: Impact) -> bool:
    if verb_of(action) is Verb.BACK_UP:  # A paused container is back after a moment.
        return impact is Impact.DOWNTIME
    is_restart = isinstance(action, MigrateGuest) and action.mode is MigrationMode.RESTART
    return is_restart or (impact >= Impact.DISCONNECT and not traits_of(action).may_lose_data)


def queues_of(action: GuestAction) -> tuple[str, ...]:
    """Return the queues that an action uses, except those of storages."""
    node, target = action.node, destination(action)
    names: Mapping[Queue, tuple[str, ...]] = {
        Queue.NODE: (f"node:{node}",),
        Queue.TARGET: (f"node:{target}",),
        Queue.MIGRATION: (f"migration:{node}", f"migration:{target}"),
        Queue.DESTRUCTION: (f"destroy:{node}",),
        Queue.RUN: (f"run:{node}",),
        Queue.BACKUP: (f"backup:{node}",),
        Queue.DISK_MOVE: ("disk-move",),
    }
    found = tuple(name for queue in traits_of(action).queues for name in names[queue])
    if isinstance(action, CloneGuest) and action.kind is GuestKind.CONTAINER:
        return (*found, f"template:{action.source}")  # PVE locks a container while it clones it.
    return found


RESTARTING_TASKS = frozenset(
    task
    for traits in TRAITS.values()
    if traits.brings_up or traits.downtime is Downtime.ALWAYS
    for task in traits.tasks
)
"""Tasks in PVE after which a guest has been restarted."""


def verbs_for(aim: Aim) -> frozenset[Verb]:
    """Return the verbs of all actions with this aim."""
    return frozenset(verb for verb, traits in TRAITS.items() if traits.aim is aim)


def destination(action: GuestAction) -> NodeName:
    """Return the node on which the guest is after the action."""
    return action.target if isinstance(action, CloneGuest | MigrateGuest) else action.node


def nodes_of(action: GuestAction) -> frozenset[NodeName]:
    """Return the nodes that an action uses."""
    return frozenset({action.node, destination(action)})


def kept_running(error: str) -> bool:
    """Return whether an error says that a guest has ignored a shutdown.

    These are the errors of ``_do_vm_stop`` (PVE/QemuServer.pm) and ``vm_stop`` (PVE/LXC.pm).
    In a migration, only the log has the command that has failed.
    """
    return any(text in error for text in ("powerdown failed", "did not stop", " --nokill "))
