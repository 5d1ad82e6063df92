"""``qlop restore --all`` and ``--node``: restore the guests of a lost site, or of a dead node."""

import asyncio
from dataclasses import replace
from typing import Annotated, Final

import typer

from qlop.adapters.settings.settings import Settings
from qlop.cli import arguments, options, order_options
from qlop.cli.order_options import OrderOptions
from qlop.cli.own_reads import read_cluster
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import dead_node, follow_site, named_guests, node_reading
from qlop.cli.recovery.dumps import verified_dumps
from qlop.cli.recovery.follow_order import INTERRUPTED
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.observer.health.confined import network_prober
from qlop.model.ids import NodeName
from qlop.model.messages.labels import Labels
from qlop.model.plan.questions import Questions
from qlop.model.plan.site_restore import Way
from qlop.model.status.order_state import Stage
from qlop.model.text.json_value import Plain, json_value
from qlop.model.text.line import Line, Span, Tone, line, table
from qlop.model.value_class import value_class
from qlop.prediction.preview import problem_of
from qlop.recovery.site_restore import duration, refusals, review, root_work, site_orders
from qlop.recovery.site_restore.node_plan import NodePlan, plan_for
from qlop.recovery.site_restore.shown_work import ShownWork
from qlop.recovery.site_restore.site_plan import SitePlan, Wishes
from qlop.reporting import tty
from qlop.reporting.render import site_restore

WORD: Final = "off"
FLAGS: Final = "--yes --old-servers-off"


@value_class
class SiteOptions:
    """The options for the restore of many guests."""

    everything: Annotated[
        bool,
        typer.Option("--all", help="Restore all missing guests, for instance on a new cluster."),
    ] = False
    node: Annotated[
        str | None,
        typer.Option("--node", metavar="NODE", help="Bring back the guests of this dead node."),
    ] = None
    empty: Annotated[
        list[str] | None,
        typer.Option(
            "--empty",
            metavar="NAME",
            help="With --all or --node: create this guest or service without its data. May"
            " be given several times.",
        ),
    ] = None
    skip: Annotated[
        list[str] | None,
        typer.Option(
            "--skip",
            metavar="NAME",
            help="With --all or --node: leave this guest or service missing. May be given"
            " several times.",
        ),
    ] = None
    dumps: Annotated[
        bool,
        typer.Option(
            "--dumps",
            help="For missing guests: also restore the verified database dumps that are"
            " newer than the backup.",
        ),
    ] = False
    only: Annotated[
        str,
        typer.Option(
            "--from",
            metavar="STORAGE",
            help="Use a backup on this storage. By default, qlop uses the newest backup. If"
            " that backup was synced to several storages, qlop prefers `backup.storage` of the"
            " manifest.",
        ),
    ] = ""
    ignores_unreadable: Annotated[
        bool,
        typer.Option(
            "--ignore-unreadable",
            help="Continue although a backup storage does not answer. qlop uses the newest"
            " backup that it can read, but a newer one may exist. qlop also can't check whether"
            " that storage has backups with a new VMID.",
        ),
    ] = False
    ignores_disk_size: Annotated[
        bool,
        typer.Option(
            "--ignore-disk-size",
            help="Restore a disk that is larger than the free space of its thin storage. If its"
            " data does not fit, all guests on that storage can no longer write.",
        ),
    ] = False
    dry_run: Annotated[
        bool,
        typer.Option(
            "--dry-run", help="With --all, --node, --swap or --undo: only show what would be done."
        ),
    ] = False
    yes: options.Yes = False
    is_off: Annotated[
        bool,
        typer.Option(
            "--old-servers-off",
            help="With --yes: confirm that the old servers are off and will never start"
            " again. Otherwise a guest could run twice, with the same address.",
        ),
    ] = False
    is_node_off: Annotated[
        bool,
        typer.Option(
            dead_node.FLAG,
            help="With --node, in a script: confirm the plan, and that the node has no power. If it"
            " still runs, two copies of a guest destroy data.",
        ),
    ] = False
    from_backup: Annotated[
        list[str] | None,
        typer.Option(
            "--from-backup",
            metavar="NAME",
            help="With --node: restore the backup of this guest or service, although it has a"
            " replica, was shut down, or would lose a whole disk. May be given several times. With"
            " --swap: start without the data of the disks that the backup lacks.",
        ),
    ] = None
    from_replica: Annotated[
        list[str] | None,
        typer.Option(
            "--from-replica",
            metavar="NAME[@NODE]",
            help="With --node: start this guest from its replica on that node, although the replica"
            " is older, incomplete or of unknown age. May be given several times.",
        ),
    ] = None
    keep_disks: Annotated[
        list[str] | None,
        typer.Option(
            "--keep-disks",
            metavar="NAME",
            help="With --node: restore the backup of this guest, but keep its newer disks on shared"
            " storage. May be given several times. With --swap: move the disks that the backup"
            " lacks to the restored guest.",
        ),
    ] = None
    not_replaced: Annotated[
        list[str] | None,
        typer.Option(
            "--not-replaced",
            metavar="NAME",
            help="With --node: confirm that no restored guest takes the place of this one. May be"
            " given several times.",
        ),
    ] = None
    reused: Annotated[
        list[str] | None,
        typer.Option(
            "--reused-address",
            metavar="ADDRESS",
            help="With --node: another machine has this address now, so its answer is no sign of"
            " life. May be given several times.",
        ),
    ] = None

    def check_node_options(self, *, is_swap: bool) -> None:
        """Raise ``typer.BadParameter`` for an option that needs ``--node``, and lacks it."""
        if self.node is not None:
            return
        if self.is_node_off or self.reused:
            raise typer.BadParameter("--node-is-off and --reused-address need --node")
        if self.from_replica or self.not_replaced:
            raise typer.BadParameter("--from-replica and --not-replaced need --node")
        if (self.from_backup or self.keep_disks) and not is_swap:
            raise typer.BadParameter("--from-backup and --keep-disks need --node or --swap")


def restore_site(
    site: SiteOptions,
    given: OrderOptions,
    *,
    at: str | None,
    storage: str,
    wait: bool,
    as_json: bool,
) -> int:
    """Show the plan, ask, give the orders, and report. Return the exit code."""
    settings = options.settings_of(given.config, given.overrides)
    wishes = Wishes(
        node=NodeName(site.node) if site.node else None,
        at=None if at is None else arguments.parse_time("--at", at),
        storage=storage,
        only=site.only,
        with_dumps=site.dumps,
        ignores_unreadable=site.ignores_unreadable,
        ignores_disk_size=site.ignores_disk_size,
    )
    plan, labels = _read_plan(settings, site, given, wishes)
    total = duration.predicted(plan.guests)
    document: dict[str, Plain] = {
        "plan": json_value(plan.guests),
        "predicted_seconds": round(total.total_seconds()),
        "without_manifest": [
            {"service": service, "index": index, "backup": backup.volume}
            for (service, index), backup in plan.without_manifest.items()
        ],
    }
    if isinstance(plan, NodePlan):
        left = dead_node.others_lines(plan)
        lines = dead_node.plan_lines(plan, settings, site.reused or (), labels)
        document["other_guests"] = dead_node.others_document(plan)
    else:
        left = _without_manifest(plan)
        rows = site_restore.with_labels(plan.guests, labels)
        lines = [*site_restore.plan_lines(rows, plan.inputs.cluster_now), *left]
    if total:
        lines.append(site_restore.time_line(total, duration.ASSUMED_RATE, is_measured=False))
    lines += map(line, ShownWork(plan).notes())
    (terminal.show if site.dry_run and not as_json else terminal.show_on_stderr)(lines)
    terminal.show_on_stderr(review.new_ids(plan))
    has_orders = bool(site_orders.orders(plan, follow_site.signer(given)))
    if has_orders:
        _check_silence(plan, settings)
    if site.dry_run:
        if as_json:
            terminal.show_json(document)
        if review.is_held(plan):
            return options.HELD
        return options.CHANGES if review.has_work(plan) else options.CONVERGED
    if has_orders:
        _confirm(plan, site, settings)
    if isinstance(plan, NodePlan) and not plan.guests:
        return _leave_to_root(plan, given, document, wait=wait, as_json=as_json)
    return _carry_out(plan, given, document, left, labels, wait=wait, as_json=as_json)


def _leave_to_root(
    plan: NodePlan, given: OrderOptions, document: dict[str, Plain], *, wait: bool, as_json: bool
) -> int:
    """Print the block for a node without managed guests. qlop itself writes nothing to PVE."""
    if orders := site_orders.orders(plan, follow_site.signer(given)):
        order_options.deliver(orders, given)
    block = dead_node.block_of(plan)
    dead_node.show_commands(plan, block, wait=False, as_json=as_json)
    if as_json:
        terminal.show_json({**document, "block": block, "unprotected": [], "results": []})
    else:
        terminal.show(dead_node.others_lines(plan))
    return _end_before_paste() if block and wait else options.CONVERGED


def _end_before_paste() -> int:
    terminal.show_note("Root has to paste the block. Then run this command again.")
    return options.HELD


def _carry_out(
    plan: SitePlan,
    given: OrderOptions,
    document: dict[str, Plain],
    left: list[Line],
    labels: Labels,
    *,
    wait: bool,
    as_json: bool,
) -> int:
    """Give the orders, and report. Root gets its commands only when the orders are stored."""
    has_block = isinstance(plan, NodePlan) and bool(root_work.pending(plan))
    ends_early = wait and has_block and not tty.can_ask()
    wait = wait and not ends_early

    def show_commands() -> None:
        if isinstance(plan, NodePlan):
            document["block"] = block = dead_node.block_of(plan)
            dead_node.show_commands(plan, block, wait=wait, as_json=as_json)

    try:
        found, is_current = follow_site.follow(plan, given, wait=wait, on_given=show_commands)
    except KeyboardInterrupt:
        terminal.show_note("Stopped waiting. To continue, run the same command again.")
        return INTERRUPTED
    ends = site_restore.results(plan.guests, found) if wait else {}
    unprotected = follow_site.not_protected(given) if wait else []
    if as_json:
        document["unprotected"] = [
            {"subject": one.subject, "message": one.message, "remedy": one.remedy}
            for one in unprotected
        ]
        document["results"] = [
            {"name": name, "result": end.stage.value, "message": end.message}
            for name, end in ends.items()
        ]
        terminal.show_json(document)
    elif wait:
        if plan.guests:
            terminal.show(
                site_restore.result_lines(ends, plan.inputs.desired, labels, is_current=is_current)
            )
        terminal.show(left)
    else:
        terminal.show(left)
        if not ends_early:
            terminal.say(_ordered_text(plan, labels))
    if ends_early:
        return _end_before_paste()
    if is_current and not as_json:
        terminal.show(site_restore.unprotected_lines(unprotected))
    stages = {end.stage for end in ends.values()}
    if Stage.FAILED in stages:
        return options.ERROR
    return options.HELD if Stage.HELD in stages else options.CONVERGED


def _ordered_text(plan: SitePlan, labels: Labels) -> str:
    text = "The orders are given. To wait for the result, run this without --no-wait."
    if held := [labels.of(row.name) for row in plan.guests if row.stays and row.hold]:
        return f"{text} These guests have got none, and need you: {', '.join(held)}."
    return text


def _without_manifest(plan: SitePlan) -> list[Line]:
    """Return the lost guests that stay lost, because no manifest has them."""
    rows = [
        (Span(service, Tone.STRONG), Span(f"guest {index}"), Span(backup.volume))
        for (service, index), backup in plan.without_manifest.items()
    ]
    if not rows:
        return []
    return [
        line(Span("These backups match no manifest, and are not restored:", Tone.WARN)),
        *table(rows, indent="  "),
        line("To restore one, add its manifest. If it has a new name: `qlop rename OLD NEW`."),
    ]


def _read_plan(
    settings: Settings, site: SiteOptions, given: OrderOptions, wishes: Wishes
) -> tuple[SitePlan, Labels]:
    def check(seen: CycleResult) -> None:
        if problem := problem_of(seen):
            raise CommandError(f"Nothing can be restored now: {problem}", "see `qlop plan`")

    def named(seen: CycleResult) -> Wishes:
        return named_guests.added_to(
            wishes,
            seen,
            empty=site.empty or (),
            skip=site.skip or (),
            from_backup=site.from_backup or (),
            from_replica=site.from_replica or (),
            keep_disks=site.keep_disks or (),
            not_replaced=site.not_replaced or (),
        )

    def ask(seen: CycleResult) -> Questions:
        return review.questions(plan_for(seen, named(seen)))

    if wishes.node is None:
        seen = read_cluster.read_more(settings, check, ask)
    else:
        seen = node_reading.read(settings, ask, check)
    plan = plan_for(seen, named(seen))
    refusals.check(plan)
    labels = node_reading.labels(seen, given)
    if not plan.guests and wishes.node is not None and not isinstance(plan, NodePlan):
        raise CommandError(
            f"The journal knows no missing guest of node {wishes.node}.",
            "check the name. To restore all missing guests: `qlop restore --all`",
        )
    if all(row.way is not Way.RESTORE for row in plan.guests):
        return plan, labels
    socket = options.socket_of(given.config, given.overrides)
    dumps = verified_dumps.read(settings, socket, plan.inputs, are_needed=site.dumps)
    return plan_for(seen, replace(plan.wishes, dumps=dumps)), labels


def _check_silence(plan: SitePlan, settings: Settings) -> None:
    prober = network_prober(settings)
    if signs := asyncio.run(refusals.signs_of_life(plan, prober)):
        remedy = "Turn the old servers off. To leave out one guest: `--skip NAME`."
        raise CommandError(
            "The old guests may still be running. Nothing was changed.",
            "\n".join([*signs, remedy]),
        )


def _confirm(plan: SitePlan, site: SiteOptions, settings: Settings) -> None:
    if site.is_node_off:
        return
    if isinstance(plan, NodePlan) and review.may_return(plan):
        dead_node.confirm(plan)
        dead_node.check_silence(plan, settings, site.reused or ())  # The answer may take long.
        return
    warning = (
        "qlop can't see the old servers. If a guest still runs there, or starts there later, both"
        " have the same addresses, and their data differs."
    )
    terminal.show_on_stderr([line(Span(warning, Tone.WARN))])
    question = f"If the old servers are off for good, and the plan is correct, type {WORD}"
    if not (site.yes and site.is_off) and not terminal.is_confirmed(WORD, question, flag=FLAGS):
        raise CommandError("Nothing was changed.")
