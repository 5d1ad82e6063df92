"""Prepare the call that puts a file on a storage or deletes it, and check its effect."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from qlop.features.images.run.checksum_file import read_checksum
from qlop.features.images.run.write_cd import cd_bytes
from qlop.model.desired.features.images import OCI, DesiredImage
from qlop.model.ids import NodeName
from qlop.model.observed import images
from qlop.model.plan.plan import PlannedObject
from qlop.ports import Clock, ErrorKind, Mirrors, PortError, PveApi, PveCall, Upload
from qlop.pve.calls import image_calls
from qlop.pve.parsers.parse_appliances import parse_appliances, parse_architecture
from qlop.pve.reads.live_guest import value_of


@dataclass(frozen=True, slots=True, kw_only=True)
class Transfers:
    """Prepares the actions on files."""

    api: PveApi
    clock: Clock
    mirrors: Mirrors

    @asynccontextmanager
    async def prepared(self, planned: PlannedObject) -> AsyncIterator[PveCall]:
        """Yield the call of an action. Nothing has changed in the cluster until then."""
        options, image = planned.action.options, planned.image
        node, volume = NodeName(options[images.NODE]), options[images.VOLUME]
        if image is None:
            yield image_calls.delete(node, volume)
        elif image.cd_files:
            data = cd_bytes(image.cd_files)
            yield image_calls.upload(node, volume, Upload(size=len(data), parts=lambda: [data]))
        elif image.url.startswith(OCI):
            yield image_calls.pull(node, volume, image.url.removeprefix(OCI))
        else:
            yield image_calls.download(node, volume, *await self._origin(image, node))

    async def _origin(self, image: DesiredImage, node: NodeName) -> tuple[str, str]:
        """Return the URL of a file and its checksum."""
        if image.is_pinned:
            return image.url, image.checksum
        if image.url:
            return image.url, await read_checksum(self.mirrors, image.checksum, image.url)
        status = await self.api.call(image_calls.node_status(node))
        wanted = image.appliance, value_of(parse_architecture(status))
        ending = image.name.removeprefix(image.appliance)
        for one in value_of(parse_appliances(await self.api.call(image_calls.appliances(node)))):
            if (one.package, one.architecture) == wanted and one.url.endswith(ending):
                return one.url, f"sha512:{one.sha512}"
        message = f"the index of container archives on {node} has no {image.name} for {wanted[1]}"
        raise PortError(ErrorKind.INVALID, message)
