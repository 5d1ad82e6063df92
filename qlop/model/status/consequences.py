"""Name the work that is left for a guest or an object, so that two plans can be compared."""

from collections import defaultdict
from collections.abc import Iterable, Mapping

from qlop.model.action.action_id import action_name, approval_key
from qlop.model.action.traits import Aim, verbs_for
from qlop.model.action.verb import Verb
from qlop.model.history.commits import Consequence
from qlop.model.plan.plan import Planned
from qlop.model.status.needs import Need, need_of
from qlop.model.status.status import ObjectStatus, Status, SubjectStatus
from qlop.model.verdict import Act, Verdict, by_cause, held_in

UNHEALTHY = "health"
"""The work that is left for a guest whose checks have not passed."""
_FOR_MANIFESTS = verbs_for(Aim.MANIFEST) - {Verb.UPDATE_PACKAGES}
"""The other actions follow a schedule or a failure."""


def work_left(verdicts: Mapping[str, Verdict], requests: Iterable[Planned]) -> dict[str, set[str]]:
    """Return the names of the actions, requests and holds of each subject."""
    work: dict[str, set[str]] = defaultdict(set)
    for subject, verdict in verdicts.items():
        actions = verdict.actions if isinstance(verdict, Act) else ()
        for action in actions:
            if (name := action_name(action)).verb in _FOR_MANIFESTS:
                work[subject].add(f"action {name.word}")
        for cause, held in by_cause(held_in(verdict)).items():
            if need_of(held) is not Need.INFO:
                work[subject].add(f"hold {cause}")
    for request in requests:
        work[request.action.subject].add(f"request {approval_key(request.action)}")
    return work


def unfinished(
    consequences: Iterable[Consequence], status: Status
) -> list[SubjectStatus | ObjectStatus]:
    """Return the subjects with more work than they would have had without the commit."""
    earlier = {consequence.subject: consequence.earlier for consequence in consequences}
    subjects = [subject for subject in status.everything if subject.name in earlier]
    verdicts = {str(subject.name): subject.verdict for subject in subjects}
    work = work_left(verdicts, status.awaiting_approval)
    for guest in status.subjects:
        if guest.awaits_health:
            work[guest.name].add(UNHEALTHY)
    return [subject for subject in subjects if work[subject.name] - {*earlier[subject.name]}]
