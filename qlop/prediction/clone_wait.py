"""Tell a person when the limit of clones for each storage makes a plan take minutes longer."""

from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from statistics import median_low

from qlop.model.action.action import CloneGuest
from qlop.model.action.verb import Verb
from qlop.model.desired.site_policy import Limits
from qlop.model.history.records import Finished, Intended, JournalRecord, Outcome
from qlop.model.ids import ActionId
from qlop.model.messages.finding import Finding, Severity
from qlop.model.plan.plan import Planned

CLONE_MIN = timedelta(seconds=10)
"""The assumed time of a full clone, unless the last clones in the journal took longer."""
LAST = 5
WAIT_MIN = timedelta(minutes=2)


def findings(
    actions: Iterable[Planned], limits: Limits, records: Iterable[JournalRecord]
) -> Iterator[Finding]:
    """Yield a note for the storage with the most full clones, if the last one waits for minutes."""
    clones = (one for one in actions if isinstance(one.action, CloneGuest) and one.action.full)
    queues = Counter(name for one in clones for name in one.queues if name.startswith("storage:"))
    if not queues or limits.storage_clones >= min(limits.node, limits.cluster):
        return
    ((queue, count),), each = queues.most_common(1), _clone_time(records)
    wait = (count - 1) // limits.storage_clones * each
    if wait >= WAIT_MIN:
        storage = queue.removeprefix("storage:").replace("@", " on ")
        yield Finding(
            severity=Severity.INFO,
            code="clones-wait",
            message=f"{count} full clones use storage {storage}, {limits.storage_clones} at a time."
            f" If each takes {each.total_seconds():.0f} seconds, the last one waits"
            f" {wait // timedelta(minutes=1)} minutes.",
            hint="For a fast storage, raise policy.limits.storageClones in the Cluster manifest."
            " On a slow one, parallel clones can fail with a lock timeout.",
        )


def _clone_time(records: Iterable[JournalRecord]) -> timedelta:
    began: dict[ActionId, datetime] = {}
    took: list[timedelta] = []
    for record in records:
        if isinstance(record, Intended) and record.verb is Verb.CLONE:
            began[record.action] = record.at
        elif isinstance(record, Finished) and record.outcome is Outcome.SUCCEEDED:
            if record.action in began:
                took.append(record.at - began[record.action])
    return max(CLONE_MIN, median_low(took[-LAST:] or [CLONE_MIN]))
