"""Tell the HA resources that qlop manages from those of other people."""

from typing import Protocol

from qlop.model.ids import ClusterName
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.survive import has_own_resource
from qlop.model.plan.plan import PlanInput


class _Builder(Protocol):
    """The part of ``PlanBuilder`` that is needed. That class imports this folder."""

    @property
    def source(self) -> PlanInput: ...

    @property
    def cluster_names(self) -> frozenset[ClusterName]: ...


def is_own(builder: _Builder, guest: ObservedGuest) -> bool:
    """Return whether the HA resource of a guest has qlop's mark. False if that is unknown."""
    return has_own_resource(builder.source.observed, builder.cluster_names, guest)
