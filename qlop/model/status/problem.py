"""Describe a problem: something that is down, needs a person, or waits.

``problems`` makes the list of them. Each channel only filters that list.
"""

from collections.abc import Iterator
from datetime import datetime
from enum import Enum, IntEnum
from typing import Final, NamedTuple

from qlop.model.ids import NodeName, OrderId
from qlop.model.messages.finding import Finding
from qlop.model.orders.orders import Accept, Silence
from qlop.model.orders.timed_snapshot import TimedSnapshot
from qlop.model.plan.plan import Planned
from qlop.model.status.needs import Need
from qlop.model.status.outage import Outage
from qlop.model.status.topic import Topic
from qlop.model.value_class import value_class
from qlop.model.verdict import Hold

DOWN: Final = "down/"
"""The beginning of the key of an outage. All other problems are under "needs you" in the status."""
HELD: Final = "held/"
"""The beginning of the key of a hold. The subject and the cause follow."""
NOTE: Final = "note/"
"""The beginning of the key of news that is about a limit or a failure, and not about finished work."""
_PARTS: Final = "parts: "
_BETWEEN_PARTS: Final = " // "
"""No path contains it."""


class Delay(IntEnum):
    """How long a problem must last before it is sent, as a multiple of ``notify.delay``."""

    NONE = 0
    SHORT = 1
    CHANGE = 3
    """During a move or a swap, the rules of PVE HA follow the guest."""
    SLOW = 10
    """Users don't notice the problem yet."""
    WORKDAY = 480
    """Nobody is harmed, and it usually ends with the work of the day."""


class Proof(Enum):
    """What must be known before a problem that is no longer visible has ended."""

    NONE = "none"
    CLUSTER = "cluster"
    """The cluster was read."""
    WORKING = "working"
    """The record of the guest says that it works."""
    ROUTE = "route"
    """The route is converged."""
    VERDICT = "verdict"
    COPY = "copy"
    """As ``VERDICT``, for a temporary guest. If qlop gives that up, nothing was resolved."""
    BACKUP = "backup"
    DUMP = "dump"
    """A newer dump was verified."""
    GATEWAY = "gateway"
    """The VPN or WAF has reported that it works."""
    SURVIVE = "survive"
    """The guest is ready for the death of its node."""
    WATCHED = "watched"
    """As ``WORKING``, for the guest whose VMID ends the key."""
    RISK = "risk"
    """The guest runs, and its backups and jobs were read."""
    SPACE = "space"
    """The storage or the file systems were read, and are clearly below the limit."""
    STORAGE = "storage"
    """All nodes are online, and the storage is active."""
    POOL = "pool"
    """The node of the ZFS pool is still in the cluster, and no longer reports its damage."""
    NODES = "nodes"
    """All nodes are online."""
    NODE = "node"
    """The node is online, and its services answer."""
    UNLOCKED = "unlocked"
    """The guest was read, and has no lock."""
    NEXT_START = "next-start"
    """The guest whose VMID follows the code in the key runs, and was read."""
    SAVED = "saved"
    """The managed guest runs, and was seen with a recent backup."""
    JOBS = "jobs"
    """The backup jobs were read."""
    TESTED = "tested"
    """The guest or service is still in the manifests, and its last result is no failure."""
    NODE_BACK = "node-back"
    """The node that ends the key is online."""
    NODE_AWAY = "node-away"
    """The node that ends the key is still offline, so its return has done no harm."""
    MANIFESTS = "manifests"
    """The manifests have no error, which would hide their warnings."""
    DRAIN = "drain"
    """The drain has ended, or its state is known."""
    HA_RULE = "ha-rule"
    """The guest whose VMID ends the key exists, and the rules of PVE HA were read."""
    PROTECTION = "protection"
    """The report of the protections has it as mended."""
    SNAPSHOT = "snapshot"
    """The timed snapshot has another end, is gone, or is left to people."""
    NETWORK = "network"
    """A check has a result in the network that is the subject."""
    CERTIFICATE = "certificate"
    """The check that ends the key has seen a certificate that lasts."""
    NEVER = "never"
    """An earlier release has stored it under its title, so its subject is unknown."""


class Doubt(Enum):
    """Why a guest that is not down may still not work. The values are words of the headline."""

    LEFT_OFF = "Stopped in PVE"
    MOVES_DISK = "Off for a disk move"
    STATE = "State unknown"
    HEALTH = "Health unknown"
    NOT_HEALTHY = "Not healthy"


class Batch(NamedTuple):
    """What the orders of one command share. The message has their author, end and reason."""

    at: datetime
    message: str


@value_class
class Problem:
    """A problem of ``subjects``, which are guests, services, nodes, storages or objects."""

    key: str
    """It stays the same while the texts change. Notifications store it, so it must never be
    renamed. Of several problems with one key, only the first is sent."""
    code: str
    """The kind of problem, in the metrics and in JSON."""
    subjects: tuple[str, ...] = ()
    is_about_storage: bool = False
    """Its subject is the bare name of a storage. A guest may have the same name."""
    cause: str = ""
    """Which of the possible causes it has, as a value that no new wording changes."""
    parts: frozenset[str] = frozenset()
    """The bad parts of its subject, such as disks. No message or acceptance covers a later one."""
    former_keys: tuple[str, ...] = ()
    """The keys under which an earlier release has sent it, or qlop before an adoption."""
    node: NodeName | None = None
    """The node of its subject, if it has one."""
    need: Need = Need.PERSON
    title: str = ""
    """A sentence that names the subject. Each problem that needs a person has one."""
    message: str = ""
    """The text beside the subjects in the status, and below the title in a notification."""
    below_title: str | None = None
    """The text for a notification, if ``message`` begins with the title."""
    remedy: str = ""
    lasting_remedy: str = ""
    """The remedy for a notification, if ``remedy`` could mean another change when that is read."""
    details: tuple[str, ...] = ()
    """Lines that only the whole status shows."""
    since: datetime | None = None
    ended_at: datetime | None = None
    """When the outage ended of which news tells."""

    topic: Topic = Topic.HOLDS
    delay: Delay = Delay.SLOW
    proof: Proof
    """It has no default, because a problem that is only out of sight must not be resolved."""
    is_request: bool = False
    """It asks for an approval, so its notification is useless after the decision."""
    level: int = 0
    """How bad it is. It is sent again when it reaches a higher level than was sent."""
    near_level: int = 0
    """A higher level that it has not clearly left. A return to that one is nothing new."""
    is_unknown: bool = False
    """It only says that qlop can't see. It is not sent while an earlier problem of its subject
    waits for the same proof."""
    is_news: bool = False
    """It tells of something that has happened, so it is sent although nobody is needed."""
    is_unchecked: bool = False
    """A bug keeps qlop from judging it. It is neither sent nor resolved."""
    may_be_accepted: bool = False
    """A bug hides whether a person has accepted it."""
    told_by: tuple[str, ...] = ()
    """The keys of outages. If one of them was sent, it has told this news already."""

    part_of: tuple[str, ...] = ()
    """The ``names`` of problems that are sent instead. The list keeps only those that
    it has, so nothing stays unsent for the sake of a problem that does not exist."""
    has_own_row: bool = True
    """If False, the status leaves it out as long as it is part of another problem."""

    outage: Outage | None = None
    doubt: Doubt | None = None
    fails_probe: bool = False
    """``/cluster-ok`` fails. The problem then has an ``outage`` or a ``doubt``."""

    risk: str = ""
    """The name under which a person can accept it, empty if nobody can."""
    accepted_as: str = ""
    """The subject of a managed guest before its adoption. Its accepted risks stay accepted."""
    other_names: tuple[str, ...] = ()
    """What a person may type for the subject."""
    accepted: Accept | None = None
    silenced: Silence | None = None
    """It is not sent for now. Everything else about it stays the same."""

    hold: Hold | None = None
    finding: Finding | None = None
    request: Planned | None = None
    snapshot: TimedSnapshot | None = None
    order: OrderId | None = None
    """The order that the remedy ends."""
    fuse: str = ""
    """The fingerprint of a foreseen fuse, for the button of the page."""
    batch: Batch | None = None
    """People get one item for all orders with the same one."""

    @property
    def subject(self) -> str:
        """Return the first subject, empty if the problem is about the cluster or qlop."""
        return self.subjects[0] if self.subjects else ""

    @property
    def names(self) -> tuple[str, ...]:
        """Return the names by which another problem can be a part of this one."""
        if self.hold is None:
            return self.key, self.code
        return self.key, self.code, hold_name(self.hold), f"{HELD}{self.subject}"

    @property
    def risk_cause(self) -> str:
        """Return the cause to which an acceptance is limited. That of an outage is its stop."""
        if self.parts:
            return _PARTS + _BETWEEN_PARTS.join(sorted(self.parts))
        is_stop = self.key.startswith(DOWN) and self.proof is not Proof.PROTECTION
        return "" if is_stop else self.cause

    @property
    def needs_person(self) -> bool:
        """Return whether the status has it as down, or under "needs you"."""
        return self.need is Need.PERSON

    @property
    def is_alarm(self) -> bool:
        """Return whether notifications and the general alert tell of it."""
        return self.need is Need.PERSON and not self.part_of

    @property
    def is_shown(self) -> bool:
        """Return whether the status has a note for it."""
        return self.need is not Need.INFO and (self.has_own_row or not self.part_of)


def problem_of(outage: Outage, key: str, proof: Proof) -> Problem:
    """Return the problem that something is down."""
    return Problem(
        key=key,
        code=outage.cause.value,
        subjects=(outage.subject,),
        node=outage.node,
        title=outage.message,
        message=outage.detail,
        remedy=outage.remedy,
        since=outage.since,
        topic=Topic.OUTAGES,
        delay=Delay.SHORT,
        proof=proof,
        outage=outage,
        fails_probe=True,
    )


def accepted_parts(order: Accept) -> frozenset[str]:
    """Return the parts that an order covers. They are in its cause, which release 1.4 can store."""
    if not order.cause.startswith(_PARTS):
        return frozenset()
    return frozenset(order.cause.removeprefix(_PARTS).split(_BETWEEN_PARTS))


def hold_name(reason: Hold) -> str:
    """Return the name that all holds with a reason share."""
    return f"hold {reason.value}"


Problems = Iterator[Problem]
