"""Check that a server can be copied into a guest. Neither machine is changed."""

from collections.abc import Iterable, Iterator
from ipaddress import IPv4Address

from qlop.moving_in import databases, file_rules, machine
from qlop.moving_in.failure import CopyError
from qlop.moving_in.machine import Facts, Machine
from qlop.moving_in.server_record import Addresses, Database, Engine, Request, ServerRecord, Target

_CRON = ("cron.service", "crond.service", "anacron.timer")
_PACKAGES = {"rsync": "rsync", "systemctl": "systemd", "arping": "iputils-arping"}
_DUMP_PROGRAMS = {Engine.POSTGRESQL: "pg_dump", Engine.MARIADB: "mariadb-dump"}


async def checked_record(
    request: Request,
    target: Target,
    machines: tuple[Machine, Machine],
    earlier: ServerRecord | str,
) -> tuple[ServerRecord, list[str]]:
    """Return the record of a copy, and notes for the person.

    ``earlier`` is the record of the last run for this guest, or else an id for the new copy.

    Raises:
        CopyError: with all obstacles that were found.
    """
    source, guest = machines
    old, new = await source.facts([*request.units, *_CRON]), await guest.facts()
    running = await source.databases(old, request.units)
    servers = running if request.is_whole else await _dumpable(source, old)
    copy_id = earlier if isinstance(earlier, str) else earlier.id
    before = earlier if isinstance(earlier, ServerRecord) and new.copy_id else None
    mounts = {
        *file_rules.local_mounts(old.mounts, request.paths),
        *(before.mounts if before else ()),
    }
    timers = [one for one in request.units if one.endswith(".timer")]
    schedulers = tuple(dict.fromkeys([*(one for one in _CRON if one in old.active), *timers]))
    not_of_application = {*schedulers, *(one.unit for one in servers)}
    record = ServerRecord(
        id=copy_id,
        request=request,
        guest=target,
        source_macs=old.macs,
        mounts=tuple(
            sorted(one for one in mounts if not file_rules.is_within(one, request.excluded))
        ),
        units=tuple(one for one in request.units if one not in not_of_application),
        schedulers=schedulers,
        databases=servers,
        addresses=addresses(request, old, new) if request.spare_address else None,
        is_used=new.is_used,
    )
    found = [*obstacles(record, old, new), *undumped_obstacles(record, running)]
    if found := [*found, *(changes(before, record) if before else ())]:
        raise CopyError("\n".join(found))
    if missing := {*request.paths} - {*await source.do("real_folders", *request.paths)}:
        raise CopyError(
            f"{min(missing)} is not a folder on {source.name}, or contains a link. Give its real path."
        )
    await _check_virtual_mounts(request, source, old, new)
    losses = [] if request.is_whole else await _check_dumps(record, source, guest, new)
    if before is None:
        await _check_empty(record, guest, new)
    owners = [] if request.is_whole else await _check_owners(record, machines, old, new)
    if record.addresses is not None:
        await source.do("require_free", record.addresses.source_device, record.addresses.spare)
    return record, [*notes(record, old), *owners, *losses]


def addresses(request: Request, old: Facts, new: Facts) -> Addresses:
    """Return how the address moves at which qlop has reached the source.

    Raises:
        CopyError: if it can't move.
    """
    instead = "Or use --keep-address, and change the DNS name yourself."
    moved = next((one for one in old.addresses if str(one.address.ip) == old.reached_at), None)
    if moved is None or moved.is_from_dhcp:
        raise CopyError(
            f"{old.reached_at} is not a fixed IPv4 address. Give the source a fixed address. {instead}"
        )
    network, spare = moved.address.network, IPv4Address(request.spare_address)
    beside = next((one for one in new.addresses if one.address.network == network), None)
    if beside is None:
        raise CopyError(
            f"The guest has no address in {network}. Give it one in its manifest. {instead}"
        )
    taken = {
        network[0],
        network[-1],
        *(one.address.ip for one in (*old.addresses, *new.addresses)),
    }
    if spare not in network or spare in taken:
        raise CopyError(f"--spare-address {spare} must be an unused address in {network}.")
    return Addresses(
        moved=str(moved.address),
        spare=f"{spare}/{network.prefixlen}",
        source_device=moved.device,
        guest_device=beside.device,
    )


def obstacles(record: ServerRecord, old: Facts, new: Facts) -> Iterator[str]:
    """Yield why the source with the facts ``old`` can't be copied into the guest."""
    request, name = record.request, record.guest.name
    if {one.lower() for one in record.guest.macs} & {*old.macs}:
        yield f"{request.host} is guest {name} itself."
    for title, facts in ((request.host, old), (name, new)):
        if facts.copy_id not in {"", record.id}:
            yield f"{title} is part of another copy: it has /var/lib/qlop-copy. See docs/adopting.md#move-servers-in."
        yield from _missing_programs(record, title, facts)
    if request.is_whole and old.system != new.system:
        yield (
            f"The source runs {old.system}, but the guest runs {new.system}. Create the guest from"
            " the same system, or copy only data with --path."
        )
    engines = [one.engine.value for one in record.databases if not request.is_whole]
    if len(engines) != len({*engines}):
        yield "The source runs two database servers of the same kind. qlop can dump only one: stop the other, or copy without --path."
    names = (*engines, *(["mysql"] if "mariadb" in engines else []))
    for unit in request.units:
        if unit not in old.active:
            yield f"Unit {unit} is not active on {request.host}. Check its name: `systemctl list-units`."
        elif unit.startswith(names):
            yield f"qlop stops {unit} itself, after its dump. Remove --stop {unit}."
    yield from _mount_obstacles(request, old, new)
    if request.is_whole:
        yield from _database_obstacles(record, new)


def undumped_obstacles(record: ServerRecord, running: Iterable[Database]) -> Iterator[str]:
    """Yield why a server without a dump would not arrive in the guest with its files."""
    request, dumped = record.request, {one.folder for one in record.databases}
    for one in (one for one in running if one.folder not in dumped):
        about = f"qlop can't dump the {one.engine.value} server in {one.folder}"
        named = (*request.paths, *request.excluded)
        if not file_rules.is_within(one.folder, named):
            yield (
                f"{about}, and no --path has this folder. To copy its files, add --path {one.folder},"
                f" or copy without --path. To leave its data behind, add --exclude {one.folder}."
            )
        if one.unit not in request.units:
            yield f"{about}, so it must stop for the switch. Add --stop {one.unit}."


def _database_obstacles(record: ServerRecord, new: Facts) -> Iterator[str]:
    for database in record.databases:
        for mount in file_rules.foreign_mounts(new.mounts, database.paths):
            yield (
                f"{database.unit} has data on {mount}, a {new.mounts[mount]} mount in the guest."
                " Unmount it there: the guest needs its own copy of this data."
            )


def _mount_obstacles(request: Request, old: Facts, new: Facts) -> Iterator[str]:
    skipped = (*request.excluded, *file_rules.foreign_mounts(old.mounts, request.paths))
    for mount in file_rules.foreign_mounts(new.mounts, request.paths):
        if not file_rules.is_within(mount, skipped):
            yield f"{mount} is a {new.mounts[mount]} mount in the guest. Unmount it, or add --exclude {mount}."
    for mount in file_rules.foreign_mounts(old.mounts, request.paths):
        if any(file_rules.is_within(path, [mount]) for path in request.paths):
            yield f"{mount} is a {old.mounts[mount]} mount on the source. Mount it in the guest instead."


def changes(before: ServerRecord, record: ServerRecord) -> Iterator[str]:
    """Yield differences to the first run, which has checked the guest for data."""
    first, request = before.request, record.request
    if not {*before.source_macs} & {*record.source_macs}:
        yield f"Guest {record.guest.name} has a copy of another machine ({first.host}). Use a new guest."
    if first.paths != request.paths or not {*first.excluded} <= {*request.excluded}:
        options = [f"--path {one}" for one in first.paths] + [
            f"--exclude {one}" for one in first.excluded
        ]
        yield f"This copy was started with these options: {' '.join(options)}. Repeat these options, or use a new guest."
    running = {(one.engine, one.folder) for one in record.databases}
    for one in before.databases:
        if (one.engine, one.folder) not in running:
            yield f"The {one.engine.value} server of the source is no longer running in {one.folder}. Start it."


def _missing_programs(record: ServerRecord, title: str, facts: Facts) -> Iterator[str]:
    needed = {"rsync", "systemctl"}
    if title == record.request.host or not record.request.is_whole:  # Otherwise they are copied.
        if record.addresses:
            needed.add("arping")
    if missing := sorted(_PACKAGES[name] for name in needed - facts.programs):
        yield f"Programs are missing on {title}. Run there: apt-get install {' '.join(missing)}"


async def _check_virtual_mounts(request: Request, source: Machine, old: Facts, new: Facts) -> None:
    """Check that no mount of the guest hides files of the source."""
    paths = request.paths
    skipped = (
        *request.excluded,
        *file_rules.foreign_mounts(old.mounts, paths),
        *file_rules.virtual_mounts(old.mounts, paths),
    )
    for mount in file_rules.virtual_mounts(new.mounts, paths):
        if not file_rules.is_within(mount, skipped) and await source.do("some_files", mount):
            raise CopyError(
                f"{mount} is a {new.mounts[mount]} mount in the guest, but has files on the source."
                f" Unmount it, or add --exclude {mount}."
            )


async def _dumpable(host: Machine, facts: Facts) -> tuple[Database, ...]:
    servers = await host.databases(facts)
    return tuple(one for one in servers if _DUMP_PROGRAMS.get(one.engine) in facts.programs)


async def _check_dumps(
    record: ServerRecord, source: Machine, guest: Machine, new: Facts
) -> list[str]:
    """Check that qlop can log in to each server that it dumps. Return what the dumps lose."""
    losses = []
    for database in record.databases:
        names = await source.do("database_names", database.engine.value)
        if names and database.engine is Engine.MARIADB:
            await source.do("try_dump", *names)
        if not any(one.engine is database.engine for one in await _dumpable(guest, new)):
            raise CopyError(
                f"The source runs {database.engine.value}, but guest {guest.name} does not. Install and start it there."
            )
        losses += await databases.other_settings(database.engine, source, guest)
        losses += await databases.losses(database.engine, source)
    return losses


async def _check_owners(
    record: ServerRecord, machines: tuple[Machine, Machine], old: Facts, new: Facts
) -> list[str]:
    """Check that no file goes to another account. rsync keeps the number of an unknown owner."""
    source, guest = machines
    filters = file_rules.copy_filters(record, old.mounts, new.mounts)
    owners = await source.do("owners", *filters, *record.request.paths)
    lines = await guest.do("missing_owners", *owners)
    found = machine.parsed(guest.name, parse_missing_owners, lines)
    if wrong := [text for text, is_taken in found if is_taken]:
        raise CopyError("\n".join(wrong))
    return [text for text, _ in found]


def parse_missing_owners(lines: list[str]) -> list[tuple[str, bool]]:
    """Return a message for each owner that the guest lacks, and whether another has its number."""
    found = []
    for text in lines:
        kind, number, name, other = text.split(":")
        noun, command = {"passwd": ("user", "useradd -N"), "group": ("group", "groupadd")}[kind]
        result = f" They would belong to {other} there." if other else ""
        remedy = f"Run in the guest: {command} {name}" if name else "Give them another owner."
        if name or other:
            about = f"Files belong to {noun} {name or number}, which the guest lacks."
            found.append((f"{about}{result} {remedy}", bool(other)))
    return found


async def _check_empty(record: ServerRecord, guest: Machine, facts: Facts) -> None:
    paths, servers = record.request.paths, await _dumpable(guest, facts)
    skipped = [
        *file_rules.foreign_mounts(facts.mounts, paths),
        *file_rules.lost_and_found(facts.mounts, paths),
        *(path for one in servers for path in one.paths),
    ]
    found = await guest.do("some_files", *file_rules.data_filters(record, skipped), *paths)
    # The files of databases are overwritten even if they are excluded.
    overwritten = [one for one in record.database_paths if one not in skipped]
    if overwritten and record.request.is_whole and not found:
        found = await guest.do("some_files", *overwritten)
    for one in servers:
        found += [
            f"database {name}" for name in await guest.do("database_names", one.engine.value)
        ]
    if found:
        raise CopyError(
            f"Guest {guest.name} holds data, so nothing is copied: {', '.join(found)}.\n"
            "Use a new guest. Or keep these files with --exclude, or delete them yourself."
        )


def notes(record: ServerRecord, old: Facts) -> Iterator[str]:
    """Yield each file system that is not copied, and what else a person must know."""
    paths, excluded = record.request.paths, record.request.excluded
    for mount in file_rules.foreign_mounts(old.mounts, paths):
        yield f"Not copied: {mount} ({old.mounts[mount]}). Mount it in the guest yourself."
    for mount in file_rules.virtual_mounts(old.mounts, paths):
        yield f"Not copied: {mount} ({old.mounts[mount]}). If it has data, copy that yourself."
    for mount in file_rules.local_mounts(old.fstab, paths):
        if mount not in old.mounts and not file_rules.is_within(mount, excluded):
            yield f"Not copied: {mount} is in /etc/fstab, but is not mounted. To copy it, mount it."
    if any(old.mounts.get(one) == "btrfs" for one in ("/", *record.mounts)):
        yield "Each subvolume and snapshot of btrfs is copied in full. To leave one out, use --exclude."
    if len(old.database_processes) > len(record.databases):
        names = ", ".join(sorted(old.database_processes))
        yield f"Running database servers: {names}. Each one that is not named above needs --stop. Its files are copied{'' if record.request.is_whole else ' only if they are inside a --path'}."
