"""The maintenance script of the nodes, run on the simulated cluster."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class SimNodeShell:
    """Passes commands to ``simulate``, which runs a command of the simulator."""

    simulate: Callable[[str], Awaitable[None]]

    async def run(self, command: str, *, timeout_s: float) -> str:
        """Switch the maintenance mode of a node."""
        del timeout_s
        word, mode, node = command.split()
        await self.simulate(f"node {node} {word} {'on' if mode == 'enable' else 'off'}")
        return ""
