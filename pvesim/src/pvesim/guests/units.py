"""Simulate the systemd services of a guest. They run, hang, fail and can be restarted."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from pvesim.core.engine import World
from pvesim.core.software import App, Protocol, Unit, UnitState
from pvesim.core.state import Guest
from pvesim.guests import power

_SSH = Unit(name="ssh.service", ports=(22,), protocols=((22, Protocol.SSH),))
_SYSTEM = (
    Unit(name="cron.service"),
    Unit(name="qemu-guest-agent.service"),
    _SSH,
    Unit(name="systemd-journald.service"),
)
"""Services of every operating system, in addition to the guest's own services."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WebServer(Unit):
    """A service that answers with a static file, except below the path ``passes_on``.

    There the first service of the guest answers.
    """

    passes_on: str


def page_of(unit: Unit) -> str:
    """Return the text of each web page of a service."""
    if unit.page or not unit.protocols:
        return unit.page
    return f"<title>{unit.name.removesuffix('.service')}</title>"


def full_name(name: str) -> str:
    """Return the full name of a unit: ``nginx`` is ``nginx.service``."""
    return name if "." in name else f"{name}.service"


def described(name: str, ports: Iterable[int | str]) -> Unit:
    """Return a service with ports such as ``80``, ``5432/postgres`` or ``80/http/his``.

    Raises:
        ValueError: a port or a protocol is invalid.
    """
    parts = [str(port).partition("/") for port in ports]
    numbers = tuple(int(number) for number, _, _ in parts)
    spoken = [(int(number), *rest.partition("/")) for number, slash, rest in parts if slash]
    protocols = tuple((number, Protocol(word)) for number, word, _, _ in spoken)
    if path := next((f"/{path}" for _, _, _, path in spoken if path), ""):
        return WebServer(name=full_name(name), ports=numbers, protocols=protocols, passes_on=path)
    return Unit(name=full_name(name), ports=numbers, protocols=protocols)


def has_protocols(world: World, guest: Guest) -> bool:
    """Return whether the description of a guest names a protocol."""
    return any(unit.protocols for unit in power.installed(world, guest).units)


def all_of(world: World, guest: Guest) -> Iterator[Unit]:
    """Yield the installed services. The guest's own services come first."""
    software = power.installed(world, guest)
    yield from software.units
    yield from (unit for unit in _SYSTEM if software.has_ssh or unit is not _SSH)


def find(world: World, guest: Guest, name: str) -> Unit | None:
    """Return the service called ``name``."""
    return next((unit for unit in all_of(world, guest) if unit.name == full_name(name)), None)


def listening(world: World, guest: Guest, port: int | None) -> Unit | None:
    """Return the service that listens on ``port``, or the first one without ``port``."""
    found = list(all_of(world, guest))
    if port is not None:
        own = [unit for unit in found if port in unit.ports]
        found = own or [unit for unit in found if not unit.ports and unit not in _SYSTEM]
    return found[0] if found else None


def state(guest: Guest, unit: Unit) -> UnitState:
    """Return the state of a service of a running guest."""
    assert guest.run is not None
    usual = UnitState.FAILED if unit.app is App.DOWN else UnitState.ACTIVE
    return guest.run.units.get(unit.name, usual)


def install(world: World, guest: Guest, unit: Unit) -> None:
    """Add a service to the disk from which the guest boots, or change one.

    Raises:
        LookupError: the guest has no disk to boot from.
    """
    volume = power.root_volume(world, guest)
    if volume is None:
        raise LookupError(f"guest {guest.vmid} has no disk to boot from")
    volume.software = volume.software.with_unit(unit)
