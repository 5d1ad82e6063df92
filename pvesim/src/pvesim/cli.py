"""Run the command ``pvesim``: serve a cluster, connect clients to it, cause accidents."""

import argparse
import json
import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from pvesim import __version__, cluster_spec
from pvesim.accidents import commands
from pvesim.cluster_spec import ClusterSpec
from pvesim.messages import PvesimError
from pvesim.serve import background, foreground, running
from pvesim.serve.connection import Connection

FIRST_PORT = 18006
"""Port of the first node. Not 8006, where a real node may listen."""


def main() -> None:
    """Run the command line and exit."""
    sys.exit(run(sys.argv[1:]))


def run(arguments: Sequence[str]) -> int:
    """Run a command and return its exit code: 1 for an error, 2 for wrong usage."""
    words = [*arguments]
    if not words or (words[0].startswith("-") and words[0] not in {"-h", "--help", "--version"}):
        words.insert(0, "serve")
    options = _parser().parse_args(words)
    try:
        code: int = options.command(options)
    except PvesimError as error:
        return _fail(str(error))
    except OSError as error:
        return _fail(f"{error.filename}: {error.strerror}" if error.filename else str(error))
    return code


def load(file: Path | None, site: str | None = None) -> ClusterSpec:
    """Return the cluster that ``file`` describes, or a site by its name, or the default cluster.

    Raises:
        PvesimError: if the description or the name is invalid, or if both are given.
        OSError: if the file can't be read.
    """
    if file is None:
        return cluster_spec.site(cluster_spec.DEFAULT_SITE if site is None else site)
    if site is not None:
        raise PvesimError(f"Use only --cluster, and write `base: {site}` in its file.")
    return cluster_spec.load(file.read_text(encoding="utf-8"))


def greeting(where: Connection) -> list[str]:
    """Return lines that explain how to connect to a cluster."""
    return [
        f"endpoints    {' '.join(where.endpoints)}",
        f"CA file      {where.ca_file}",
        f"fingerprint  {where.fingerprint}",
        f"token        {where.token_id}, secret in {where.token_file}",
    ]


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="pvesim",
        description="A simulated Proxmox VE cluster, served over HTTPS on 127.0.0.1.",
        epilog="Without a command, pvesim serves a cluster.",
    )
    parser.add_argument("--version", action="version", version=f"pvesim {__version__}")
    actions = parser.add_subparsers(metavar="COMMAND", required=True)

    serve = actions.add_parser("serve", help="serve a cluster until interrupted")
    _cluster_options(serve)
    serve.add_argument(
        "--port",
        type=int,
        default=FIRST_PORT,
        help="port of the first node; the others follow; 0: any free ports (%(default)s)",
    )
    serve.add_argument("--json", action="store_true", help="print the connection as JSON")
    serve.set_defaults(command=_serve)

    do = actions.add_parser("do", help="change the running cluster: `pvesim do help`")
    do.add_argument("words", metavar="WORD", nargs="+", help="a command, such as: node pve2 down")
    do.set_defaults(command=_do)

    env = actions.add_parser("env", help='connect clients of this shell: eval "$(pvesim env)"')
    env.add_argument("--json", action="store_true", help="print the variables as JSON")
    env.set_defaults(command=_env)

    program = actions.add_parser("run", help="run a program with a new cluster of its own")
    _cluster_options(program)
    program.add_argument("program", metavar="PROGRAM", nargs=argparse.REMAINDER)
    program.set_defaults(command=_run)

    for command in (serve, do, env):
        command.add_argument(
            "--directory",
            type=Path,
            metavar="DIR",
            help="directory that describes the running cluster (one for each user)",
        )
    return parser


def _cluster_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--cluster", type=Path, metavar="FILE", help="YAML file that describes the cluster"
    )
    parser.add_argument(
        "--site", metavar="NAME", help=f"a built-in cluster: {', '.join(cluster_spec.SITES)}"
    )
    parser.add_argument(
        "--speed",
        type=float,
        default=1.0,
        metavar="FACTOR",
        help="speed of simulated time (%(default)s)",
    )


def _serve(options: argparse.Namespace) -> int:
    directory = options.directory or running.default_directory()
    server = background.server_for(
        load(options.cluster, options.site), directory, port=options.port, speed=options.speed
    )

    def ready(where: Connection) -> None:
        if options.json:
            _say(json.dumps(where.document(), indent=2))
            return
        _say("A simulated Proxmox VE cluster is running. To stop it: Ctrl-C", *greeting(where))
        _say("", 'Connect clients of another terminal:  eval "$(pvesim env)"')
        _say("Cause an accident:                    pvesim do help")

    foreground.serve(server, directory, ready)
    return 0


def _do(options: argparse.Namespace) -> int:
    if options.words == ["help"]:
        _say(commands.help_text().rstrip())
        return 0
    where = running.find(options.directory or running.default_directory())
    _say(running.do(where, options.words))
    return 0


def _env(options: argparse.Namespace) -> int:
    directory = options.directory or running.default_directory()
    variables = _variables(running.find(directory), directory)
    if options.json:
        _say(json.dumps(variables, indent=2))
    else:
        _say(*(f"export {name}={shlex.quote(value)}" for name, value in variables.items()))
    return 0


def _run(options: argparse.Namespace) -> int:
    program = options.program[1:] if options.program[:1] == ["--"] else options.program
    if not program:
        return _fail("A program is missing. Example: pvesim run -- pytest", code=2)
    with (
        tempfile.TemporaryDirectory(prefix="pvesim-") as home,
        background.served(
            load(options.cluster, options.site), Path(home), speed=options.speed
        ) as where,
    ):
        variables = _variables(where, Path(home))
        done = subprocess.run(program, env={**os.environ, **variables}, check=False)  # noqa: S603
    return done.returncode if done.returncode >= 0 else 128 - done.returncode


def _variables(where: Connection, directory: Path) -> dict[str, str]:
    return {**where.environment(), running.DIRECTORY_VARIABLE: str(directory.absolute())}


def _say(*lines: str) -> None:
    sys.stdout.write("".join(f"{line}\n" for line in lines))
    sys.stdout.flush()


def _fail(text: str, *, code: int = 1) -> int:
    sys.stderr.write(f"pvesim: {text}\n")
    return code
