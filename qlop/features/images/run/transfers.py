"""Prepare the call that puts a file on a storage or deletes it, and check its effect."""

import asyncio
import io
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from datetime import timedelta
from itertools import chain

from qlop.adapters.pve.calls import action_calls, images, read_calls
from qlop.adapters.pve.parsers.parse_images import (
    parse_appliances,
    parse_architecture,
    parse_bytes,
    parse_name_servers,
)
from qlop.adapters.pve.parsers.parse_site import parse_files
from qlop.adapters.pve.parsers.upid import parse_upid
from qlop.adapters.pve.reads.live_guest import value_of
from qlop.adapters.system import progress
from qlop.features.images.run.checksum_file import read_checksum
from qlop.features.images.run.progress import PERIOD, Meter, reporting
from qlop.features.images.run.unpack import (
    BYTES_MAX,
    SECONDS_PER_MIB,
    TOO_SLOW,
    Unpacker,
    read_head,
    stored_as,
)
from qlop.model.action.verb import Verb
from qlop.model.desired.state import Desired, FileSource
from qlop.model.guest import source_file
from qlop.model.guest.source_file import OCI, DesiredImage, planned_id, public
from qlop.model.history.records import AnyIntended, ObjectIntended
from qlop.model.ids import NodeName, StorageId, SubjectId, Upid
from qlop.model.plan.plan import PlannedObject
from qlop.ports import Clock, ErrorKind, PortError, PveApi, PveCall, Upload

_PAUSES_S = (1, 2, 4, 8, 15, 30, 0)
"""The pauses between the looks for a file after its task."""
_UNWANTED = "qlop has ended the download, because no manifest names it any more"
_LINE_TIME_MAX = timedelta(seconds=32 * SECONDS_PER_MIB)


class Transfers:
    """Prepares and follows the actions on files."""

    def __init__(self, api: PveApi, clock: Clock, unpacker: Unpacker) -> None:
        self._api, self._clock, self._unpacker = api, clock, unpacker
        self._uploading = progress.Turns()
        """One image at a time, because each takes a thread of the API."""
        self._unwanted: set[SubjectId] = set()
        self.meters: dict[SubjectId, Meter] = {}
        """How far the running transfers are."""

    @asynccontextmanager
    async def prepared(
        self, planned: PlannedObject, report: Callable[[str], None]
    ) -> AsyncIterator[PveCall]:
        """Yield the call of an action. Nothing has changed in the cluster until then."""
        options, image = planned.action.options, planned.image
        node, volume = NodeName(options[source_file.NODE]), options[source_file.VOLUME]
        if image is None:
            yield images.delete(node, volume)
        elif image.cd_files:
            servers = parse_name_servers(await self._api.call(images.node_dns(node)))
            data = cd_bytes(with_name_servers(image.cd_files, value_of(servers)))
            yield images.upload(node, volume, Upload(size=len(data), parts=lambda: [data]))
        elif image.url.startswith(OCI):
            yield images.pull(node, volume, image.url.removeprefix(OCI))
        elif image.compression:
            async with self._unpacked(planned.action.subject, image, node, volume, report) as file:
                stored = stored_as(image, volume, await self._unpacker.head(file))
                async with self._uploading:
                    await self._check_space(node, volume, file.size, "no space left")
                    yield images.upload(node, stored, file)
        else:
            url, checksum = await self._origin(image, node)
            head = await read_head(self._unpacker.mirrors, image, self._clock, report)
            stored = stored_as(image, volume, head)
            await self._check_space(node, volume, await self._size(node, url), "no space")
            yield images.download(node, stored, url, checksum)

    def keep_only(self, desired: Desired, running: Iterable[AnyIntended]) -> None:
        """End the downloads whose address no manifest has. The query of a URL does not count."""
        origins = {
            one.subject: one.options[source_file.ORIGIN].partition("#")[0]
            for one in running
            if isinstance(one, ObjectIntended) and one.options.get(source_file.ORIGIN)
        }
        if not origins:
            self._unwanted = set()
            return
        guests = chain(desired.guests.values(), (one.guest for one in desired.templates.values()))
        wanted = {
            public(image.url).partition("#")[0] or image.appliance
            for one in guests
            if isinstance(one.source, FileSource) and (image := one.source.image)
        }
        self._unwanted = {subject for subject, origin in origins.items() if origin not in wanted}

    @asynccontextmanager
    async def following(
        self, subject: SubjectId, upid: Upid, report: Callable[[str], None]
    ) -> AsyncIterator[None]:
        """Report the progress of a task while the block runs. Stop a slow or unwanted download.

        PVE then deletes the incomplete file (``download_file_from_url``, PVE/Tools.pm).
        """
        meter, task = Meter(), parse_upid(upid)
        lines, quiet, stopped = 0, timedelta(), ""

        async def watch() -> None:
            nonlocal lines, quiet, stopped
            if task is None or task.verb != "download":
                return
            with suppress(PortError):  # While the task runs, the next look tries again.
                before, lines = lines, await meter.read_task(self._api, task.node, upid)
                quiet = quiet + PERIOD if lines == before else timedelta()
                if not stopped and (subject in self._unwanted or quiet > _LINE_TIME_MAX):
                    await self._api.call(action_calls.stop_task(task.node, upid))
                    stopped = TOO_SLOW if quiet > _LINE_TIME_MAX else _UNWANTED

        async with self._shown(subject, meter, report, watch):
            yield
        if stopped:
            raise PortError(ErrorKind.TRANSIENT, stopped)

    @asynccontextmanager
    async def _unpacked(
        self,
        subject: SubjectId,
        image: DesiredImage,
        node: NodeName,
        volume: str,
        report: Callable[[str], None],
    ) -> AsyncIterator[Upload]:
        """Yield the content of a compressed file. Until then, an unwanted download ends."""
        url, checksum = await self._origin(image, node)
        meter, free = Meter(), await self._free(node, volume)
        file: Upload | None = None
        unpacked = self._unpacker.unpacked(url, checksum, image.compression, meter, free)
        limit = asyncio.timeout(None)

        async def watch() -> None:
            if file is None and subject in self._unwanted and not limit.expired():
                limit.reschedule(0)

        async with self._shown(subject, meter, report, watch), AsyncExitStack() as stack:
            try:
                async with limit:
                    file = await progress.rest(stack.enter_async_context(unpacked))
            except TimeoutError:
                raise PortError(ErrorKind.TRANSIENT, _UNWANTED) from None
            yield file

    async def confirm(self, intended: ObjectIntended) -> None:
        """Wait until the storage shows the effect of a task that has succeeded.

        Raises:
            PortError: if it does not, ``AMBIGUOUS`` if it can't be read.
        """
        node, volume = (
            NodeName(intended.options[source_file.NODE]),
            intended.options[source_file.VOLUME],
        )
        storage, _, path = volume.partition(":")
        call = read_calls.storage_volumes(node, StorageId(storage), path.partition("/")[0])
        is_added = intended.verb is Verb.ADD
        kind, problem = ErrorKind.AMBIGUOUS, ""
        for pause_s in _PAUSES_S:
            try:
                listed = value_of(parse_files(await self._api.call(call)))
                if (volume in (map(planned_id, listed) if is_added else listed)) is is_added:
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
        update: Callable[[], Awaitable[None]],
    ) -> AsyncIterator[None]:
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
        status = await self._api.call(images.node_status(node))
        wanted = image.appliance, value_of(parse_architecture(status))
        ending = image.name.removeprefix(image.appliance)
        for one in value_of(parse_appliances(await self._api.call(images.appliances(node)))):
            if (one.package, one.architecture) == wanted and one.url.endswith(ending):
                return one.url, f"sha512:{one.sha512}"
        message = f"the index of container archives on {node} has no {image.name} for {wanted[1]}"
        raise PortError(ErrorKind.INVALID, message)

    async def _size(self, node: NodeName, url: str) -> int:
        """Return the size of a download, 0 if it is unknown. Some servers refuse to tell it."""
        with suppress(PortError):
            return value_of(parse_bytes(await self._api.call(images.head(node, url)), "size"))
        return 0

    async def _check_space(self, node: NodeName, volume: str, size: int, error: str) -> None:
        """Refuse a file that does not fit. PVE would fill the storage, often the node's root.

        The text of the ``error`` decides whether the next attempt comes soon.
        """
        if size > (free := await self._free(node, volume)):
            message = (
                f"{error} on storage {volume.partition(':')[0]} of {node}: the file has"
                f" {size >> 20} MiB, and {free >> 20} MiB are free"
            )
            raise PortError(ErrorKind.TRANSIENT, message)

    async def _free(self, node: NodeName, volume: str) -> int:
        """Return the free space on the storage of a file. Some storages report no size."""
        status = await self._api.call(images.storage_status(node, volume))
        has_size = value_of(parse_bytes(status, "total"))
        return value_of(parse_bytes(status, "avail")) if has_size else BYTES_MAX


# Write the CD from which cloud-init reads the settings of a VM.


def with_name_servers(
    files: Iterable[tuple[str, str]], servers: Sequence[str]
) -> Iterable[tuple[str, str]]:
    """Return the files with ``servers``, unless they have their own. PVE's drive does the same."""
    found = dict(files)
    network = json.loads(found["network-config"])
    if servers and all(part["type"] != "nameserver" for part in network["config"]):
        network["config"].append({"type": "nameserver", "address": [*servers]})
    return {**found, "network-config": json.dumps(network)}.items()


def cd_bytes(files: Iterable[tuple[str, str]]) -> bytes:
    """Return an ISO file with the label ``cidata`` that has these names and texts."""
    from pycdlib.pycdlib import PyCdlib  # noqa: PLC0415 - its import would delay every command

    cd, written = PyCdlib(), io.BytesIO()
    cd.new(vol_ident="cidata", joliet=3, rock_ridge="1.09")
    for number, (name, text) in enumerate(files):
        data = text.encode()
        cd.add_fp(
            io.BytesIO(data), len(data), f"/FILE{number}.;1", rr_name=name, joliet_path=f"/{name}"
        )
    cd.write_fp(written)
    cd.close()
    return written.getvalue()
