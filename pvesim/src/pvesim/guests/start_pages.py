"""Simulate a web server whose start page is a static file, in front of an application."""

from dataclasses import dataclass

from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.guests import applications, units
from pvesim.guests.applications import Served

_FILE_HEADERS = "Last-Modified: Tue, 11 Apr 2023 01:45:34 GMT\r\nAccept-Ranges: bytes\r\n"


@dataclass(frozen=True, slots=True, kw_only=True)
class Page:
    """The answer to an HTTP request."""

    served: Served
    text: str
    is_file: bool = False
    """The web server has read it from its disk, and has asked no application."""

    @property
    def headers(self) -> str:
        """Return the header lines that a web server adds to a static file."""
        return _FILE_HEADERS if self.is_file else ""


def pages(world: World, guest: Guest, port: int) -> dict[str, Page]:
    """Return the answers of a port, by the beginning of their paths. Empty: no process listens."""
    served, unit = applications.serves(world, guest, port), units.listening(world, guest, port)
    if served is None or unit is None:
        return {}
    first = units.listening(world, guest, None)
    if not isinstance(unit, units.WebServer) or first is None or served != Served(status=200):
        return {"": Page(served=served, text=units.page_of(unit))}
    behind = applications.serves(world, guest) or Served(status=502)
    return {
        unit.passes_on: Page(served=behind, text=units.page_of(first)),
        "": Page(served=served, text=units.page_of(unit), is_file=True),
    }


def at(found: dict[str, Page], path: str) -> Page | None:
    """Return the answer for a path, None if no process listens."""
    return next((page for start, page in found.items() if path.startswith(start)), None)


def path_of(request: bytes) -> str:
    """Return the path in the first line of an HTTP request."""
    return request.partition(b" ")[2].partition(b" ")[0].decode("latin-1")
