"""Remember which checks must pass again after the last change of a replica."""

from datetime import datetime

from qlop.model.value_class import value_class


@value_class
class ChecksBefore:
    """The ``labels`` of the checks that only report, and had not failed before the change ``at``."""

    at: datetime
    labels: frozenset[str]
