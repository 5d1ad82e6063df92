"""Connect the daemon and a browser to the guests of the demo."""

import functools
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from qlop.cli.printing.terminal import CommandError
from qlop.model.features.templates import TEST_USER

if TYPE_CHECKING:
    from pvesim.core.engine import World

_OWN_ADDRESS = "10.10.10.10"
_SOCKET = "guests.sock"
_BALANCER = ("10.10.20.10", 80)
_PLACES = {"ward": "10.10.60.5/24", "internet": "198.51.100.7/24"}
_PROGRAMS = ("ansible-playbook", "haproxy", "keepalived", "nft", "nginx", "socat", "wg")


def settings(directory: Path) -> dict[str, str]:
    """Return the setting ``simulated_network``."""
    return {"socket": str(directory / _SOCKET), "address": _OWN_ADDRESS}


def prepare_real_guests() -> None:
    """Check that real guests can run. Without root, restart this command in a user namespace.

    Raises:
        CommandError: if a program or a permission is missing.
    """
    from pvesim.real import host
    from pvesim.serve import running

    if missing := [name for name in _PROGRAMS if not shutil.which(name, path=host.PATH)]:
        raise CommandError(
            f"Real guests need these programs: {', '.join(missing)}. "
            "To install them: scripts/setup --real"
        )
    if os.geteuid() == 0:
        return
    trial = subprocess.run([*host.AS_ROOT, "true"], capture_output=True, text=True, check=False)  # noqa: S603
    if trial.returncode != 0:
        raise CommandError(
            f"Real guests need root or a user namespace ({trial.stderr.strip()}). "
            "Install the package uidmap, and check your line in /etc/subuid. Or leave out --real."
        )
    os.environ[running.DIRECTORY_VARIABLE] = str(running.default_directory())
    os.execvp(host.AS_ROOT[0], [*host.AS_ROOT, *sys.orig_argv])  # noqa: S606  # our own program


@contextmanager
def simulated(world: World, directory: Path) -> Iterator[Mapping[str, int]]:
    """Let simulated guests answer the daemon. They have no ports for a browser."""
    from pvesim.serve import guest_network

    connect = functools.partial(guest_network.connect_simulated, world, _OWN_ADDRESS)
    with guest_network.unix_socket(directory / _SOCKET, connect):
        yield {}


@contextmanager
def real(world: World, directory: Path) -> Iterator[Mapping[str, int]]:
    """Make all VMs real. Yield for each place a local port that leads from there to the balancer.

    The clones that test a template stay simulated, because real guests have no cloud-init.
    """
    from pvesim.real.guests import RealGuests
    from pvesim.real.network import Network
    from pvesim.serve import guest_network

    with (
        closing(Network(_OWN_ADDRESS)) as network,
        closing(RealGuests(world, network, lambda vm: vm.config.get("ciuser") != TEST_USER)),
        guest_network.unix_socket(directory / _SOCKET, network.dial),
        ExitStack() as stack,
    ):
        ports = {}
        for name, address in _PLACES.items():
            connect = functools.partial(network.dial, source=network.add_machine(name, address))
            ports[name] = stack.enter_context(guest_network.forwarded_port(_BALANCER, connect))
        yield ports
