"""Keep the probes for a simulated cluster on this machine. Real machines may have its addresses."""

from ipaddress import ip_address
from typing import override

from qlop.adapters.settings.settings import Settings
from qlop.cycle.observer.health.network import NetworkProber
from qlop.model.guest.health import Answer, NetworkCheck, Reply
from qlop.ports import Prober

_UNSENT = Answer(
    reply=Reply.NOT_SENT,
    text="the cluster is simulated, and the setting simulated_network is missing. Use `qlop sim`",
)


class ConfinedProber(Prober):
    """Reaches the guests of a simulated cluster only through its socket, or on loopback."""

    def __init__(self, prober: NetworkProber, settings: Settings) -> None:
        self._prober = prober
        self._has_own_way = bool(settings.simulated_network) or settings.simulated_guests_are_real
        self._is_confined = False
        if settings.simulated_mirror:
            self.note_simulator()

    def note_simulator(self) -> None:
        """Remember that the cluster is simulated."""
        self._is_confined = not self._has_own_way

    @override
    async def probe(self, address: str, check: NetworkCheck) -> Answer:
        if self._is_confined and not _is_loopback(address):
            return _UNSENT
        return await self._prober.probe(address, check)

    async def close(self) -> None:
        """Let the connections of cancelled checks close."""
        await self._prober.close()


def network_prober(settings: Settings) -> ConfinedProber:
    """Return the prober for the network of the guests, which may be simulated."""
    return ConfinedProber(NetworkProber(settings.simulated_network), settings)


def _is_loopback(address: str) -> bool:
    try:
        return ip_address(address).is_loopback
    except ValueError:
        return False
