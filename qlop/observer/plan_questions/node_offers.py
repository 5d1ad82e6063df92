"""Read bridges, files and pools, if a plan needs them.

This takes one call for each node, one for the pools, and one for each storage with a required
file. Unreadable data is unknown: it does not delay a cycle for long, and stops nothing.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import TypeVar

from qlop.model.ids import StorageId
from qlop.model.observed.node_offers import Site
from qlop.model.observed.reading import Known, Unknown
from qlop.model.subject import SubjectKind
from qlop.observer.assemble import Overview
from qlop.observer.cluster import api_reads
from qlop.ports import Json, PveApi, PveCall
from qlop.pve.calls import object_calls, read_calls
from qlop.pve.parsers import parse, parse_objects, parse_site

T = TypeVar("T")

TIMEOUT_S = 5.0
"""The bridges of a node that takes longer are unknown."""

PERIOD = timedelta(minutes=1)
"""How old the data may be. A new bridge is noticed after this time."""

_NETWORK_PATHS = ("/sdn/zones/localnetwork", "/sdn/zones", "/sdn", "/")


class SiteReader:
    """Reads and keeps the data as long as a plan needs it."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self.found: Site | None = None
        """The data, None if no plan needs it. This is the same object until the next read."""
        self._read_at: datetime | None = None
        self._storages: frozenset[StorageId] = frozenset()

    def forget(self) -> None:
        """Read everything again when a plan needs it next."""
        self._read_at = None

    async def read_due(
        self, now: datetime, *, wanted: bool, files: Iterable[str], overview: Overview
    ) -> None:
        """Read the data if it is needed and missing or old; forget it if it is not needed."""
        if not wanted:
            self.found = None
            return
        storages = frozenset(StorageId(file.partition(":")[0]) for file in files)
        is_fresh = self._read_at is not None and now - self._read_at < PERIOD
        if self.found is not None and is_fresh and storages <= self._storages:
            return
        self.found = await self.read(storages, overview)
        self._read_at, self._storages = now, storages

    async def read(self, storages: frozenset[StorageId], overview: Overview) -> Site:
        """Return the present data, with the files of ``storages``."""
        nodes = sorted(overview.online)
        stores = [
            store
            for _, store in sorted(overview.storages.items())
            if store.storage in storages and store.active and store.node in nodes
        ]
        rights, pools, bridges, files = await asyncio.gather(
            self._ask(read_calls.permissions(), parse.parse_permissions),
            self._ask(object_calls.listing(SubjectKind.POOL), parse_site.parse_pools),
            asyncio.gather(
                *(
                    self._ask(read_calls.node_bridges(node), parse_site.parse_bridges)
                    for node in nodes
                )
            ),
            asyncio.gather(
                *(
                    self._ask(
                        read_calls.storage_volumes(store.node, store.storage),
                        parse_site.parse_files,
                    )
                    for store in stores
                )
            ),
        )
        paths = rights.value if isinstance(rights, Known) else {}
        if lacking := parse_objects.missing_privilege(SubjectKind.POOL, paths):
            pools = Unknown(f"the token lacks {lacking}")
        given = next((paths[path] for path in _NETWORK_PATHS if path in paths), frozenset())
        if given.isdisjoint({"SDN.Use", "SDN.Audit"}):
            bridges = [
                Unknown("the token lacks SDN.Use on /sdn/zones/localnetwork") for _ in nodes
            ]
        unread = [f"Pools could not be read: {pools.reason}"] if isinstance(pools, Unknown) else []
        unread += _reasons("Bridges", nodes, bridges)
        unread += _reasons(
            "Files", [f"{store.storage} on {store.node}" for store in stores], files
        )
        return Site(
            bridges={
                node: found.value
                for node, found in zip(nodes, bridges, strict=True)
                if isinstance(found, Known)
            },
            files={
                (store.storage, store.node): found.value
                for store, found in zip(stores, files, strict=True)
                if isinstance(found, Known)
            },
            pools=pools.value if isinstance(pools, Known) else None,
            unread=tuple(unread),
        )

    async def _ask(
        self, call: PveCall, parse_answer: Callable[[Json], Known[T] | Unknown]
    ) -> Known[T] | Unknown:
        return await api_reads.ask(self._api, call, parse_answer, TIMEOUT_S)


def _reasons(
    what: str, places: Sequence[str], answers: Sequence[Known[T] | Unknown]
) -> Iterator[str]:
    for place, answer in zip(places, answers, strict=True):
        if isinstance(answer, Unknown):
            yield f"{what} of {place} could not be read: {answer.reason}"
