"""Decide which risks ``qlop accept`` means."""

from collections.abc import Callable, Iterable, Sequence

from qlop.model.features.oversight import STAYS_OFF
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.remedy import command
from qlop.model.messages.text import first_names
from qlop.model.orders.orders import Accept, Head
from qlop.model.status.outage import CLUSTER, Cause
from qlop.model.text.json_value import Document, texts_in
from qlop.reporting.problems.warnings import WITH_SUBJECT


def orders(
    names: Sequence[str], problems: Iterable[Document], new_head: Callable[[], Head]
) -> list[Accept]:
    """Return an order for each risk that the names of subjects and of risks select.

    Raises:
        CommandError: if a name means no risk, or several.
    """
    risks = [one for one in problems if one.get("risk")]
    kinds = {str(one["risk"]) for one in risks} & {*names[1:]}
    chosen: dict[tuple[str, str, str], Accept] = {}
    # The first name is always a subject. Ceph has a risk with its own name.
    subjects = [*names[:1], *(name for name in names[1:] if name not in kinds)]
    for name in subjects:
        for risk in _risks(name, kinds, risks):
            typed = texts_in(risk["other_names"])
            if name == CLUSTER and _subject(risk) != CLUSTER:  # For `qlop revoke cluster`.
                typed = [*typed, CLUSTER]
            order = Accept(
                **new_head(),
                subject=_subject(risk),
                risk=str(risk["risk"]),
                cause=str(risk.get("cause") or ""),
                other_names=tuple(typed),
            )
            chosen.setdefault((order.subject, order.risk, order.cause), order)
    return [*chosen.values()]


def may_be_renamed(typed: str, problems: Sequence[Document]) -> bool:
    """Return whether a word must be looked up as a guest, because no problem says what it means."""
    if typed == CLUSTER or "/" in typed:
        return False
    risks = [problem for problem in problems if problem.get("risk")]
    if any(_subject(risk) == typed for risk in risks):
        return not typed.endswith(")")  # An unmanaged guest has its VMID in its name.
    return not any(
        typed in {risk["risk"], *texts_in(risk["other_names"])}
        or _subject(risk) == f"node/{typed}"
        for risk in risks
    )


def guests_left_down(given: Sequence[Accept], problems: Iterable[Document]) -> str:
    """Return what to do about the guests of accepted nodes, empty if none is down."""
    nodes = {order.subject for order in given}
    acceptable, managed = list[str](), list[str]()
    for problem in problems:
        is_down = problem["code"] == Cause.ON_OFFLINE_NODE.value and not problem.get("accepted")
        if not is_down or f"node/{problem.get('node')}" not in nodes:
            continue
        if problem["risk"]:
            acceptable.append(texts_in(problem["other_names"])[-1])  # Its VMID needs no quotes.
        else:
            managed.append(_subject(problem))
    sentences = []
    if acceptable and given[0].is_recurring:
        sentences.append("This also covers the unmanaged guests of the node, while it is off.")
    elif acceptable:
        accept = command("qlop", "accept", *acceptable, STAYS_OFF, "-r", "WHY")
        sentences.append(
            f"Guests of the node are still down. To accept that too: `{accept.text}`."
        )
    if managed:
        sentences.append(
            f"These managed guests are reported until they work again: {first_names(managed, 8)}."
            " `qlop status` says what to do."
        )
    return " ".join(sentences)


def _subject(risk: Document) -> str:
    return next(iter(texts_in(risk["subjects"])), CLUSTER)


def _risks(typed: str, kinds: set[str], risks: Sequence[Document]) -> list[Document]:
    """Return the risks that a person means by a name. ``cluster`` also has all open warnings."""
    own = [one for one in risks if _subject(one) in {typed, f"node/{typed}"}] or [
        one for one in risks if typed in texts_in(one["other_names"])
    ]
    if typed == CLUSTER:
        own += [risk for risk in risks if risk["risk"] in WITH_SUBJECT]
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
    if typed == CLUSTER:
        found = [*dict.fromkeys((CLUSTER, risk) for _, risk in found)]
    if len(found) > 1 and not (kinds and len({subject for subject, _ in found}) == 1):
        raise CommandError(
            f"{typed} means several risks. Nothing was accepted. Choose one:",
            "\n".join(command("qlop", "accept", *one, "-r", "WHY").text for one in found),
        )
    # A file system that is only near its limit is not accepted together with a full one.
    urgent = {risk["risk"] for risk in meant if risk["need"] == "person"}
    meant = [risk for risk in meant if risk["need"] != "info" or risk["risk"] not in urgent]
    # A cause that is already accepted keeps its reason when a person accepts another one.
    new = {risk["risk"] for risk in meant if not risk.get("accepted")}
    return [risk for risk in meant if not (risk.get("accepted") and risk["risk"] in new)]
