"""Read files of the simulated mirror through the port ``Mirrors``, without a socket."""

import tempfile
from contextlib import asynccontextmanager
from pathlib import Path

from qlop.features.images.run.unpack import Unpacker
from qlop.ports import ErrorKind, PortError


def unpacker(mirrors):
    """Return an unpacker that does not wait for a thread, as virtual time requires."""

    async def at_once(work):
        return work()

    return Unpacker(mirrors=mirrors, folder=Path(tempfile.gettempdir()), in_thread=at_once)


class SimDownload:
    def __init__(self, content):
        self.size, self._left = len(content), content

    async def read(self):
        part, self._left = self._left, b""
        return part


class SimMirrors:
    def __init__(self, mirror):
        self._mirror = mirror

    @asynccontextmanager
    async def open(self, url, *, is_verified):  # noqa: ARG002 - there are no redirects
        where = url.partition("?")[0]
        try:
            file = self._mirror.get(url)
        except OSError as error:
            raise PortError(ErrorKind.TRANSIENT, f"qlop can't read {where}: {error}") from error
        if file is None:
            raise PortError(ErrorKind.NOT_FOUND, f"qlop can't read {where}: ERROR 404")
        yield SimDownload(file.content)
