"""Check that a plan overwrites no file, and deletes only unused files of qlop."""

from collections.abc import Collection, Iterator

from qlop.model.action import expect
from qlop.model.action.action import AddObject
from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.guest import source_file
from qlop.model.guest.source_file import is_own, planned_id
from qlop.model.ids import ClusterName, NodeName
from qlop.model.messages.finding import Finding
from qlop.model.plan.plan import Plan, PlanInput, PlannedObject
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind
from qlop.safety.finding import broken, refused
from qlop.safety.managed_guests import known_config


def check_images(
    source: PlanInput, plan: Plan, names: Collection[ClusterName]
) -> Iterator[Finding]:
    """Yield the violations of the actions on files. ``names`` are those of the cluster."""
    for planned in plan.on_objects:
        if planned.action.about.kind is SubjectKind.IMAGE:
            yield from _check(source, planned, names)


def _check(
    source: PlanInput, planned: PlannedObject, names: Collection[ClusterName]
) -> Iterator[Finding]:
    options, listed = planned.action.options, source.observed.images
    volume = planned_id(options[source_file.VOLUME])
    files = listed.on_node.get(NodeName(options[source_file.NODE])) if listed is not None else None
    if not is_own(volume, names):
        yield broken("not-ours", f"{planned.id} changes {volume}, which qlop has not fetched")
    if not isinstance(files, Known):
        yield refused(planned, "no-evidence", "changes a storage that could not be read")
    elif isinstance(planned.action, AddObject):
        if volume in files.value:
            yield refused(planned, "premise", "would overwrite a file")
    elif not _has_failed(source, planned):
        configs = map(known_config, source.observed.guests.values())
        declared = {disk.volume for want in source.desired.guests.values() for disk in want.disks}
        for running in source.history.inflight.values():
            declared.update(expect.IMAGES.get(running.intended) or ())
        if volume in source.desired.images | declared or any(
            one is None or volume in one.volumes for one in configs
        ):
            yield refused(planned, "needed", "deletes a file that may be in use")


def _has_failed(source: PlanInput, planned: PlannedObject) -> bool:
    return any(does(one, Verb.ADD, planned.action.subject) for one in source.history.failures)
