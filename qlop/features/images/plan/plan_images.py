"""Fetch the files that the plan needs, and delete those of qlop that nothing uses."""

from collections.abc import Iterator

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.creation import source_images
from qlop.model.action.action import AddObject, RemoveObject
from qlop.model.action.action_id import action_id
from qlop.model.action.traits import TRAITS
from qlop.model.desired.features.images import CD_NAME, DesiredImage, is_own, subject_of
from qlop.model.desired.state import FileSource
from qlop.model.ids import NodeName
from qlop.model.local_time import utc_clock_text
from qlop.model.observed import images
from qlop.model.observed.reading import Known
from qlop.model.plan.plan import PlannedObject
from qlop.model.plan.questions import Questions
from qlop.model.plan.verdict import Converged, Held, Hold
from qlop.model.subject import Subject
from qlop.model.text import sentence


def plan_images(builder: PlanBuilder) -> None:
    """Plan the actions on files. This comes after all rules that need one."""
    source = builder.source
    in_flight = {
        subject: one
        for subject, one in source.history.objects_in_flight.items()
        if images.VOLUME in one.intended.options
    }
    if source.desired.images or source.history.has_images:
        storage = source.desired.cluster.image_storage
        builder.ask(Questions(images=storage, awaits_images=bool(in_flight)))
    for subject, one in in_flight.items():
        message = sentence(
            f"Running since {utc_clock_text(one.intended.at)}: {one.intended.summary}"
        )
        builder.set_object_verdict(subject, Held(reason=Hold.IN_FLIGHT, message=message))
        builder.replan_at(source.now)
    listed = {
        subject.object_id: (subject, volume, node) for subject, volume, node in _own_files(builder)
    }
    for subject, (image, node, held) in builder.needed_images.items():
        if subject not in in_flight:
            _plan_needed(builder, image, node, held, is_listed=subject in listed)
    unused = [
        listed[one]
        for one in sorted(listed.keys() - in_flight.keys() - builder.needed_images.keys())
    ]
    unused = [one for one in unused if one[1] not in source.desired.images]
    if unused and not source.reads.is_steady(source.desired.cluster.policy.prune.settle):
        builder.awaits_manifests = True  # A manifest may be missing only for a moment.
        builder.replan_at(source.now)
        unused = [one for one in unused if one[1].endswith(_of_builds(builder))]
    used = _in_drives(builder) if unused else None
    for file, volume, node in unused:
        if used is not None and volume not in used:
            _delete(builder, file, volume, node, "nothing uses the file")


def _plan_needed(
    builder: PlanBuilder,
    image: DesiredImage,
    node: NodeName,
    held: Held | None,
    *,
    is_listed: bool,
) -> None:
    action = source_images.fetching(builder, image, node)
    if held is not None:
        builder.set_object_verdict(action.subject, held)
    elif not is_listed:
        builder.add_object_action(_planned(action, "a new guest needs the file", image))
    elif source_images.may_be_incomplete(builder, action):
        volume = action.options[images.VOLUME]
        _delete(builder, action.about, volume, node, "the file may be incomplete")


def _planned(
    action: AddObject | RemoveObject, reason: str, image: DesiredImage | None = None
) -> PlannedObject:
    return PlannedObject(
        id=action_id(action), action=action, reason=reason, found=None, image=image
    )


def _delete(builder: PlanBuilder, subject: Subject, volume: str, node: NodeName, why: str) -> None:
    path, rights = f"/storage/{volume.partition(':')[0]}", builder.capacity.token_rights()
    if rights is None:
        return
    if rights.lacks("Datastore.Allocate", path):
        note = f"kept, although {why}: qlop lacks Datastore.Allocate. On {node}: `pvesm free {volume}`"
        builder.set_object_verdict(subject.object_id, Converged(note=note))
        return
    action = RemoveObject(about=subject, options={images.NODE: node, images.VOLUME: volume})
    builder.add_object_action(_planned(action, why))


def _own_files(builder: PlanBuilder) -> Iterator[tuple[Subject, str, NodeName]]:
    listed = builder.source.observed.images
    if listed is None or listed.storage != builder.source.desired.cluster.image_storage:
        return
    for node, files in sorted(listed.on_node.items(), reverse=True):
        storage = source_images.storage_of(builder, node)
        for volume in sorted(files.value) if isinstance(files, Known) and storage else ():
            if storage is not None and is_own(volume, builder.cluster_names):
                yield subject_of(volume, None if storage.shared else node), volume, node


def _of_builds(builder: PlanBuilder) -> tuple[str, ...]:
    """Return the names of the files that only a build needs."""
    sources = (one.guest.source for one in builder.source.desired.templates.values())
    return CD_NAME, *(
        one.image.name for one in sources if isinstance(one, FileSource) and one.image
    )


def _in_drives(builder: PlanBuilder) -> set[str] | None:
    """Return the volumes of all guests. None if a guest may use others."""
    source = builder.source
    is_creating = any(
        TRAITS[one.intended.verb].is_creation for one in source.history.inflight.values()
    )
    has_task = any(
        not task.exit_status and (task.verb in images.TASKS or task.verb.endswith("create"))
        for task in source.observed.tasks
    )
    if is_creating or has_task or builder.ownership.unread:
        builder.replan_at(source.now)
        return None
    configs = [
        one.config.value
        for one in source.observed.guests.values()
        if isinstance(one.config, Known)
    ]
    return {volume for config in configs for volume in config.volumes}
