"""Start the command line, and import only what the command needs.

Most of the time of a command is imports. So the most common commands are answered before the
parser of the command line is imported.
"""

import sys


def main() -> None:
    """Run the command line and exit."""
    arguments = sys.argv[1:]
    if arguments == ["--version"]:
        from qlop.version import full_version

        sys.stdout.write(f"qlop {full_version()}\n")
        sys.exit(0)
    from qlop.cli.help import overview

    if (code := overview.answer(arguments)) is not None:
        sys.exit(code)
    if arguments and arguments[0] in {"status", "explain", "history", "plan"}:
        from qlop.cli import thin_client

        if (code := thin_client.answer(arguments)) is not None:
            sys.exit(code)
    from qlop.cli import fast_imports

    fast_imports.enable()
    from qlop.cli import main as command_line

    command_line.main()
