"""Create, change and list backup jobs (``jobs.cfg``), and show which guests they include.

It follows ``PVE/API2/Backup.pm``, ``PVE/API2/Cluster/BackupInfo.pm`` and ``PVE/VZDump.pm``
(pve-manager). A job contains only VMIDs. If a guest is deleted without ``purge``, its VMID stays
in the job, and the job backs up the next guest with this VMID.
"""

import datetime as dt
import hashlib
from collections.abc import Iterator, Mapping

from pvesim.backup import archives
from pvesim.core import calendar_event
from pvesim.core.access import denied
from pvesim.core.call import Call, Handlers
from pvesim.core.engine import World
from pvesim.core.state import Guest, JobState, Kind
from pvesim.guests import drives
from pvesim.messages import ApiError, Row, bad_parameters
from pvesim.outside import Json
from pvesim.qemu import options as qemu_options
from pvesim.qemu.config import split_list

_FILE = "file-jobs_cfg"
_NUMBERS = {"enabled", "all", "protected", "repeat-missed", "ionice", "bwlimit", "zstd", "pigz"}
_NUMBERS |= {"remove", "stop", "maxfiles"}
_IN_CRON = "starttime"
"""Only the jobs in ``vzdump.cron`` have this option. An edit moves them to ``jobs.cfg``."""
_OBJECTS = {"prune-backups": "keep-all", "performance": "", "fleecing": "enabled"}
"""Options that are objects in answers, and the key that their text may omit."""
_NEVER_DELETED = {"id", "schedule", "starttime", "dow", "enabled", "delete"}
_ALL_DAYS = "mon,tue,wed,thu,fri,sat,sun"
_ROOT_ONLY = ("tmpdir", "dumpdir", "script", "job-id")


def _in_file_lock(errors: Mapping[str, str]) -> ApiError:
    """Return a parameter error that occurs under the lock of ``jobs.cfg``. PVE answers 500."""
    lines = "\n".join(f"{name}: {text}" for name, text in errors.items())
    return ApiError(f"400 Parameter verification failed.\n{lines}")


def _row(call: Call, job_id: str) -> Row:
    row: Row = {"id": job_id, "type": "vzdump"}
    for key, value in call.world.jobs[job_id].items():
        row[key] = int(value) if key in _NUMBERS else value
        if key in _OBJECTS:
            parts: Row = dict(drives.parse(value, _OBJECTS[key]))
            if "enabled" in parts:
                parts["enabled"] = int(str(parts["enabled"]))
            row[key] = parts
    if row.pop(_IN_CRON, None) is not None:
        del row["type"]
        row["enabled"] = row["enabled"] or ""  # Perl's false (``parse_vzdump_cron_config``).
    return row


def add_to_cron(world: World, time: str, options: Mapping[str, str]) -> str:
    """Add a daily job to ``vzdump.cron``, as PVE did before 7.1, and return its id."""
    calendar_event.check(time)
    digest = hashlib.sha1(repr(world.jobs).encode(), usedforsecurity=False).hexdigest()
    job_id = f"{digest}:{sum(_IN_CRON in job for job in world.jobs.values()) + 1}"
    world.jobs[job_id] = {"enabled": "1", **options, "schedule": time, _IN_CRON: time}
    return job_id


def listing(call: Call) -> Json:
    """Answer ``GET /cluster/backup``."""
    rows: list[Json] = []
    for job_id, job in call.world.jobs.items():
        row = _row(call, job_id)
        due = calendar_event.parse(job["schedule"]).after(call.world.stamp())
        if due is not None and _IN_CRON not in job:
            row["next-run"] = int(due)
        rows.append(row)
    return rows


def read(call: Call) -> Json:
    """Answer ``GET /cluster/backup/{id}``."""
    return _row(call, _known(call))


def _known(call: Call) -> str:
    job_id = call.params["id"]
    if job_id not in call.world.jobs:
        raise bad_parameters({"id": f"No such job '{job_id}'"})
    return job_id


def create(call: Call) -> Json:
    """Answer ``POST /cluster/backup``."""
    world = call.world
    given = {key: value for key, value in call.params.items() if key != "id"}
    check_rights(call, given)
    if "dumpdir" not in given:
        call.demand(f"/storage/{given.get('storage', 'local')}", "Datastore.Allocate")
    _check_pool(call)
    _take_schedule(call, given, is_required=True)
    job_id = call.text("id") or qemu_options.new_uuid(world)
    world.need_quorum(_FILE)
    if job_id in world.jobs:
        raise ApiError(f"Job '{job_id}' already exists")
    _check_selection(given, is_whole=True)
    world.jobs[job_id] = {"enabled": "1", **given}
    _note_schedule(call, job_id)
    world.wrote_file("jobs.cfg")
    return None


def check_rights(call: Call, given: Mapping[str, str]) -> None:
    """Refuse options that the caller may not set (``assert_param_permission_common``)."""
    for option in _ROOT_ONLY:
        if option in given and not call.who.is_root:
            raise bad_parameters({option: "Only root may set this option."})
    if {"bwlimit", "ionice", "performance"} & set(given):
        call.demand("/", "Sys.Modify")
    if storage := drives.parse(given.get("fleecing", ""), "enabled").get("storage"):
        call.demand(f"/storage/{storage}", "Datastore.AllocateSpace")


def _check_pool(call: Call) -> None:
    if (pool := call.get("pool")) is None:
        return
    if pool not in call.world.pools:
        raise denied(f"pool '{pool}' does not exist")
    call.demand(f"/pool/{pool}", "VM.Backup")


def _take_schedule(call: Call, given: dict[str, str], *, is_required: bool) -> None:
    """Replace ``starttime`` and ``dow`` of older versions by a schedule."""
    calendar_event.check(call.get("schedule"))
    time, days = given.pop("starttime", None), given.pop("dow", "")
    if time is not None and "schedule" in given:
        raise bad_parameters({"starttime": "'starttime' and 'schedule' cannot both be set"})
    if time is not None:
        chosen = ",".join(split_list(days))
        given["schedule"] = time if chosen in {"", _ALL_DAYS} else f"{chosen} {time}"
    elif "schedule" not in given and is_required:
        raise bad_parameters({"schedule": "neither 'starttime' nor 'schedule' were set"})


def _check_selection(job: dict[str, str], *, is_whole: bool) -> None:
    """Refuse a job without guests or with two selections, and unknown words in its notes.

    It follows ``verify_vzdump_parameters`` in ``PVE/VZDump.pm``.
    """
    if job.get("vmid"):
        for option in ("all", "exclude", "pool"):
            if job.get(option) not in {None, "", "0"}:
                raise _in_file_lock({option: "option conflicts with option 'vmid'"})
    try:
        archives.check_notes(job.get("notes-template", ""))
    except ApiError as error:
        raise _in_file_lock(error.errors or {}) from error
    if "exclude" in job and "pool" not in job:
        job["all"] = "1"
    if is_whole and not any(job.get(name) for name in ("vmid", "all", "pool", "stop")):
        raise _in_file_lock({"vmid": "property is missing"})


def update(call: Call) -> Json:
    """Answer ``PUT /cluster/backup/{id}``."""
    world, job_id = call.world, call.params["id"]
    given = {key: value for key, value in call.params.items() if key not in {"id", "delete"}}
    dropped = split_list(call.text("delete"))
    check_rights(call, given)
    check_rights(call, dict.fromkeys(dropped, ""))
    if "storage" in given or "storage" in dropped:
        call.demand(f"/storage/{given.get('storage', 'local')}", "Datastore.Allocate")
    _check_pool(call)
    _take_schedule(call, given, is_required=False)
    world.need_quorum(_FILE)
    if not given and not dropped:
        raise ApiError("no options specified")
    _check_selection(given, is_whole=False)
    if job_id not in world.jobs:
        raise ApiError("no such vzdump job")
    stored = {key: value for key, value in world.jobs[job_id].items() if key != _IN_CRON}
    if "dumpdir" in stored and not call.who.is_root:
        raise ApiError(
            "only root@pam may edit jobs with a 'dumpdir' option. at "
            "/usr/share/perl5/PVE/API2/Backup.pm line 85."
        )
    used = f"/storage/{stored.get('storage', 'local')}"
    if not call.may(used, "Datastore.Allocate"):
        raise ApiError(f"403 Permission check failed ({used}, Datastore.Allocate)")
    for option in dropped:
        if option in _NEVER_DELETED or option not in {*_options(call), *stored}:
            raise _in_file_lock({"delete": f"unknown option '{option}'"})
        stored.pop(option, None)
    stored.update(given)
    if {"maxfiles", "prune-backups"} <= stored.keys():
        raise _in_file_lock({"prune-backups": "option conflicts with option 'maxfiles'"})
    _keep_one_selection(stored, given)
    _check_selection(stored, is_whole=True)
    world.jobs[job_id] = stored
    _note_schedule(call, job_id)
    world.wrote_file("jobs.cfg")
    return None


def _options(call: Call) -> set[str]:
    return set(call.route.params)


def _keep_one_selection(stored: dict[str, str], given: Mapping[str, str]) -> None:
    unwanted: tuple[str, ...] = ()
    if "vmid" in given:
        unwanted = ("all", "exclude", "pool")
    elif given.get("all") == "1":
        unwanted = ("vmid", "pool")
    elif "pool" in stored:
        unwanted = ("vmid", "all", "exclude")
    for option in unwanted:
        stored.pop(option, None)


def delete(call: Call) -> Json:
    """Answer ``DELETE /cluster/backup/{id}``."""
    world, job_id = call.world, call.params["id"]
    world.need_quorum(_FILE)
    if job_id not in world.jobs:
        raise _in_file_lock({"id": f"No such job '{job_id}'"})
    del world.jobs[job_id]
    world.wrote_file("jobs.cfg")
    return None


def _note_schedule(call: Call, job_id: str) -> None:
    """Let a new schedule count from now on this node. Other nodes notice it at the next minute."""
    world, job = call.world, call.world.jobs[job_id]
    schedule, enabled = job["schedule"], job.get("enabled", "1")
    old = world.job_states.get((call.node, job_id))
    if old is None or (old.schedule, old.enabled) != (schedule, enabled):
        boot_at = world.nodes[call.node].boot_at
        world.job_states[call.node, job_id] = JobState(
            last_run=world.stamp(), schedule=schedule, enabled=enabled, boot_at=boot_at
        )


def remove_vmid(world: World, vmid: int) -> None:
    """Remove a purged guest from every job. A job without other guests is deleted.

    It follows ``remove_vmid_from_backup_jobs`` in ``PVE/VZDump/Plugin.pm`` (pve-guest-common).
    """
    for job_id, job in list(world.jobs.items()):
        key = "vmid" if "vmid" in job else "exclude"
        named = split_list(job.get(key, ""))
        if str(vmid) not in named:
            continue
        named = [item for item in named if item != str(vmid)]
        if named:
            job[key] = ",".join(named)
        elif key == "exclude":
            del job[key]
        else:
            del world.jobs[job_id]


def included(world: World, job: Mapping[str, str]) -> list[int]:
    """Return the VMIDs in a job, including those of deleted guests."""
    if pool := job.get("pool"):
        return sorted(world.pools[pool].guests) if pool in world.pools else []
    if named := job.get("vmid"):
        return sorted(int(item) for item in split_list(named))
    if job.get("all") != "1" and "exclude" not in job:
        return []
    excluded = {int(item) for item in split_list(job.get("exclude", ""))}
    return [vmid for vmid in sorted(world.guests) if vmid not in excluded]


def included_volumes(call: Call) -> Json:
    """Answer ``GET /cluster/backup/{id}/included_volumes``."""
    vmids = included(call.world, call.world.jobs[_known(call)])
    seen = [vmid for vmid in vmids if call.may(f"/vms/{vmid}", "VM.Audit")]
    return {"children": [_included_guest(vmid, call.world.guests.get(vmid)) for vmid in seen]}


def _included_guest(vmid: int, guest: Guest | None) -> Row:
    if guest is None:
        return {"id": vmid, "type": "unknown", "leaf": 1}
    disks: list[Json] = [*_included_disks(guest)]
    name = guest.config.get("name" if guest.kind is Kind.QEMU else "hostname")
    return {
        "id": vmid,
        "type": guest.kind.value,
        "name": name,
        "children": disks,
        "leaf": 0 if disks else 1,
    }


def _included_disks(guest: Guest) -> Iterator[Row]:
    for key, value in guest.config.items():
        is_disk = drives.is_drive(key) if guest.kind is Kind.QEMU else drives.is_mount(key)
        if not is_disk or drives.is_cdrom(value):
            continue
        drive = drives.parse(value)
        is_saved, reason = archives.is_saved(guest, key, drive)
        yield {
            "id": f"{guest.vmid}:{key}",
            "name": drive["file"],
            "included": 1 if is_saved else 0,
            "reason": reason,
            "leaf": 1,
        }


def not_backed_up(call: Call) -> Json:
    """Answer ``GET /cluster/backup-info/not-backed-up``. Disabled jobs count as backups."""
    world = call.world
    covered = {vmid for job in world.jobs.values() for vmid in included(world, job)}
    rows: list[Json] = []
    for guest in world.guests.values():
        if guest.vmid in covered or not call.may(f"/vms/{guest.vmid}", "VM.Audit"):
            continue
        row: Row = {"vmid": guest.vmid, "type": guest.kind.value}
        name = guest.config.get("name" if guest.kind is Kind.QEMU else "hostname")
        if name is not None:
            row["name"] = name
        rows.append(row)
    return rows


def analyze_schedule(call: Call) -> Json:
    """Answer ``GET /cluster/jobs/schedule-analyze`` with the next times of a schedule."""
    calendar_event.check(call.get("schedule"))
    event = calendar_event.parse(call.params["schedule"])
    at: float | None = call.number("starttime", call.world.stamp())
    rows: list[Json] = []
    while at is not None and len(rows) < call.number("iterations", 10):
        at = event.after(at)
        if at is not None:
            moment = dt.datetime.fromtimestamp(at, dt.UTC)
            rows.append(
                {
                    "timestamp": int(at),
                    "utc": f"{moment:%a %b} {moment.day:2} {moment:%H:%M:%S %Y}",
                }
            )
    return rows


HANDLERS: Handlers = {
    "GET /cluster/jobs/schedule-analyze": analyze_schedule,
    "GET /cluster/backup": listing,
    "POST /cluster/backup": create,
    "GET /cluster/backup/{id}": read,
    "PUT /cluster/backup/{id}": update,
    "DELETE /cluster/backup/{id}": delete,
    "GET /cluster/backup/{id}/included_volumes": included_volumes,
    "GET /cluster/backup-info/not-backed-up": not_backed_up,
}
