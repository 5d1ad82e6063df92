"""``qlop approve ID`` and ``qlop acknowledge FINGERPRINT``: allow held actions."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Annotated

import typer

from qlop.cli.support import options, order_options, typed_time
from qlop.cli.support.order_options import EndOptions, OrderOptions
from qlop.cli.support.terminal import CommandError
from qlop.model.ids import ActionId, ServiceName
from qlop.model.order_head import APPROVED_FOR
from qlop.model.orders import Acknowledge, Approve
from qlop.text.json_value import Plain, texts_in

AT_FOR = timedelta(hours=1)
"""How long an approval with ``--at`` lasts by default. Other guests may have to go first."""
ACKNOWLEDGED_FOR = timedelta(hours=24)
LOSS_ACKNOWLEDGED_FOR = timedelta(days=90)
"""For services that were removed from the manifests: their guests may be kept for weeks."""
ID_LENGTH_MIN = 4
"""Fewer digits of an id could be a typing error that matches another action."""

At = Annotated[
    str | None,
    typer.Option(
        "--at",
        metavar="TIME",
        help=f"Not before this time: 17:00, or {typed_time.HELP} The"
        " approval then lasts for an hour, unless you say otherwise.",
    ),
]
InWindow = Annotated[
    str | None,
    typer.Option(
        "--window",
        metavar="NAME",
        help="Only during this window of `policy.windows`: the one that is open now,"
        " or the next one.",
    ),
]
Ids = Annotated[list[str], typer.Argument(help="Ids as `qlop status` lists them.")]
Fingerprint = Annotated[
    str, typer.Argument(help="The fingerprint that the message of the fuse shows.")
]


def approve(
    ids: Ids,
    *,
    at: At = None,
    window: InWindow = None,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Approve waiting actions, each for one attempt within a day.

    If the attempt fails or the change is different by then, a new approval is required.
    """
    if window is not None and (at or end != EndOptions()):
        raise typer.BadParameter("--window sets the beginning and the end: remove the other times")
    now = datetime.now(UTC)
    since = None if at is None else start(at, now)
    until = order_options.end_of(end, since or now, default=AT_FOR if at else APPROVED_FOR)
    state = order_options.read_state(given)
    if window is not None:
        since, until = _opening(state.windows, window)
    approvals = []
    for name in ids:
        is_known = any(matches(request, name) for request in state.awaiting_approval)
        action = _waiting_action(
            state.awaiting_approval, name if is_known else state.name_of(name)
        )
        head = order_options.head(given, default=APPROVED_FOR)
        head["at"], head["until"] = now, until
        approvals.append(Approve(**head, action=action, since=since))
    return order_options.give(approvals, given, as_json=as_json)


def _waiting_action(requests: Sequence[Mapping[str, Plain]], name: str) -> ActionId:
    """Return the id of the only action waiting for approval that ``name`` matches."""
    found = [request for request in requests if matches(request, name)]
    if len(found) == 1:
        return ActionId(str(found[0]["action"]))
    problem = (
        "several actions waiting for approval match"
        if found
        else "no action waiting for approval matches"
    )
    waiting = ", ".join(f"{request['id']} ({request['summary']})" for request in requests)
    raise CommandError(f"{problem} {name}", f"waiting: {waiting or 'nothing'}")


def acknowledge(
    fingerprint: Fingerprint,
    *,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Allow exactly the changes that a fuse has held."""
    fuses = order_options.read_state(given).fuses
    fuse = next((fuse for fuse in fuses if fuse["fingerprint"] == fingerprint), None)
    if fuse is None:
        listed = ", ".join(f"{fuse['fingerprint']}: {fuse['message']}" for fuse in fuses)
        raise CommandError(
            f"no fuse with the fingerprint {fingerprint} holds a plan",
            f"fuses that hold a plan: {listed or 'none'}",
        )
    services = frozenset(map(ServiceName, texts_in(fuse["services"])))
    default = LOSS_ACKNOWLEDGED_FOR if services else ACKNOWLEDGED_FOR
    order = Acknowledge(
        **order_options.head(given, end, default=default),
        fuse=fingerprint,
        actions=frozenset(map(ActionId, texts_in(fuse["actions"]))),
        services=services,
    )
    return order_options.give([order], given, as_json=as_json)


def start(at: str, now: datetime) -> datetime:
    """Return the time that ``--at`` gives; for a time of day, the next one.

    Raises:
        typer.BadParameter: if it is invalid or in the past.
    """
    found = typed_time.parse("--at", at, next_after=now)
    if found <= now:
        raise typer.BadParameter(f"--at {at}: this time is in the past")
    return found


def _opening(windows: Iterable[Mapping[str, Plain]], name: str) -> tuple[datetime, datetime]:
    """Return when the window ``name`` opens and closes.

    Raises:
        typer.BadParameter: if the cluster has no such window.
    """
    known = {str(window["name"]): window for window in windows}
    if name not in known:
        names = ", ".join(sorted(known)) or "none"
        raise typer.BadParameter(f"--window {name}: not found in policy.windows (it has {names})")
    since, until = str(known[name]["since"]), str(known[name]["until"])
    return datetime.fromisoformat(since), datetime.fromisoformat(until)


def matches(request: Mapping[str, Plain], name: str) -> bool:
    """Return whether ``name`` is the short id, the full id or the guest of a waiting action."""
    action = str(request["action"])
    digits = action.rpartition("/")[2]
    is_short_id = len(name) >= ID_LENGTH_MIN and digits.startswith(name)
    return is_short_id or name in {action, request["subject"]}
