"""``qlop accept NAME``: accept a risk, so that it stays visible and is silent."""

from collections.abc import Sequence
from datetime import timedelta
from typing import Annotated

import typer

from qlop.cli import daemon_client, options, order_options
from qlop.cli.daemon_client import DaemonReply
from qlop.cli.order_options import EndOptions, OrderOptions
from qlop.cli.terminal import CommandError
from qlop.model.orders import NO_END, Accept
from qlop.model.remedy import command
from qlop.model.text import first_names
from qlop.text.json_value import Document, documents_in, texts_in

Names = Annotated[
    list[str],
    typer.Argument(
        metavar="NAME... [RISK]",
        help="Guests (by name or VMID), storages or `cluster`, as `qlop status` shows them. If"
        " one has several risks, add the name of the risk.",
    ),
]


def accept(
    names: Names, *, end: EndOptions, given: OrderOptions, as_json: options.Json = False
) -> int:
    """Accept a risk, such as a guest that another product backs up.

    For example: `qlop accept payroll --reason "Veeam saves this guest"`. The risk stays visible in
    `qlop status`, with your reason. It no longer needs you, and causes no notification.

    This lasts until `qlop revoke NAME`, unless you give an end.
    """
    if not given.reason.strip():
        raise typer.BadParameter('a reason is required, such as --reason "Veeam saves this guest"')
    head = order_options.head(given, end, default=timedelta(days=1))
    risks = [one for one in _problems(given) if one.get("risk")]
    kinds = {str(one["risk"]) for one in risks} & {*names[1:]}
    chosen = {
        found: None for name in names if name not in kinds for found in _risks(name, kinds, risks)
    }
    orders, typed = [], {_subject(one): tuple(texts_in(one["other_names"])) for one in risks}
    for subject, risk in chosen:
        fields = order_options.head(given, default=timedelta(days=1))
        fields["until"] = NO_END if end == EndOptions() else head["until"]
        orders.append(Accept(**fields, subject=subject, risk=risk, other_names=typed[subject]))
    return order_options.give(orders, given, as_json=as_json)


def _problems(given: OrderOptions) -> list[Document]:
    """Return the problems that the daemon knows. Without a daemon, read the cluster."""
    answer = daemon_client.ask(options.socket_of(given.config, given.overrides), "status")
    if isinstance(answer, DaemonReply) and isinstance(answer.document, dict):
        if "problems" not in answer.document:
            raise CommandError("The daemon is older than this command.", "systemctl restart qlop")
        return documents_in(answer.document["problems"])
    from qlop.cli import read_cluster
    from qlop.render.problems.accepted import problem_document
    from qlop.render.problems.find import problems_of

    result = read_cluster.read_status(options.settings_of(given.config, given.overrides))
    return [*map(problem_document, problems_of(result.status))]


def _subject(risk: Document) -> str:
    return next(iter(texts_in(risk["subjects"])), "cluster")


def _risks(typed: str, kinds: set[str], risks: Sequence[Document]) -> list[tuple[str, str]]:
    """Return the subject and the risks that a person means by a name."""
    own = [one for one in risks if typed == _subject(one)] or [
        one for one in risks if typed in texts_in(one["other_names"])
    ]
    meant = [one for one in own if one["risk"] in kinds] if kinds else own
    if not kinds:
        meant = [one for one in own if one["need"] == "person" and not one["part_of"]] or own
    found = [*dict.fromkeys((_subject(one), str(one["risk"])) for one in meant)]
    if not found:
        listed = [*dict.fromkeys(f"{_subject(one)} {one['risk']}" for one in own or risks)]
        raise CommandError(
            f"{typed} has no such risk. Nothing was accepted.",
            f"These can be accepted: {first_names(listed, 10) or 'none'}",
        )
    if len(found) > 1 and not (kinds and len({subject for subject, _ in found}) == 1):
        raise CommandError(
            f"{typed} means several risks. Nothing was accepted. Choose one:",
            "\n".join(command("qlop", "accept", *one, "-r", "WHY").text for one in found),
        )
    return found
