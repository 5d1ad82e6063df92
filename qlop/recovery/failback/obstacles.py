"""Say why a guest is left for later, because its return could lose data or run it twice."""

from datetime import datetime

from qlop.model.archives import backup_failure
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.program import program_of
from qlop.model.ids import StorageId
from qlop.model.messages.text import sentence
from qlop.model.observed.job_coverage import storages_of_jobs
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.task_words import RESTORES
from qlop.model.plan import newer_data
from qlop.model.plan.config_move import ConfigMove
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import relocations
from qlop.model.plan.twins import choice_text
from qlop.model.reading import Known
from qlop.rules.builder import power_tasks
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import migration, older_nodes
from qlop.rules.data import judged_backup
from qlop.rules.dead_node import means
from qlop.rules.failback.returning import Returning
from qlop.rules.new_vmid import first_backup
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions.signs_of_life import Life, sign_of


def against_start(entry: Returning, guest: ObservedGuest, *, is_denied: bool) -> str:
    """Return why a guest must stay off and away. With ``is_denied``, only a twin in use counts."""
    builder, inputs = entry.builder, entry.builder.inputs
    may_start = entry.lacks_disks or entry.awaits_ha
    if guest.power is Power.RUNNING or entry.old or not (may_start or entry.goes_home):
        return ""
    for twin in builder.twins.in_use(guest):
        if entry.want is None:
            return choice_text(twin)
        if twin.vmid not in builder.replicas:
            return choice_text(twin, entry.want.name)
        if twin.power is not Power.STOPPED:  # qlop has restored it, and never starts both.
            return choice_text(twin)
    if is_denied:
        return ""

    is_parked = entry.relocation is not None and entry.relocation.is_parked
    expects_copy = entry.want is None and (may_start or is_parked)
    for other in inputs.observed.guests.values():
        if expects_copy and not isinstance(other.config, Known):
            return (
                f"Guest {other.vmid} can't be read, and may run in its place."
                f" Check node {other.node}."
            )
    explained = {*builder.replicas, *inputs.orders.relocations, *inputs.orders.returns}
    for moved in relocations(inputs):
        explained.update(twin.vmid for twin in moved.restored_by_hand)
    return builder.twins.doubt(
        guest, entry.since, explained, builder.ask, expects_copy=expects_copy
    )


def against_rejoin(entry: Returning, guest: ObservedGuest) -> str:
    """Return why a guest must not start on its old disks."""
    observed = entry.builder.inputs.observed
    local = observed.local_disks_of(config_of(guest))
    has_disks = bool(local) and all(entry.has(guest.node, guest.vmid, disk) for disk in local)
    if entry.want is None and has_disks and not _is_unused_replica(entry, guest):
        move = ConfigMove(vmid=guest.vmid, kind=guest.kind, node=guest.node, target=entry.node)
        return (
            f"{guest.node} has its disks too, and they may be newer. If you use them, start the"
            f" guest there. Otherwise run on a node: `{move.command.text}`."
        )
    return against_change(guest)


def _is_unused_replica(entry: Returning, guest: ObservedGuest) -> bool:
    """Return whether the disks on the guest's node come from a job, and nothing has written there."""
    observed = entry.builder.inputs.observed
    older = observed.guest_tasks.get(guest.vmid)
    if not isinstance(older, Known):
        return False
    if guest.node not in means.replica_nodes(guest.vmid, entry.node, observed):
        return False
    tasks = [task for task in (*observed.tasks, *older.value) if task.vmid == guest.vmid]
    successful = [*filter(power_tasks.has_succeeded, tasks)]
    last = power_tasks.newest(successful, power_tasks.STARTS | RESTORES)
    return last is None or last.node == entry.node


def against_change(guest: ObservedGuest) -> str:
    """Return why root can't move or destroy a guest that should be off."""
    if guest.power is Power.RUNNING:
        return f"The old guest {guest.vmid} is running. Shut it down in PVE."
    if guest.lock:
        return (
            f"Guest {guest.vmid} is locked ({guest.lock}). If no task is running, run on"
            f" {guest.node}: `{program_of(guest.kind)} unlock {guest.vmid}`."
        )
    return ""


def against_move(entry: Returning, guest: ObservedGuest) -> str:
    """Return why the guest must not move home, or PVE would refuse that. The old disks are then kept too."""
    inputs = entry.builder.inputs
    entry.builder.ask(Questions(replication=True))
    if entry.relocation is None and entry.node in newer_data.nodes_of(inputs, guest):
        why = newer_data.move_refusal(inputs, guest, entry.node)
        return f"{entry.node} {why}. {newer_data.way_to_give_up(inputs, guest)}"

    stay = "To leave the guests where they are, add `--stay`."
    rule = entry.builder.inputs.observed.node_limits.strict.get(guest.vmid)
    if entry.is_moved_by_root and rule is not None and not rule.allows(entry.node):
        return f"Its HA rule forbids {entry.node}. Allow that node under Datacenter > HA. {stay}"

    if too_old := older_nodes.refusal(entry.builder, guest, entry.node):
        return f"{entry.node} {too_old.text}. {too_old.remedy} {stay}"

    empty = entry.relocation.order.unsaved if entry.relocation and not entry.old else ()
    snapshot = config_of(guest).options.get("parent")
    if empty and snapshot and guest.kind is GuestKind.VM:
        return (
            f"{', '.join(empty)} came back empty, so PVE can neither roll back to its older"
            f" snapshots, nor migrate the guest with them. {stay} To delete the last snapshot for"
            f" good, run on {guest.node}: `qm delsnapshot {guest.vmid} {snapshot} --force`."
        )
    # qlop offers a restart for its own moves. A successor may get jobs that allow a live one.
    needs_live = entry.is_moved_by_root and not entry.old
    if held := migration.snapshot_hold(entry.builder, guest, needs_live=needs_live):
        return f"{held.message} {held.remedy} {stay}"
    return ""


def against_freeing(entry: Returning, *, works: bool) -> str:
    """Return why the old data of a guest must stay. With ``works``, a person has seen it work."""
    guest = entry.guest
    if guest is None:
        forget = (
            f" To keep the old disks: `qlop revoke {entry.relocation.order.id}`."
            if entry.relocation
            else ""
        )
        return f"qlop can't tell which guest has taken its place. Start that guest, and no other copy.{forget}"
    if obstacle := _still_needed(entry):
        return obstacle
    if obstacle := _why_down(entry, guest, works=works):
        return obstacle
    if saved_at(entry, guest) is None:
        return (
            f"Guest {guest.vmid} has no sound backup since it took over."
            f" {_backup_remedy(entry, guest)}"
        )
    return ""


def _why_down(entry: Returning, guest: ObservedGuest, *, works: bool) -> str:
    want = entry.want
    observed = entry.builder.inputs.observed
    if guest.power is Power.STOPPED and want is not None and want.power is Power.STOPPED:
        return ""
    sign = sign_of(entry.builder, guest, want)
    health = observed.whole_health(guest.vmid)
    text = sign.text
    if health is not None and health.message and guest.power is Power.RUNNING:
        text = f"{text} {sentence(f'Result of its checks: {health.message}')}"
    if sign.life is Life.DOWN and not sign.is_only_silent and want is not None:
        return f"Guest {guest.vmid} does not work. {text} See `qlop explain {want.name}`."
    if works:
        return ""

    own_word = f"If nothing is wrong, add `--works {guest.vmid}`."
    if sign.life is Life.DOWN and (not sign.is_only_silent or _has_answered(entry, guest)):
        return f"Guest {guest.vmid} seems to be down. {text} Look at its console. {own_word}"
    if sign.lacks_result:
        return (
            f"Guest {guest.vmid} has not passed its checks. {text} Try its application. {own_word}"
        )
    listed = observed.listed_checks.get(entry.old.vmid) if entry.old else None
    if health is None and listed is not None and listed.checks:
        return (
            f"The checks of guest {listed.vmid} do not run for guest {guest.vmid}. Run"
            f" `qlop discover {guest.vmid}`, or try its application. {own_word}"
        )
    return ""


def _has_answered(entry: Returning, guest: ObservedGuest) -> bool:
    """Return False if the agent may never have been installed. Its silence is then no outage.

    If ``guests.json`` is damaged, the result is True, so each silent agent keeps the old disks.
    """
    known = entry.builder.inputs.known_agents
    if known is None or guest.vmid in known:
        return True
    return entry.old is not None and entry.old.vmid in known


def _still_needed(entry: Returning) -> str:
    observed = entry.builder.inputs.observed
    if entry.relocation and not isinstance(observed.replication, Known):
        return "Its replication jobs can't be read. Check `pvesr list` on a node."
    # PVE deletes a volume with its owner, also if somebody has attached it to another guest.
    shared = {*entry.old_data} - {*observed.local_among(entry.old_data)}
    for other in observed.guests.values():
        if other is entry.old or not isinstance(other.config, Known):
            continue
        have = other.config.value
        everywhere = shared | ({*have.disk_volumes} - {*observed.local_disks_of(have)})
        visible = {*entry.old_data} if other.node == entry.node else everywhere & {*entry.old_data}
        if used := sorted(visible.intersection(have.volumes)):
            return (
                f"Guest {other.vmid} uses the old disk {used[0]}. Give it a copy of its own in"
                " PVE: Hardware > Disk Action > Move Storage. Then remove the unused disk."
            )
    if entry.old is None or entry.relocation is None:
        return ""
    for slot in entry.relocation.order.kept or ():
        if slot in config_of(entry.old).disks:
            return f"Its disk {slot} is still with the old guest. See `qlop explain {entry.name}`."
    return against_change(entry.old)


def saved_at(entry: Returning, guest: ObservedGuest) -> datetime | None:
    """Ask for the backups of the guest in use. Return the newest sound one since it took over."""
    builder = entry.builder
    inputs = builder.inputs
    since = entry.since + inputs.cluster_ahead
    if (mark := config_of(guest).mark) and mark.line:
        since = max(since, mark.line[-1].since or since)

    builder.ask(Questions(archives=True))
    listed = judged_backup.by_hardware(inputs, guest)
    for judged in listed:
        backup = judged.backup
        if backup.taken_at <= since:
            break
        builder.ask(Questions(backup_contents=frozenset({backup.volume})))
        if judged.counts and judged_backup.record(builder, guest.vmid, backup).is_sound:
            return backup.taken_at

    # A read-only token sees only the times of backups.
    hidden = inputs.observed.hidden_backups
    if hidden is None or listed:
        return None
    times = [newest[guest.vmid] for newest in hidden.newest.values() if guest.vmid in newest]
    return max((at for at in times if at > since and not inputs.is_future(at)), default=None)


def _may_reach_limit(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, storage: StorageId
) -> bool:
    """Return whether a storage has refused a backup for its retention, or is known to have one."""
    if backup_failure.LIMIT in first_backup.last_error(builder, want):
        return True
    defaults = builder.inputs.observed.job_defaults.get((guest.node, storage))
    return isinstance(defaults, Known) and not defaults.value.keep.keeps_everything


def _backup_remedy(entry: Returning, guest: ObservedGuest) -> str:
    inputs = entry.builder.inputs
    want = entry.want
    policy = inputs.desired.services[want.service].backup if want is not None else None
    if want and policy and not _may_reach_limit(entry.builder, want, guest, policy.storage):
        return f"Run `qlop backup {want.name}`."
    on_node = (
        storage for storage in inputs.observed.storages.values() if storage.node == guest.node
    )
    usable = [storage for storage in on_node if storage.active and "backup" in storage.content]
    if not usable:
        return f"Add a storage for backups to {guest.node}, and back the guest up."
    in_jobs = storages_of_jobs(inputs.observed)
    best = max(usable, key=lambda storage: (storage.storage in in_jobs, storage.shared)).storage
    # The retention of a storage limits a backup of qlop, which may delete no other one.
    if want is not None and not _may_reach_limit(entry.builder, want, guest, best):
        return f"Run `qlop backup {want.name} --storage {best}`."
    return (
        f"Run on a node: `pvesh create /nodes/{guest.node}/vzdump --vmid {guest.vmid}"
        f" --storage {best} --compress zstd --remove 0 --prune-backups keep-all=1`."
    )
