"""Find the data that a plan for other manifests needs, and that the daemon has not read."""

from qlop.model.observed.state import Observed
from qlop.model.plan.questions import NONE, Questions
from qlop.model.subject import SURVIVE_KINDS
from qlop.ports import ErrorKind, PortError


class UnreadError(PortError):
    """A plan would hold subjects only because nobody has asked ``questions`` yet."""

    def __init__(self, questions: Questions) -> None:
        super().__init__(
            ErrorKind.NOT_FOUND, "the daemon has not read the data that these manifests need"
        )
        self.questions = questions


def check_read(needed: Questions, asked: Questions, observed: Observed) -> None:
    """Check that an observation has the ``needed`` data. The daemon itself has ``asked``.

    Bridges, files and used VMIDs are left out: a plan without them assumes the best.

    Raises:
        UnreadError: the daemon has neither read some data nor tried to.
    """
    unread = Questions(
        objects=needed.objects - observed.objects.keys(),
        ha_services=needed.ha_services and observed.votes is None,
        replication=needed.objects >= SURVIVE_KINDS and observed.replication is None,
        archives=needed.archives and observed.archives is None,
        previews=needed.previews - observed.pruned.keys(),
        guest_files=needed.guest_files - observed.guest_files.keys(),
        firewalls=frozenset(
            one for one in needed.firewalls if one.service not in observed.firewalls
        ),
        guest_runs=frozenset(
            one for one in needed.guest_runs if one.vmid not in observed.guest_runs
        ),
        images=needed.images if observed.images is None else "",
        boots=frozenset(one for one in needed.boots if one.vmid not in observed.boots),
        load_balancers=frozenset(
            one for one in needed.load_balancers if one.vmid not in observed.load_balancers
        ),
    )
    if unread != NONE and not unread.is_answered_by(asked):
        raise UnreadError(unread)
