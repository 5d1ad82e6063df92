"""The commands that restore a guest on the test network."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import options, order_options
from qlop.cli.client import daemon_client, fresh_manifests
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.commands.manifests import plan
from qlop.cli.order_options import EndOptions, OrderOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import chosen_backup, follow_order
from qlop.cli.recovery.dumps import dump_tasks
from qlop.features.restore_tests.plan import try_commit
from qlop.features.restore_tests.show import restore_report
from qlop.manifest.load import load
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.state import Desired, DesiredGuest, TriedCommit
from qlop.model.features.dumps import VerifyRequest
from qlop.model.guest.purpose import Purpose, Recovery
from qlop.model.ids import GuestName
from qlop.model.orders.orders import DeleteCopy
from qlop.recovery import restore_orders
from qlop.reporting.render.finding import findings_lines

# ``qlop restore-test NAME``: test whether a guest can be restored. ``report`` shows the results.

ORDERED_FOR = timedelta(days=1)
"""A test that can't begin within this time needs a new order."""

REPORT = "report"

Name = Annotated[
    str,
    typer.Argument(
        help=f"The guest or service to test, or `{REPORT}` for the results of all tests."
    ),
]
Measure = Annotated[
    list[Recovery] | None,
    typer.Option(
        "--measure",
        help="Also measure how long the copy needs to recover from a reboot, or from a"
        " bad change. May be given several times.",
    ),
]
Dump = Annotated[
    bool,
    typer.Option(
        "--dump",
        help="Test a database dump. NAME is then a DatabaseDump, and qlop restores its"
        " newest dump in its test guest.",
    ),
]
Svg = Annotated[
    Path | None,
    typer.Option("--svg", metavar="FILE", help="With `report`: write a plot of the times."),
]


def restore_test(
    name: Name,
    *,
    at: chosen_backup.At = None,
    measure: Measure = None,
    dump: Dump = False,
    svg: Svg = None,
    wait: follow_order.Wait = True,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Test whether a guest can be restored, or show the results of all tests.

    qlop restores the backup on the closed test network, runs the health checks, and deletes the
    copy. The guest in use is not changed.
    """
    fresh_manifests.refresh(options.socket_of(given.config, given.overrides))
    if name == REPORT:
        return _report(given, svg, as_json=as_json)
    if dump:
        if at or measure:
            raise typer.BadParameter("--at and --measure are for guests, not for --dump")
        return _test_dump(name, given, as_json=as_json)
    settings, orders = options.settings_of(given.config, given.overrides), []
    _, guests = chosen_backup.guests_called(settings, name)
    for want in guests:
        seen, backup = chosen_backup.read(settings, want.name, at)
        head = order_options.head(given, default=ORDERED_FOR)
        order = restore_orders.make_copy(head, seen, want, backup, Purpose.RESTORE_TEST)
        orders.append(
            replace(order, name=want.name, recoveries=tuple(measure) if measure else None)
        )
    return follow_order.give(orders, given, wait=wait, as_json=as_json)


def _test_dump(name: str, given: OrderOptions, *, as_json: bool) -> int:
    dump_tasks.do(VerifyRequest(dump=name), options.socket_of(given.config, given.overrides))
    return _report(given, None, as_json=as_json)


def _report(given: OrderOptions, svg: Path | None, *, as_json: bool) -> int:
    reply = daemon_client.ask(options.socket_of(given.config, given.overrides), "restore-tests")
    if reply is None:
        from qlop.cli.own_reads import without_daemon
        from qlop.features.restore_tests.show import in_daemon

        view = without_daemon.view_of_files(given.config, given.overrides)
        reply = without_daemon.ask(in_daemon.report, view)
    if svg is not None and isinstance(reply, DaemonReply):
        svg.write_text(restore_report.report_svg(reply.document), encoding="utf-8")
    return daemon_client.show(reply, as_json=as_json)


# ``qlop test-copy NAME``: make a temporary copy of a guest from its backup.

DELETED_WITHIN = timedelta(days=1)

CopiedName = Annotated[
    str, typer.Argument(help="The guest to copy, or a service for all its guests.")
]
Revision = Annotated[
    str,
    typer.Option(
        "--revision",
        help="Give the copy the options and disks from the manifests of this branch, tag or commit.",
        show_default=False,
    ),
]
Delete = Annotated[bool, typer.Option("--delete", help="Delete the copy now.")]


def copy_guest(
    name: CopiedName,
    *,
    at: chosen_backup.At = None,
    revision: Revision = "",
    delete: Delete = False,
    wait: follow_order.Wait = True,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Make a copy of a guest from its backup, on the closed test network.

    qlop deletes the copy after the time in `--for`, with everything that was changed in it.
    """
    settings = options.settings_of(given.config, given.overrides)
    seen, guests = chosen_backup.guests_called(settings, name)
    if delete:
        deletions = [
            DeleteCopy(
                **order_options.head(given, default=DELETED_WITHIN),
                service=want.service,
                index=want.index,
                name=want.name,
            )
            for want in guests
        ]
        return follow_order.give(deletions, given, wait=wait, as_json=as_json)
    assert seen.inputs is not None, "the cluster was read"
    commits = (
        _settings_in(plan.manifests_at(settings, revision), seen.inputs.desired, guests)
        if revision
        else {}
    )
    copies = []
    for want in guests:
        head = order_options.head(given, end)
        seen, backup = chosen_backup.read(settings, want.name, at)
        copy = restore_orders.make_copy(head, seen, want, backup, Purpose.TEST_COPY)
        copies.append(replace(copy, name=want.name, commit=commits.get(want.name)))
    return follow_order.give(copies, given, wait=wait, as_json=as_json)


def _settings_in(
    tree: SourceTree, current: Desired, guests: Sequence[DesiredGuest]
) -> dict[GuestName, TriedCommit]:
    """Return what the copies get from a commit, and show the changes that they do not get.

    Raises:
        CommandError: if its manifests have errors, or lack one of the guests.
    """
    loaded = load(tree)
    if loaded.desired is None or tree.commit is None:
        terminal.show_on_stderr(findings_lines(loaded.findings))
        raise CommandError("The manifests of this revision can't be used. No copy is made.")
    commit, found = tree.commit.short_id, {}
    for old in guests:
        new = loaded.desired.guests.get(old.name)
        if new is None or new.kind is not old.kind:
            raise CommandError(
                f"Commit {commit} removes {old.name} or changes its type. A copy can't try this."
            )
        left_out = [*try_commit.left_out(old, new)]
        before, after = current.services[old.service], loaded.desired.services[new.service]
        if before.checks != after.checks:
            left_out.append("health")
        if before.files != after.files:
            left_out.append("files")
        if before.provision != after.provision:
            left_out.append("provision")
        if left_out:
            terminal.show_note(f"Not tried on the copy of {old.name}: {', '.join(left_out)}.")
        found[old.name] = try_commit.settings_in(commit, new)
    return found
