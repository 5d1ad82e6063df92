"""``qlop sim``: run a simulated cluster, and change it."""

import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from qlop.cli import options, simulator, terminal
from qlop.cli.demo import demo_cluster
from qlop.text.line import Line, Span, Tone, line

if TYPE_CHECKING:
    from pvesim.serve.connection import Connection

FIRST_PORT = 18006
"""Port of the first node. The other nodes use the next ports. A real node would use 8006."""

Directory = Annotated[
    Path | None,
    typer.Option(
        "--directory",
        metavar="DIR",
        help="Directory for the simulator's address and token. [default: one per user]",
        show_default=False,
    ),
]
Port = Annotated[
    int,
    typer.Option(
        "--port", metavar="PORT", min=0, max=65000, help="Port of the first node. 0: any free one."
    ),
]
Speed = Annotated[
    float,
    typer.Option("--speed", metavar="FACTOR", min=0.1, max=1000, help="Speed of simulated time."),
]
Description = Annotated[
    Path | None,
    typer.Option(
        "--cluster",
        metavar="FILE",
        help="Cluster to simulate, as YAML. [default: a hospital with three nodes]",
        show_default=False,
    ),
]
Command = Annotated[list[str], typer.Argument(help="The command. `help` lists all commands.")]


def application() -> typer.Typer:
    """Return the command ``qlop sim`` with its subcommand."""
    app = typer.Typer(help="Run a simulated Proxmox VE cluster with its API.")
    app.callback(invoke_without_command=True)(serve)
    app.command(name="do")(do)
    return app


def serve(
    context: typer.Context,
    *,
    port: Port = FIRST_PORT,
    speed: Speed = 1.0,
    cluster: Description = None,
    directory: Directory = None,
    as_json: options.Json = False,
) -> int:
    """Serve a simulated Proxmox VE cluster over HTTPS until interrupted."""
    if context.invoked_subcommand is not None:
        return 0
    simulator.require()
    from pvesim import cli
    from pvesim.serve import background, foreground, running

    home = directory or running.default_directory()
    spec = cli.load(cluster) if cluster else demo_cluster.hospital()
    server = background.server_for(spec, home, port=port, speed=speed)

    def ready(connection: "Connection") -> None:
        if as_json:
            terminal.show_json(connection.document())
        else:
            terminal.show(_greeting(cli.greeting(connection), simulator.environment(connection)))

    foreground.serve(server, home, ready)
    return 0


def do(command: Command, directory: Directory = None) -> int:
    """Change the simulated cluster of `qlop sim` or `qlop demo`."""
    simulator.require()
    from pvesim.serve import running

    connection = running.find(directory or running.default_directory())
    terminal.show(map(line, running.do(connection, command).splitlines()))
    return 0


def _greeting(addresses: Sequence[str], variables: Mapping[str, str]) -> list[Line]:
    return [
        line(Span("A simulated cluster is running.", Tone.GOOD), " To stop it: Ctrl-C"),
        *(line(f"  {address}") for address in addresses),
        line(),
        line("To connect qlop to it, in another terminal:"),
        *(line(f"  export {name}={shlex.quote(value)}") for name, value in variables.items()),
        line("  export QLOP_JOURNAL=./journal.sqlite3 QLOP_DESIRED_STATE=./desired-state"),
        line("  qlop plan"),
        line(),
        line("To cause an accident:  qlop sim do help"),
    ]
