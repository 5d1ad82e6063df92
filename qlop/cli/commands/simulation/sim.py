"""``qlop sim``: run a simulated cluster, and change it."""

import json
import os
import shlex
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from qlop.adapters.system import paths, workers
from qlop.cli import options, simulator
from qlop.cli.demo import demo_cluster, demo_network
from qlop.cli.printing import terminal
from qlop.model.text.line import Line, Span, Tone, line
from qlop.reporting import tty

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
    typer.Option(
        "--speed", metavar="FACTOR", min=0.1, max=1000, help="Speed of tasks, guests and HA."
    ),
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
Site = Annotated[
    str | None,
    typer.Option(
        "--site",
        metavar="NAME",
        help="Built-in cluster to simulate: hospital, inherited, inherited-apps, zfs or two-nodes.",
        show_default=False,
    ),
]
Command = Annotated[list[str], typer.Argument(help="The command. `help` lists all commands.")]


def application() -> typer.Typer:
    """Return the command ``qlop sim`` with its subcommands."""
    app = typer.Typer(help="Run a simulated Proxmox VE cluster with its API.")
    app.callback(invoke_without_command=True)(serve)
    for command in (do, shell, node):
        app.command()(command)
    return app


def serve(
    context: typer.Context,
    *,
    port: Port = FIRST_PORT,
    speed: Speed = 1.0,
    cluster: Description = None,
    site: Site = None,
    directory: Directory = None,
    as_json: options.Json = False,
) -> int:
    """Serve a simulated Proxmox VE cluster over HTTPS until interrupted."""
    if context.invoked_subcommand is not None:
        return 0
    simulator.require()
    from pvesim import cli, cluster_spec
    from pvesim.serve import background, foreground, running

    home = (directory or running.default_directory()).absolute()
    is_default = cluster is None and site in {None, cluster_spec.DEFAULT_SITE}
    spec = demo_cluster.hospital() if is_default else cli.load(cluster, site)
    server = background.server_for(
        replace(spec, timing=spec.timing.faster(speed)), home, port=port
    )
    option = f" --directory {shlex.quote(str(home))}" if directory else ""
    # The path of a socket must be short, and that of `home` may be long.
    with tempfile.TemporaryDirectory(prefix="qlop-sim-") as sockets, ExitStack() as stack:
        stack.enter_context(demo_network.simulated(server.cluster.world, Path(sockets)))

        def ready(connection: Connection) -> None:
            variables = _install(connection, Path(sockets), stack)
            if as_json:
                terminal.show_json(connection.document())
            else:
                terminal.show(_greeting(cli.greeting(connection), variables, option))

        foreground.serve(server, home, ready)
    return 0


def _install(connection: Connection, sockets: Path, stack: ExitStack) -> dict[str, str]:
    """Prepare ``qlop sim shell``. Return the variables that connect qlop without a setup.

    Both ways replace each default path and port of a real installation.
    """
    from pvesim.serve import workstation
    from qlop.cli.demo.demo_setup import free_port

    root = workstation.root_of(connection)
    own = {
        "QLOP_LOG_AUDIT_SOCKET": os.devnull,
        "QLOP_SIMULATED_MIRROR": connection.mirror,
        "QLOP_SIMULATED_NETWORK": json.dumps(demo_network.settings(sockets)),
        "QLOP_SECRETS_DIRECTORY": f"{root}{paths.SECRETS}",
        "QLOP_WEB_TOKENS": f"{root}{paths.TOKENS}",
        "QLOP_WEB_LISTEN": f"127.0.0.1:{free_port(0)}",
    }
    in_shell = {
        "QLOP_CONFIG": f"{root}{paths.SETTINGS}",
        "QLOP_DESIRED_STATE": f"{root}{paths.DESIRED_STATE}",
        "QLOP_JOURNAL": f"{root}{paths.JOURNAL}",
        "QLOP_SOCKET": str(sockets / paths.SOCKET.name),
    }
    program = [sys.executable, "-m", "qlop"]
    stack.enter_context(
        workstation.installed(
            connection,
            name="qlop",
            program=program,
            service=[*program, "run"],
            variables=own | in_shell,
        )
    )
    (root / "empty.yaml").touch()
    return {**simulator.environment(connection), **own, "QLOP_CONFIG": str(root / "empty.yaml")}


def shell(directory: Directory = None) -> int:
    """Open a shell for the tutorial, with its own settings, home directory and systemctl."""
    connection = _connection(directory)
    from pvesim.serve import workstation

    if not (variables := workstation.variables_of(connection)):
        raise terminal.CommandError("This shell needs the cluster of `qlop sim`.", "Run: qlop sim")
    terminal.say("In this shell, qlop and systemctl use only the simulator. To leave it: exit")
    terminal.say(f"  files       $SIM is {variables['SIM']}")
    terminal.say(f"  page        http://{variables['QLOP_WEB_LISTEN']}/ while the service runs")
    terminal.say("  first step  qlop setup $NODES")
    workstation.enter(workers.environment() | variables)


def node(directory: Directory = None) -> int:
    """Run pasted pveum, pvesh and pvesm commands as root on a simulated node."""
    connection = _connection(directory)
    from pvesim.serve import node_shell

    if tty.can_ask():
        terminal.say("Paste the commands for the node here, and press Enter. To leave: exit")
    return node_shell.run(connection, sys.stdin)


def _connection(directory: Path | None) -> Connection:
    simulator.require()
    from pvesim.serve import running

    home = directory or running.default_directory()
    running.private(home)  # Another user must not choose the programs of a shell.
    return _running_in(home)


def _running_in(home: Path) -> Connection:
    from pvesim.messages import PvesimError
    from pvesim.serve import running

    try:
        return running.find(home)
    except PvesimError:
        raise terminal.CommandError(
            f"No simulated cluster runs in {home}.", "Start one in another terminal: qlop sim"
        ) from None


def do(command: Command, directory: Directory = None) -> int:
    """Change the simulated cluster of `qlop sim` or `qlop demo`."""
    simulator.require()
    from pvesim.accidents import commands
    from pvesim.serve import running

    if command == ["help"]:
        text = commands.help_text().rstrip()
    else:
        text = running.do(_running_in(directory or running.default_directory()), command)
    terminal.show(map(line, text.splitlines()))
    return 0


def _greeting(addresses: Sequence[str], variables: Mapping[str, str], option: str) -> list[Line]:
    from qlop.cli.demo.demo_view import program

    return [
        line(Span("A simulated cluster is running.", Tone.GOOD), " To stop it: Ctrl-C"),
        *(line(f"  {address}") for address in addresses),
        line(),
        line("To follow the tutorial, in two other terminals:"),
        line(f"  {program()} sim shell{option}"),
        line(f"  {program()} sim node{option}"),
        line(),
        line("Or, to connect qlop without a setup:"),
        *(line(f"  export {name}={shlex.quote(value)}") for name, value in variables.items()),
        line("  export QLOP_JOURNAL=./journal.sqlite3 QLOP_DESIRED_STATE=./desired-state"),
        line("  qlop plan"),
        line(),
        line(f"To cause an accident:  qlop sim do{option} help"),
    ]
