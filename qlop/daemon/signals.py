"""Stop the daemon on SIGTERM and SIGINT, and read the manifests again on SIGHUP."""

import asyncio
import signal

from qlop.daemon.shared import Shared


def handle(shared: Shared) -> None:
    """Let the running event loop take the signals."""
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop, shared)
    loop.add_signal_handler(signal.SIGHUP, shared.trigger, "reload")


def stop(shared: Shared) -> None:
    """End the daemon. That touches no guest."""
    shared.stopping.set()
    shared.manifests.close()
    if shared.parts is not None:
        shared.parts.stop()
