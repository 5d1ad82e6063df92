"""Keep the fingerprint under which the journal knows the present revision of a service.

Up to release 1.1.0, a slot that only repeats its position was part of the fingerprint. With a new
fingerprint, qlop would try a change again that it has undone.
"""

from dataclasses import replace

from qlop.model.desired.state import Desired
from qlop.model.history.records import History


def with_known_fingerprints(desired: Desired, history: History, last: Desired | None) -> Desired:
    """Return the desired state with each literal fingerprint that the journal has.

    An unchanged result is the object ``last``, so that a cycle can reuse its plan.
    """
    services = [
        one
        for one in desired.services.values()
        if one.literal_fingerprint not in {"", one.fingerprint}
    ]
    if not services:
        return desired
    known = {
        *(one.fingerprint for one in history.last_known.values()),
        *(one.fingerprint for one in history.changes.values()),
        *(one.fingerprint for one in history.trials.values()),
        *(one.fingerprint for results in history.bad.values() for one in results),
        *(
            one.revision.partition("-")[0]
            for tests in history.load_tests.values()
            for one in tests
        ),
    }
    kept = {
        one.name: replace(one, fingerprint=one.literal_fingerprint)
        for one in services
        if one.literal_fingerprint in known
    }
    if not kept:
        return desired
    found = replace(desired, services={**desired.services, **kept})
    return last if last is not None and last.guests is found.guests and last == found else found
