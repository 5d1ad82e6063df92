"""Choose the dumps that the restore of a site takes."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from qlop.model.features.dumps import DesiredDump
from qlop.model.local_time import local_text
from qlop.model.orders import Restore
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.site_restore import Comeback, OfferedDump, Restorable
from qlop.model.renames import cluster_names, former_names
from qlop.model.retention import Kept
from qlop.text.json_value import Plain, texts_in

# Choose the dumps that follow the backup of a guest: one of each of its DatabaseDumps.


def added(
    row: Comeback,
    restorable: Restorable,
    *,
    until: datetime | None,
    are_wanted: bool,
    given: Restore | None,
) -> Comeback:
    """Return ``row`` with the newest dumps after its backup, or with those of the order ``given``."""
    assert row.taken_at is not None, "the guest has a backup"
    ordered = given.dumps if given is not None else {}
    chosen = {name: OfferedDump(name=name, at=at) for name, at in ordered.items()}
    for name, dumps in restorable.items():
        newer = [one for one in dumps if row.taken_at < one.at <= (until or one.at)]
        if ordered:
            newer = [one for one in newer if one.at == ordered.get(name)]
        if newer:
            chosen[name] = max(newer, key=lambda one: one.at)
    first = next(iter(chosen.values()), None)
    return replace(
        row,
        dump=first.name if first is not None else "",
        dump_at=first.at if first is not None else None,
        dumps=tuple(chosen.values()),
        restores_dump=bool(ordered or (chosen and are_wanted)),
        dumps_left_out=tuple(name for name in restorable if are_wanted and name not in chosen),
    )


# Find the folders in which dumps were kept before a rename.


def former_folders(source: PlanInput, dump: DesiredDump) -> tuple[str, ...]:
    """Return the folders with former names of the cluster, newest first.

    A ``DatabaseDump`` with the name of its service may have been renamed together with it. Its dumps
    follow only with the retention that was approved for them.
    """
    desired, renames = source.desired, source.orders.renames
    names, want = [dump.name], desired.guests.get(dump.guest)
    if want is not None and dump.name == want.service:
        taken = {one.name for one in desired.dumps}
        for name in former_names(renames, want.service):
            approved = source.history.retentions.get(Kept.DUMP.of(name))
            if name not in taken and approved is not None and approved.policy == dump.retention:
                names.append(name)
    clusters = cluster_names(renames, desired.cluster.name)
    return tuple(f"{cluster}/{name}" for cluster in clusters for name in names)[1:]


def offered_dumps(
    dump: DesiredDump, listed: Sequence[Mapping[str, Plain]]
) -> tuple[list[OfferedDump], list[str]]:
    """Return the dumps that may replace databases, and a warning for each other one."""
    offered, warnings = [], []
    for one in listed:
        at = datetime.fromisoformat(str(one["began_at"]))
        if one["restorable"] and not one.get("small"):
            doubt = "".join(texts_in(one.get("flaws"))[:1])
            offered.append(OfferedDump(name=dump.name, at=at, doubt=doubt))
            continue
        reason = one.get("damage") or one.get("small") or "It is not verified."
        when = local_text(at, dump.schedule.zone)
        text = f"--dumps leaves out the dump {dump.name} from {when}: {reason}"
        command = f'qlop restore-dump {dump.name} --into {dump.guest} --at "{when}" --replace'
        warnings.append(f"{text} To use it later: `{command}`" if one["restorable"] else text)
    return offered, warnings
