"""Choose the dumps that the restore of a site takes."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Final

from qlop.model.archives.retention import Kept
from qlop.model.features.dumps import DesiredDump, part_name
from qlop.model.orders.orders import Restore
from qlop.model.orders.renames import cluster_names, former_names
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.site_restore import Comeback, OfferedDump, Restorable
from qlop.model.text.json_value import Plain, documents_in, texts_in
from qlop.model.times.local_time import local_text, utc_text

_NEVER_REPLACES: Final = "A dump at the plain level never replaces a database."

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
    left: list[str] = []
    for name, dumps in restorable.items():
        newer = [one for one in dumps if row.taken_at < one.at <= (until or one.at)]
        newer.sort(key=lambda one: one.at)
        usable = [one for one in newer if not one.problem]
        if ordered:
            usable = [one for one in usable if one.at <= ordered.get(name, row.taken_at)]
        chosen |= {
            one.name: one
            for one in _parts(usable)
            if not ordered or ordered.get(one.name) == one.at
        }
        if are_wanted or name in ordered:
            left += _left_out(row.name, newer, usable)
    first = next(iter(chosen.values()), None)
    return replace(
        row,
        dump=first.name if first is not None else "",
        dump_at=first.at if first is not None else None,
        dumps=tuple(chosen.values()),
        restores_dump=bool(ordered or (chosen and are_wanted)),
        dumps_left_out=tuple(name for name in restorable if are_wanted and name not in chosen),
        newer_rows=tuple(left),
    )


def _parts(usable: Sequence[OfferedDump]) -> list[OfferedDump]:
    """Return the newest dump, and for each of its small databases the last dump of the usual size."""
    if not usable:
        return []
    newest, parts = usable[-1], []
    for database in newest.small:
        usual = [one for one in usable if database in one.databases and database not in one.small]
        parts += [replace(one, name=part_name(one.name, database)) for one in usual[-1:]]
    has_nothing = newest.small and newest.small.keys() >= {*newest.databases} and not parts
    return [] if has_nothing else [newest, *parts]


def _left_out(
    guest: str, newer: Sequence[OfferedDump], usable: Sequence[OfferedDump]
) -> Iterator[str]:
    """Yield the newer rows that are not restored, with the command that restores them."""
    for one in usable[-1:]:
        yield from small_rows(guest, one)
    if newer[-1:] == usable[-1:]:
        return
    for one in newer[-1:]:
        copies = (_command(guest, one, name, "--as", f"{name}_newer") for name in one.databases)
        yield (
            f"The rows of the newer dump {one.name} from {utc_text(one.at)} are left out."
            f" {one.problem or 'It was not ordered.'} To try it beside the restored data:"
            f" {', '.join(copies)}"
        )


def small_rows(guest: str, dump: OfferedDump) -> Iterator[str]:
    """Yield a text for each small database of a dump, with the command that restores it."""
    for database in filter(dump.small.get, dump.databases):
        yield (
            f"The newest rows of database {database} are left out, because it is small in the dump"
            f" {dump.name} from {utc_text(dump.at)}. {dump.small[database]} If that dump is right,"
            f" run: {_command(guest, dump, database, '--replace')}"
        )


def _command(guest: str, dump: OfferedDump, database: str, *how: str) -> str:
    words = [dump.name, "--into", guest, "--at", dump.at.isoformat(), "--database", database]
    return f"`qlop restore-dump {shlex.join([*words, *how])}`"


# Find the folders in which dumps were kept before a rename.


def former_folders(inputs: PlanInput, dump: DesiredDump) -> tuple[str, ...]:
    """Return the folders with former names of the cluster, newest first.

    A ``DatabaseDump`` with the name of its service may have been renamed together with it. Its dumps
    follow only with the retention that was approved for them.
    """
    desired, renames = inputs.desired, inputs.orders.renames
    names, want = [dump.name], desired.guests.get(dump.guest)
    if want is not None and dump.name == want.service:
        taken = {one.name for one in desired.dumps}
        for name in former_names(renames, want.service):
            approved = inputs.history.retentions.get(Kept.DUMP.of(name))
            if name not in taken and approved is not None and approved.policy == dump.retention:
                names.append(name)
    clusters = cluster_names(renames, desired.cluster.name)
    return tuple(f"{cluster}/{name}" for cluster in clusters for name in names)[1:]


def offered_dumps(
    dump: DesiredDump, listed: Sequence[Mapping[str, Plain]]
) -> tuple[list[OfferedDump], list[str]]:
    """Return the dumps, and a warning for each one that may not replace databases."""
    offered, warnings = [], []
    if any(map(is_plain, listed)):
        warnings.append(
            f"--dumps loads no plain dump of {dump.name}, so its databases come from the backup."
            f" {_NEVER_REPLACES} `qlop restore-dump` restores it under a free name."
        )
    for one in listed:
        at = datetime.fromisoformat(str(one["began_at"]))
        problem = "" if one["restorable"] else str(one.get("damage") or "It is not verified.")
        if is_plain(one):
            problem = f"{problem} {_NEVER_REPLACES}".strip()
        offered.append(
            OfferedDump(
                name=dump.name,
                at=at,
                doubt="".join(texts_in(one.get("flaws"))[:1]),
                problem=problem,
                databases=tuple(texts_in(one.get("databases"))),
                small=small_in(one),
            )
        )
        if problem and not is_plain(one):
            when = local_text(at, dump.schedule.zone)
            warnings.append(f"--dumps leaves out the dump {dump.name} from {when}: {problem}")
    return offered, warnings


def is_plain(dump: Mapping[str, Plain]) -> bool:
    """Return whether a listed dump has the plain level."""
    return dump.get("level") == "plain"


def instead_of_replacing(database: str) -> str:
    """Return how a person restores a database of a plain dump whose name is taken."""
    copy = shlex.join(["--database", database, "--as", f"{database}_restored"])
    name = database.replace("`", "``")
    return (
        f"{_NEVER_REPLACES} Restore it beside the existing one, without --replace: `{copy}`."
        " To get it back under its own name, check that copy and stop the application. Then delete"
        " the existing database with its newer rows, and restore the same dump without --as:"
        f" DROP DATABASE `{name}`;"
    )


def small_in(dump: Mapping[str, Plain]) -> dict[str, str]:
    """Return the small databases of a listed dump."""
    return {
        str(one["name"]): str(one["reason"]) for one in documents_in(dump.get("small_databases"))
    }
