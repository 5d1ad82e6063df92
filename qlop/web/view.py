"""The requests that the web server passes to the daemon."""

from collections.abc import Sequence
from typing import Protocol

from qlop.model.desired.manifest_files import SourceTree
from qlop.model.observed.reading import Known, Unknown
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.usage import UsageSeries
from qlop.model.orders import Order
from qlop.model.plan.preview import Preview
from qlop.model.view import View as View  # noqa: PLC0414


class Control(Protocol):
    """The requests that the daemon accepts."""

    def view(self) -> View:
        """Return the current state of the daemon."""
        ...

    def trigger(self) -> None:
        """Request a cycle that reads the manifests. Do not wait for it."""
        ...

    def fetch(self) -> None:
        """Fetch the git repository of the manifests soon. Do not wait for it."""
        ...

    async def give(self, orders: Sequence[Order]) -> None:
        """Store all ``orders`` and request a cycle.

        Raises:
            PortError: if they can't be stored. Then none is.
        """
        ...

    async def preview(self, tree: SourceTree) -> Preview:
        """Return the plan for other manifests, with the last observation of the cluster.

        Raises:
            PortError: if these manifests need data that was not read.
        """
        ...

    async def manifests_at(self, revision: str) -> SourceTree:
        """Return the manifests of a branch, tag or commit. Empty means the newest commit.

        Raises:
            PortError: if the manifests do not come from git.
        """
        ...

    async def usage_series(
        self, guest: ObservedGuest, period: str
    ) -> Known[UsageSeries] | Unknown:
        """Read the statistics of a guest from PVE."""
        ...
