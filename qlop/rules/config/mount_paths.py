"""Keep each path of a container for one volume. PVE mounts a second volume over the first."""

from collections.abc import Iterator

from qlop.model.desired.change_policy import UNUSED_GUEST_POLICY
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.device import mount_path
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.verdict import Held, Hold
from qlop.rules.config.config_diff import ConfigDiff


def hold_back(diff: ConfigDiff, want: DesiredGuest, have: GuestConfig) -> None:
    """Hold each mount point whose new path is not free after this write."""
    while diff.set and (found := next(_collisions(diff, want, have), None)):
        slot, other, path = found
        remedy = f"Change the path of {other} first, or write another path for {slot}."
        diff.hold_back({slot}, _held(_taken_text(slot, other, path), remedy))


def _collisions(
    diff: ConfigDiff, want: DesiredGuest, have: GuestConfig
) -> Iterator[tuple[str, str, str]]:
    written = {slot: path for slot, path in _wanted(want).items() if slot in diff.set}
    after, now = _next(have) | written, _now(have)
    for slot, path in written.items():
        if path not in {now.get(slot), _next(have).get(slot)}:
            yield from ((slot, one, path) for one in after if one != slot and after[one] == path)


def taken(
    want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Iterator[tuple[str, Held | None]]:
    """Yield the mount points whose path belongs to another volume, with the reason to show.

    PVE mounts a new volume at once, but frees a path only at the next start. A guest that is being
    set up gets the volume with its next write, so nothing is shown.
    """
    wanted, now, later = _wanted(want), _now(have), _next(have)
    for slot, path in wanted.items():
        others = [one for one in now if one != slot and path in {now[one], later.get(one)}]
        if not others or path in {now.get(slot), later.get(slot)}:
            continue
        other, message = others[0], _taken_text(slot, others[0], path)
        if other not in wanted:
            keep = f"To keep that volume, write slot: {other} for {path}."
            yield slot, _held(message, f"{keep} {_detach(guest, have, other)}")
        elif slot not in now:
            remedy = f"No action needed: {slot} is added when {other} is at {wanted[other]}."
            is_unused = want.change_policy is UNUSED_GUEST_POLICY
            yield slot, None if is_unused else _held(message, remedy)


def of_clone(want: DesiredGuest, template: GuestConfig) -> Iterator[Held]:
    """Yield a hold for each declared path at which another volume of the template would stay."""
    wanted = _wanted(want)
    for slot, path in _next(template).items():
        if slot not in wanted and path in wanted.values():
            message = f"The template already has {slot} at {path}."
            yield _held(message, f"Write slot: {slot} for {path}, or another path.")


def covered(want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> Iterator[Held]:
    """Yield a hold for each path that has two volumes, now or after the next start."""
    if guest.kind is GuestKind.VM:
        return
    pairs = {
        (one, two): path
        for paths in (_now(have), _next(have))
        for one, path in paths.items()
        for two in paths
        if (len(one), one) < (len(two), two) and paths[two] == path
    }
    wanted, now = _wanted(want), _now(have)
    for (one, two), path in sorted(pairs.items()):
        names = " and ".join(f"{slot} ({have.attached[slot].volume})" for slot in (one, two))
        if moving := [slot for slot in (one, two) if now[slot] != path]:
            message = f"After the next start, {names} would both be at {path}."
            yield _held(message, revert_text(guest, moving))
            continue
        spare = one if one not in wanted and (two in wanted or one not in have.disks) else two
        yield _held(
            f"{names} are both at {path}, so one volume hides the other.",
            "Both may have data. To see both, declare each with its slot and its own path."
            f" {_detach(guest, have, spare)}",
        )


def revert_text(guest: ObservedGuest, slots: list[str]) -> str:
    """Return how to discard the pending changes of some slots."""
    tool = "qm" if guest.kind is GuestKind.VM else "pct"
    command = f"{tool} set {guest.vmid} --revert {','.join(slots)}"
    return f"To discard the pending change, run on {guest.node}: `{command}`."


def _detach(guest: ObservedGuest, have: GuestConfig, slot: str) -> str:
    commands = [f"`pct set {guest.vmid} --delete {slot}`"] if slot in have.disks else []
    if commands and have.options.get("protection") == "1":
        off, on = (f"`pct set {guest.vmid} --protection {flag}`" for flag in "01")
        commands = [off, *commands, on]
    if guest.power is not Power.STOPPED:
        commands.append(f"`pct reboot {guest.vmid}`")
    if not commands:
        return f"The next start detaches {slot}."
    return f"To detach {slot}, run on {guest.node}: {', then '.join(commands)}."


def _taken_text(slot: str, other: str, path: str) -> str:
    return f"{slot} not changed: {other} is at {path}, and one volume would hide the other."


def _wanted(want: DesiredGuest) -> dict[str, str]:
    return {one.slot: path for one in want.disks if (path := mount_path(one.properties))}


def _now(have: GuestConfig) -> dict[str, str]:
    disks = sorted(have.attached.items())
    return {slot: path for slot, one in disks if (path := mount_path(one.properties))}


def _next(have: GuestConfig) -> dict[str, str]:
    disks = sorted(have.disks.items())
    return {slot: path for slot, one in disks if (path := mount_path(one.properties))}


def _held(message: str, remedy: str) -> Held:
    return Held(reason=Hold.DATA_LOSS, message=message, remedy=remedy)
