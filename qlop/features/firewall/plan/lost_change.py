"""Find the result of a change of firewall rules whose answer was lost."""

from datetime import datetime

from qlop.model.action.traits import TRAITS, Effect
from qlop.model.features.firewall import RULES, FirewallReading
from qlop.model.history.records import ObjectIntended, Outcome
from qlop.model.reading import Known
from qlop.rules.lost_answers import SEEN, Settled


def settle_rules(
    intended: ObjectIntended, reading: FirewallReading | None, lost_at: datetime
) -> Settled | None:
    """Return the result of a firewall change. This does not wait, because a trial may need its undo."""
    if reading is None or not isinstance(reading.found, Known) or reading.read_at < lost_at:
        return None
    found = reading.found.value
    if TRAITS[intended.verb].effect is Effect.DELETED:
        is_done = found.group is None
    elif RULES in intended.options:
        is_done = found.version is not None and found.version.digest == intended.options[RULES]
    else:
        is_done = not found.has_leftovers
    if is_done:
        return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)
    return Settled(outcome=Outcome.FAILED, message="the change was interrupted before its end")
