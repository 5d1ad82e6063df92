"""``qlop prepare``: set up verified dumps, or restore tests."""

from functools import partial
from typing import Annotated

import typer

from qlop.cli import options
from qlop.cli.prepare.wishes import CommonWishes, DumpWishes, RestoreWishes


def application() -> typer.Typer:
    """Return ``qlop prepare`` with its subcommands."""
    app = typer.Typer(help="Set up dumps or restore tests.", no_args_is_help=True)
    for command in (dump, restore_test):
        app.command()(options.with_grouped_options(command))
    return app


def dump(
    name: Annotated[str, typer.Argument(help="The guest with the database server.")],
    *,
    wishes: DumpWishes,
    common: CommonWishes,
) -> int:
    """Set up nightly dumps of a database server, and verify the first one.

    The command creates whatever is still missing: keys, settings, database accounts, a test guest
    and the DatabaseDump document. It first shows these steps and asks you. You can interrupt the
    command and run it again.
    """
    from qlop.cli.prepare import databases, site

    return site.run(common, name, lambda found: databases.prepare(found, wishes))


def restore_test(
    name: Annotated[str, typer.Argument(help="The guest or service to test.")],
    *,
    wishes: RestoreWishes,
    common: CommonWishes,
) -> int:
    """Set up a weekly restore test of a service, and run the first one.

    The command creates whatever is still missing: the test network, the small VM that runs the
    health checks there (the runner), a backup and the RestoreTest document. It first shows these
    steps and asks you. You can interrupt the command and run it again.
    """
    from qlop.cli.commands.features import restore_tests
    from qlop.cli.commands.features.backups import backup
    from qlop.cli.order_options import OrderOptions
    from qlop.cli.prepare import copies, site

    given = OrderOptions(reason="qlop prepare", config=common.config, overrides=common.overrides)
    back_up = partial(backup.backup, given=given)
    test = partial(restore_tests.restore_test, given=given)
    return site.run(common, name, lambda found: copies.prepare(found, wishes, back_up, test))
