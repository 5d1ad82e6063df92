"""Serve a daemon at a Unix socket, for the commands."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from qlop.model.view import Control
from qlop.web import server
from qlop.web.listening import Listener, LocalSocket, listening
from qlop.wiring import features


@asynccontextmanager
async def served(path: Path, control: Control) -> AsyncIterator[Listener]:
    """Answer requests at the socket ``path`` while the context lasts."""
    socket = LocalSocket(path=path, group="no-such-group")
    app = server.local_application(control, features.ROUTES)
    async with listening(socket, app) as listener:
        assert listener.error == ""
        yield listener
