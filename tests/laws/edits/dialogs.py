"""The oracle *dialogs*: after an edit in PVE qlop writes nothing and asks, and both answers work.

A sequence has the form of ``keep``. Each edit is made twice: an approval undoes the first one, and
an import keeps the second one.
"""

import re
from collections.abc import Iterator

from tests.laws.edits import drawing, facts, keep, manifests, steps
from tests.laws.edits.keep import require
from tests.laws.edits.oracles import LawError
from tests.laws.edits.site import Site, first_manifest
from tests.laws.edits.table import CONTAINER, ROWS, Row
from tests.laws.support import closed_loop

NOT_EDITED = {
    "cipassword env.MODE env.TOKEN": "an import writes no secret; see UNDONE_ONLY",
    "lxc unprivileged arch efidisk0.efitype efidisk0.pre-enrolled-keys tpmstate0.version"
    " rootfs.quota mp#.quota mp#.shared": "no dialog changes it in these guests",
    "power serial mp#.file": "it has a sequence of its own",
}
"""The facts of ``table`` from which no sequence is derived."""
_STAYS = re.compile(
    r"edit (\w+\.(size|storage)=|(scsi|virtio|sata|mp|efidisk|tpmstate)\d+=)|move "
)
"""qlop never shrinks, moves or removes a disk. So it names these edits, and has nothing to ask."""
_NOTES = re.compile(r"append |edit description=")
"""Edited notes stay without a question, and are kept only on request."""
_REQUIRED = re.compile(
    r"\.(size|storage|file|mac|model|name|mp|path|mapping|host|dirid|bridge)$|hostname"
)
"""The dialogs don't let people clear these."""


def of_rows(kind: str) -> Iterator[str]:
    """Yield for each key a sequence that changes its value, removes it, and adds it."""
    excused = " ".join(NOT_EDITED).split()
    for row in ROWS[kind]:
        is_other_disk = row.key in {"disks.*.volume", "disks.*.hostPath"}
        is_read_only = (kind, row.fact) == (CONTAINER, "ostype")
        if row.fact and row.fact not in excused and not (is_other_disk or is_read_only):
            yield "; ".join((kind, *_of_row(first_manifest(kind), row)))


def _of_row(spec: manifests.Spec, row: Row) -> Iterator[str]:
    one, other, *_ = manifests.choices(row)
    if row.fact.endswith(".storage"):
        one, other = other, one
    yield (commit := drawing.setting(spec, row, one, 1))
    key, is_listed, _ = row.key.partition(".*.")
    slot = [*manifests.slots(manifests.edited(spec, commit), key)][:2][-1] if is_listed else ""
    number = re.sub(r"\D", "", slot)
    fact = row.fact.replace("drive#", slot).replace("#", number)
    first, second = (
        manifests.stored(row, manifests.parsed(text.replace("#", number))) for text in (one, other)
    )
    values = [second] if _REQUIRED.search(fact) else [second, "", first]
    # The dialogs delete a value that is the default.
    values = [*dict.fromkeys("" if one == row.default else one for one in values)]
    yield from (f"edit {fact}={value}" for value in values)


def needs_stop(sequence: str) -> bool:
    """Return whether PVE moves the volume of a sequence only while the guest is off."""
    return bool(re.search(r"edit (rootfs|mp\d|tpmstate0)\.storage", sequence))


def edits_in(sequence: str) -> list[str]:
    return [one for one in sequence.split("; ")[1:] if one.split()[0] not in manifests.EDITS]


def _is_left_to_people(site: Site, step: str) -> bool:
    """Return whether an import has taken the key out, because no value says that it is unset."""
    fact = step.partition(" ")[2].partition("=")[0]
    was_named = any(fact in manifests.wanted(one, 1) for one in site.commits)
    is_ignored = manifests.value_at(site.spec, f"changes.fields.{fact}") == "ignore"
    return is_ignored or (was_named and fact not in manifests.wanted(site.spec, 1))


async def _edit(site: Site, step: str) -> bool:
    """Make an edit, and return whether it has changed the guest."""
    before, first = keep.state(site), len(site.log)
    await keep.in_pve(site, step)
    edited = keep.state(site)
    await site.settle()
    calls = [one for one in site.log[first:] if re.match(r"    (POST|PUT|DELETE) ", one)]
    if not keep.guests_of(site)[0].is_running:  # This only checks that the snippets exist.
        calls = [one for one in calls if not one.endswith("/cloudinit {}")]
    require(not calls, f"after {step}, qlop has sent {calls}")
    plan = site.daemon.last.plan
    if _NOTES.match(step):
        require(keep.is_calm(site), f"the guest does not match after {step}")
        require(keep.state(site) == edited, f"{step} does not stay")
    elif edited != before and not _is_left_to_people(site, step):
        require(any(one.open for one in plan.by_hand), f"{step} is not named")
        is_asked = any(one.is_by_hand for one in plan.awaiting_approval)
        require(is_asked or _STAYS.match(step), f"qlop does not ask about {step}")
    return edited != before


async def _undo(site: Site, before: dict[int, facts.Facts], step: str) -> None:
    named = manifests.wanted(site.spec, 1).keys()
    await keep.approve_all(site)
    if not keep.is_calm(site):  # Only root sets some options.
        await steps.take(site, "remedy")
        await keep.approve_all(site)
    for vmid, now in keep.state(site).items():
        left = named & facts.differing(before[vmid], now)
        require(not left, f"an approval does not undo {step}: {left}")


async def _keep(site: Site, step: str) -> None:
    edited, patch = keep.state(site), keep.run_import(site, [])
    require(patch.diff and patch.is_complete, f"{step} is not kept: {patch.problem} {patch.notes}")
    await site.settle()
    keep.require_same(keep.off_at_boot(edited, patch), site, f"after the import of {step}")
    if keep.awaits_start(site):
        await keep.in_pve(site, "reboot")
        await site.settle()
    left = [(one.verdict, one.warnings) for one in site.subjects]
    require(keep.is_calm(site) and not left[0][1], f"after the import of {step}: {left}")
    require(not any(one.open for one in site.daemon.last.plan.by_hand), f"{step} is still open")


async def _story(site: Site, taken: list[str], edits: list[str], *, keeps: bool) -> int:
    await keep.commit_first(site, [], taken)
    require(keep.is_calm(site), "the first commit is held")
    made = 0
    for step in edits:
        before = keep.state(site)
        if not await _edit(site, step):
            continue  # PVE has refused it.
        made += 1
        if _is_left_to_people(site, step):
            continue
        if _NOTES.match(step) and "description" not in site.spec:
            continue
        if not (_STAYS.match(step) or _NOTES.match(step)):
            await _undo(site, before, step)
            require(await _edit(site, step), f"an approval does not undo {step}")
        if keeps:
            await _keep(site, step)
    return made


def play(sequence: str, *, is_stopped: bool = False, keeps: bool = True) -> int:
    """Return how many edits PVE has accepted. A ``LawError`` has the log."""
    start, *taken = sequence.split("; ")
    site, made = Site(start, ()), []
    taken = ["set power stopped"] * is_stopped + taken

    async def story() -> None:
        try:
            made.append(await _story(site, taken, edits_in(sequence), keeps=keeps))
        finally:
            await site.daemon.stop()

    try:
        closed_loop.run(story())
    except LawError as error:
        error.add_note("\n".join(site.log))
        raise
    return made[0]
