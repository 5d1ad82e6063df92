"""Fetch the files that the plan needs, and delete those of qlop that nothing uses."""

import re
from collections.abc import Iterator

from qlop.model.action import expect
from qlop.model.action.action import AddObject, ConfigureGuest, RemoveObject
from qlop.model.action.action_id import action_id
from qlop.model.action.traits import TRAITS
from qlop.model.desired.state import FileSource
from qlop.model.features import images
from qlop.model.guest import source_file
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.source_file import (
    CD_NAME,
    Content,
    DesiredImage,
    is_own,
    own_files_in,
    subject_of,
)
from qlop.model.ids import NodeName
from qlop.model.messages.text import sentence
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import PlannedObject
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.subject import Subject
from qlop.model.times.local_time import utc_clock_text
from qlop.model.verdict import Converged, Held, Hold
from qlop.rules import stranded_actions
from qlop.rules.builder.plan_builder import NeededFiles, PlanBuilder
from qlop.rules.creation import source_images

_DRIVE = re.compile(r"(?:ide|sata|scsi)\d+")


def plan_images(builder: PlanBuilder, needed: NeededFiles) -> None:
    """Fetch the files that are ``needed``, and delete unused ones."""
    source = builder.source
    in_flight = {
        subject: one
        for subject, one in source.history.objects_in_flight.items()
        if source_file.VOLUME in one.intended.options
    }
    if source.desired.images or source.history.has_images:
        storage = source.desired.cluster.image_storage
        builder.ask(Questions(images=storage, awaits_images=bool(in_flight)))
    for subject, one in in_flight.items():
        message = sentence(
            f"Running since {utc_clock_text(one.intended.at)}: {one.intended.summary}"
        )
        running = Held(reason=Hold.IN_FLIGHT, message=message)
        builder.set_object_verdict(subject, stranded_actions.hold(one, source.observed) or running)
        builder.replan_at(source.now)
    listed = {
        subject.object_id: (subject, volume, node) for subject, volume, node in _own_files(builder)
    }
    for subject, (image, node, held) in needed.items():
        if subject not in in_flight:
            _plan_needed(builder, image, node, held, is_listed=subject in listed)
    unused = [listed[one] for one in sorted(listed.keys() - in_flight.keys() - needed.keys())]
    unused = [one for one in unused if one[1] not in source.desired.images]
    if named := {one[1] for one in unused}.intersection(_named_by_actions(builder)):
        builder.replan_at(source.now)
        unused = [one for one in unused if one[1] not in named]
    if unused and not source.reads.is_steady(source.desired.cluster.policy.prune.settle):
        builder.awaits_manifests = True  # A manifest may be missing only for a moment.
        builder.replan_at(source.now)
        unused = [one for one in unused if one[1].endswith(_of_builds(builder))]
    if unused and not _is_known(builder):
        builder.replan_at(source.now)
        return
    for file, volume, node in unused:
        _plan_unused(builder, file, volume, node)


def _plan_needed(
    builder: PlanBuilder,
    image: DesiredImage,
    node: NodeName,
    held: Held | None,
    *,
    is_listed: bool,
) -> None:
    action = source_images.fetching(builder, image, node)
    is_doubtful = source_images.may_be_incomplete(builder, image, action)
    volume = action.options[source_file.VOLUME]
    if held is not None:
        builder.set_object_verdict(action.subject, held)
    elif (not is_listed or is_doubtful) and source_images.is_written(builder, image):
        message = f"A task of PVE may be writing {image.name}. qlop waits for its end."
        builder.set_object_verdict(action.subject, Held(reason=Hold.TASK_RUNNING, message=message))
    elif not is_listed:
        builder.add_object_action(_planned(action, "a new guest needs the file", image))
    elif is_doubtful and (removal := _removal(builder, action.about, volume, node)):
        builder.add_object_action(_planned(removal, "the file may be incomplete"))
    elif is_doubtful:
        message = f"The file {image.name} may be incomplete, and the API token may not delete it."
        held = Held(reason=Hold.DENIED, message=message, remedy=source_images.GRANT)
        builder.set_object_verdict(action.subject, held)


def _plan_unused(builder: PlanBuilder, file: Subject, volume: str, node: NodeName) -> None:
    """Delete a file that no manifest has as its source, unless a guest may need it."""
    users = [
        (guest, guest.config.value)
        for guest in builder.source.observed.guests.values()
        if isinstance(guest.config, Known)
    ]
    declared = (disk.volume for want in builder.wanted.values() for disk in want.disks)
    if volume in declared or any(volume in config.volumes for _, config in users):
        return
    is_shared = "/" not in file.name
    doubts = (
        _doubt(guest, config, volume) for guest, config in users if is_shared or guest.node == node
    )
    doubt, removal = next(filter(None, doubts), ""), _removal(builder, file, volume, node)
    if removal is not None and not doubt:
        builder.add_object_action(_planned(removal, "nothing uses the file"))
        return
    why = doubt or "qlop lacks Datastore.Allocate"
    volume = _stored_id(builder, volume, node)
    note = f"unused, but kept: {why}. To delete it, as root on {node}: `pvesm free {volume}`"
    builder.set_object_verdict(file.object_id, Converged(note=note))


def _doubt(guest: ObservedGuest, config: GuestConfig, volume: str) -> str:
    """Return why a VM may use an ISO file that is in none of its drives, empty if it can't."""
    if guest.kind is not GuestKind.VM or f":{Content.ISO.value}/" not in volume:
        return ""
    if any(map(_DRIVE.fullmatch, config.pending)):
        return f"VM {guest.vmid} has a pending change of a drive"
    if "parent" in config.options and not volume.endswith(CD_NAME):
        return f"a snapshot of VM {guest.vmid} may use it"
    return ""


def _planned(
    action: AddObject | RemoveObject, reason: str, image: DesiredImage | None = None
) -> PlannedObject:
    return PlannedObject(
        id=action_id(action), action=action, reason=reason, found=None, image=image
    )


def _removal(
    builder: PlanBuilder, file: Subject, volume: str, node: NodeName
) -> RemoveObject | None:
    """Return the action that deletes a file, None if the token is not known to be allowed that."""
    path, rights = f"/storage/{volume.partition(':')[0]}", builder.capacity.token_rights()
    if rights is None or rights.lacks("Datastore.Allocate", path):
        return None
    volume = _stored_id(builder, volume, node)
    return RemoveObject(about=file, options={source_file.NODE: node, source_file.VOLUME: volume})


def _stored_id(builder: PlanBuilder, volume: str, node: NodeName) -> str:
    listed = builder.source.observed.images
    return listed.stored_id(node, volume) if listed is not None else volume


def _named_by_actions(builder: PlanBuilder) -> Iterator[str]:
    """Yield the files that running or planned actions put into a drive."""
    for running in builder.source.history.inflight.values():
        yield from expect.IMAGES.get(running.intended) or ()
    for planned in (one for actions in builder.actions.values() for one in actions):
        if isinstance(planned.action, ConfigureGuest):
            yield from own_files_in(planned.action.set.values())


def _own_files(builder: PlanBuilder) -> Iterator[tuple[Subject, str, NodeName]]:
    listed = builder.source.observed.images
    if listed is None or listed.storage != builder.source.desired.cluster.image_storage:
        return
    for node, files in sorted(listed.on_node.items(), reverse=True):
        storage = source_images.storage_of(builder, node)
        if storage is None or not isinstance(files, Known):
            continue
        for volume in sorted(files.value):
            if is_own(volume, builder.cluster_names):
                yield subject_of(volume, None if storage.shared else node), volume, node


def _of_builds(builder: PlanBuilder) -> tuple[str, ...]:
    """Return the names of the files that only a build needs."""
    sources = (one.guest.source for one in builder.source.desired.templates.values())
    return CD_NAME, *(
        one.image.name for one in sources if isinstance(one, FileSource) and one.image
    )


def _is_known(builder: PlanBuilder) -> bool:
    """Return whether the drives of all guests are known, and no new guest is reading a file."""
    source = builder.source
    is_creating = any(
        TRAITS[one.intended.verb].is_creation for one in source.history.inflight.values()
    )
    has_task = any(
        not task.exit_status and (task.verb in images.TASKS or task.verb.endswith("create"))
        for task in source.observed.tasks
    )
    is_read = all(isinstance(one.config, Known) for one in source.observed.guests.values())
    has_rights = builder.capacity.token_rights() is not None
    return is_read and has_rights and source.observed.complete and not is_creating and not has_task
