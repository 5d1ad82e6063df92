"""Prepare the call that puts a file on a storage or deletes it, and check its effect."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from datetime import timedelta
from functools import partial

from qlop.features.images.run.checksum_file import read_checksum
from qlop.features.images.run.progress import Meter, reporting
from qlop.features.images.run.unpack import Unpacker
from qlop.features.images.run.write_cd import cd_bytes, with_name_servers
from qlop.model.action.action import Verb
from qlop.model.desired.features.images import OCI, DesiredImage
from qlop.model.history.records import ObjectIntended
from qlop.model.ids import NodeName, StorageId, SubjectId, Upid
from qlop.model.observed import images
from qlop.model.plan.plan import PlannedObject
from qlop.ports import Clock, ErrorKind, PortError, PveApi, PveCall, Upload
from qlop.pve.calls import image_calls, read_calls
from qlop.pve.parsers.parse_images import (
    parse_appliances,
    parse_architecture,
    parse_bytes,
    parse_name_servers,
)
from qlop.pve.parsers.parse_site import parse_files
from qlop.pve.reads.live_guest import value_of

_PAUSES_S = (1, 2, 4, 8, 15, 30, 0)
"""The pauses between the looks for a file after its task."""


class Transfers:
    """Prepares and follows the actions on files."""

    def __init__(self, api: PveApi, clock: Clock, unpacker: Unpacker) -> None:
        self._api, self._clock, self._unpacker = api, clock, unpacker
        self._unpacking = asyncio.Lock()
        """One file at a time, because each takes memory, space, and a thread of the API."""
        self.meters: dict[SubjectId, Meter] = {}
        """How far the running transfers are."""

    @asynccontextmanager
    async def prepared(
        self, planned: PlannedObject, report: Callable[[str], None]
    ) -> AsyncIterator[PveCall]:
        """Yield the call of an action. Nothing has changed in the cluster until then."""
        options, image = planned.action.options, planned.image
        node, volume = NodeName(options[images.NODE]), options[images.VOLUME]
        if image is None:
            yield image_calls.delete(node, volume)
        elif image.cd_files:
            servers = parse_name_servers(await self._api.call(image_calls.node_dns(node)))
            data = cd_bytes(with_name_servers(image.cd_files, value_of(servers)))
            yield image_calls.upload(node, volume, Upload(size=len(data), parts=lambda: [data]))
        elif image.url.startswith(OCI):
            yield image_calls.pull(node, volume, image.url.removeprefix(OCI))
        elif image.compression:
            meter = Meter()
            async with self._unpacking, self._shown(planned.action.subject, meter, report):
                url, checksum = await self._origin(image, node)
                async with self._unpacker.unpacked(
                    url, checksum, image.compression, meter
                ) as file:
                    await self._check_space(node, volume, file.size, "no space left")
                    yield image_calls.upload(node, volume, file)
        else:
            url, checksum = await self._origin(image, node)
            await self._check_space(node, volume, await self._size(node, url), "no space")
            yield image_calls.download(node, volume, url, checksum)

    def following(
        self, subject: SubjectId, upid: Upid, report: Callable[[str], None]
    ) -> AbstractAsyncContextManager[None]:
        """Report the progress of a task while the block runs."""
        return self._shown(subject, Meter(), report, upid)

    async def confirm(self, intended: ObjectIntended) -> None:
        """Wait until the storage shows the effect of a task that has succeeded.

        Raises:
            PortError: if it does not, ``AMBIGUOUS`` if it can't be read.
        """
        node, volume = NodeName(intended.options[images.NODE]), intended.options[images.VOLUME]
        storage, _, path = volume.partition(":")
        call = read_calls.storage_volumes(node, StorageId(storage), path.partition("/")[0])
        is_added = intended.verb is Verb.ADD
        kind, problem = ErrorKind.AMBIGUOUS, ""
        for pause_s in _PAUSES_S:
            try:
                if (volume in value_of(parse_files(await self._api.call(call)))) is is_added:
                    return
                kind = ErrorKind.TRANSIENT
                problem = f"{volume} is {'not' if is_added else 'still'} listed"
            except PortError as error:
                kind, problem = ErrorKind.AMBIGUOUS, f"the storage could not be read: {error}"
            await self._clock.sleep(timedelta(seconds=pause_s))
        raise PortError(kind, f"the task succeeded, but {problem}")

    @asynccontextmanager
    async def _shown(
        self,
        subject: SubjectId,
        meter: Meter,
        report: Callable[[str], None],
        upid: Upid | None = None,
    ) -> AsyncIterator[None]:
        update = partial(meter.read_task, self._api, upid) if upid else None
        self.meters[subject] = meter
        try:
            async with reporting(self._clock, meter, report, update):
                yield
        finally:
            self.meters.pop(subject, None)

    async def _origin(self, image: DesiredImage, node: NodeName) -> tuple[str, str]:
        """Return the URL of a file and its checksum."""
        if image.is_pinned:
            return image.url, image.checksum
        if image.url:
            mirrors = self._unpacker.mirrors
            return image.url, await read_checksum(mirrors, image.checksum, image.url)
        status = await self._api.call(image_calls.node_status(node))
        wanted = image.appliance, value_of(parse_architecture(status))
        ending = image.name.removeprefix(image.appliance)
        for one in value_of(parse_appliances(await self._api.call(image_calls.appliances(node)))):
            if (one.package, one.architecture) == wanted and one.url.endswith(ending):
                return one.url, f"sha512:{one.sha512}"
        message = f"the index of container archives on {node} has no {image.name} for {wanted[1]}"
        raise PortError(ErrorKind.INVALID, message)

    async def _size(self, node: NodeName, url: str) -> int:
        """Return the size of a download, 0 if it is unknown. Some servers refuse to tell it."""
        with suppress(PortError):
            return value_of(parse_bytes(await self._api.call(image_calls.head(node, url)), "size"))
        return 0

    async def _check_space(self, node: NodeName, volume: str, size: int, error: str) -> None:
        """Refuse a file that does not fit. PVE would fill the storage, often the node's root.

        The text of the ``error`` decides whether the next attempt comes soon.
        """
        status = await self._api.call(image_calls.storage_status(node, volume))
        free = value_of(parse_bytes(status, "avail"))
        if size > free and value_of(parse_bytes(status, "total")):
            message = (
                f"{error} on storage {volume.partition(':')[0]} of {node}: the file has"
                f" {size >> 20} MiB, and {free >> 20} MiB are free"
            )
            raise PortError(ErrorKind.TRANSIENT, message)
