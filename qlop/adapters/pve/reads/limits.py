"""Define what is observed, and the limits for it."""

from collections.abc import Sequence
from datetime import timedelta

from qlop.model.ids import ClusterName, ServiceName, StorageId, VmId
from qlop.model.plan import questions
from qlop.model.plan.questions import Questions
from qlop.model.value_class import value_class

NODE_PERIOD = timedelta(minutes=15)
"""How often the check of node failures reads. Its data changes rarely, and it only reports."""

SHORT_NODE_PERIOD = timedelta(minutes=1)
"""For a promise of ``survive``, and for a command that sets all resources of a rule."""


@value_class
class WantedReads:
    """What to read besides the configurations of guests."""

    cluster: ClusterName
    snapshots_of: frozenset[ServiceName]
    own_vmids: tuple[Sequence[int], ...] = ()
    """The VMIDs that the manifests allow. A slow backup server is asked for each of them."""
    backup_storages: frozenset[StorageId] = frozenset()
    """The storages of the backups that manifests declare."""
    backups_of: frozenset[VmId] = frozenset()
    """Guests that may be destroyed only with a backup."""
    lists_backups: bool = False
    """Whether to read all backups for the status. No observation waits for that."""
    hidden_backups: bool = False
    """Find the times of the backups that the token may not list. Only the status needs them."""
    power_of: frozenset[VmId] = frozenset()
    """Guests whose power is read from their nodes, because the list may be wrong."""
    reread: frozenset[VmId] = frozenset()
    """Guests whose configuration is read every time, because it may change without a sign."""
    edits_of: frozenset[ServiceName] = frozenset()
    """Services whose changes by hand are kept or asked about. Their containers are read often."""
    rereads_objects: bool = False
    """Whether to read cluster objects again, because the result of an action on one is unknown."""
    silence_of: frozenset[VmId] = frozenset()
    """Unhealthy guests: measure how long they have written and sent nothing."""
    node_zones: bool = False
    """Whether to read the time zones of the nodes, because no Cluster document names one."""
    questions: Questions = questions.NONE
    """What the last plan needs to know."""


@value_class
class ObserverLimits:
    """How much is read at once, and how often everything is read again.

    ``refresh_forever`` reads all guests once in each ``refresh_period``. An SSH key shows every
    change, so then this takes ``refresh_factor_with_ssh`` times as long.
    """

    concurrency: int = 6
    """The number of parallel reads: two for each of the three workers of pvedaemon."""
    reading_time: timedelta = timedelta(seconds=15)
    """How long one observation may read guests. The others are read in the next one."""
    status_reads: int = 16
    """How many guests with unknown power are asked for it in one observation."""
    override: timedelta = timedelta(seconds=30)
    """How long the power that a node has reported counts more than the list of guests, and how
    long the list is not trusted after an action. pvestatd updates it every 10 s, or later on a
    busy node (``update_status`` in pve-manager's ``PVE/Service/pvestatd.pm``)."""
    refresh_period: timedelta = timedelta(minutes=10)
    refresh_factor_with_ssh: int = 6
    backup_period: timedelta = timedelta(minutes=10)
    """How old the list of a guest's backups may be. After a task of the guest it is read again."""
    refresh_pause: timedelta = timedelta(milliseconds=50)
    """The shortest pause between two reads of ``refresh_forever``."""
