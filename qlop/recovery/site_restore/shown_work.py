"""Tell the work that the plan for a site shows from all other changes that the manifests need."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from qlop.model.action.action import RemoveObject
from qlop.model.action.verb import verb_of
from qlop.model.desired.state import CloneSource, DesiredGuest, FileSource, user_data_of
from qlop.model.guest.build_mark import template_in_name
from qlop.model.guest.guest import Power
from qlop.model.guest.source_file import CD_NAME
from qlop.model.ids import StorageId
from qlop.model.plan.plan import Plan, Planned, PlannedAction
from qlop.model.plan.site_restore import Way
from qlop.model.status.order_state import ROUTINE
from qlop.model.status.status import Status
from qlop.model.subject import SubjectKind
from qlop.model.verdict import Converged
from qlop.recovery.site_restore.site_plan import SitePlan
from qlop.rules.existence import known_sources
from qlop.rules.ownership import built_templates

_NEW: Final = frozenset({Way.BUILD, Way.EMPTY})
_COMING: Final = _NEW | {Way.RESTORE}
_AS_IT_IS: Final = frozenset({Way.EXISTS, Way.SHARED, Way.REPLICA, Way.MOVE, Way.HA})


class ShownWork:
    """The guests of a plan, and the templates, files and objects that they need."""

    def __init__(self, plan: SitePlan) -> None:
        self._plan, desired, builder = plan, plan.inputs.desired, plan.builder
        self._ways = {row.name: row.way for row in plan.guests}
        new = [desired.guests[name] for name, way in self._ways.items() if way in _NEW]
        self._templates = {_template_of(want) for want in new} & desired.templates.keys()
        built_from = (*new, *(desired.templates[name].guest for name in self._templates))
        images = (one.source.image for one in built_from if isinstance(one.source, FileSource))
        self._origins = {image.origin for image in images if image is not None}
        running = {
            key for key, one in builder.ownership.owned.items() if one.power is Power.RUNNING
        }
        self._needs_cds = bool(self._templates) or any(
            user_data_of(want.source) and want.replica not in running
            for want in (desired.guests[name] for name in self._ways)
            if self._ways[want.name] in {*_NEW, Way.EXISTS}
        )

    def notes(self) -> Iterator[str]:
        """Yield the work that the rows of the guests do not show, and the mistakes in manifests."""
        desired, builder = self._plan.inputs.desired, self._plan.builder
        for name, template in sorted(desired.templates.items()):
            current = built_templates.current(builder.built.get(name, ()))
            users = [one for one in desired.guests.values() if _template_of(one) == name]
            ways = {self._ways.get(one.name, Way.EXISTS) for one in users}
            if current and known_sources.is_built_from(builder, template, current[0]):
                continue
            if name in self._templates:
                yield f"qlop first fetches the image of template {name}, and builds the template."
            elif not ways or ways - {Way.LOST, Way.LEFT}:
                yield f"No guest waits for template {name}. The daemon, or `qlop apply`, builds it."
        if _COMING & {*self._ways.values()}:
            yield "qlop also applies the pools, backup jobs, firewall rules and HA of the manifests."
        yield from self._unknown_storages()

    def _unknown_storages(self) -> Iterator[str]:
        inputs = self._plan.inputs
        known = {one.storage for one in inputs.observed.storages.values()}
        if not known:
            return
        wanted = (
            inputs.desired.guests[name] for name, way in self._ways.items() if way in _COMING
        )
        by_service = {want.service: want for want in wanted}
        for want in by_service.values():
            backup = inputs.desired.services[want.service].backup
            named: set[StorageId | None] = {disk.storage for disk in want.disks}
            named |= {getattr(want.source, "storage", None), backup.storage if backup else None}
            for storage in sorted(filter(None, named - known)):
                yield (
                    f"{want.origin}: the cluster has no storage {storage}. Change it in"
                    f" {want.service}, or in its profile, to one of: {', '.join(sorted(known))}."
                )

    def part_of(self, plan: Plan) -> Plan:
        """Return a plan without the actions that were not shown."""
        work = [one for one in plan.actions if verb_of(one.action) not in ROUTINE]
        left = {one.action.subject for one in work if not self._allows(one)}
        return replace(plan, actions=tuple(one for one in work if one.action.subject not in left))

    def _allows(self, planned: Planned) -> bool:
        name = planned.action.subject
        if not isinstance(planned, PlannedAction):
            if not name.startswith(f"{SubjectKind.IMAGE.value}/"):
                return not isinstance(planned.action, RemoveObject)
            image = planned.image
            return image is not None and (
                self._needs_cds if image.name == CD_NAME else image.origin in self._origins
            )
        if self._ways.get(planned.action.subject) in _AS_IT_IS:  # An earlier run may have begun.
            is_ordered = (planned.service, planned.index) in self._plan.builder.orders.restores
            return is_ordered or planned.disruption is None
        is_coming = self._ways.get(planned.action.subject) in _COMING
        return is_coming or template_in_name(name) in self._templates

    def without_rest(self, status: Status, plan: Plan) -> Status:
        """Return a status in which nothing waits for the actions that ``part_of`` leaves out."""
        left: set[str] = {
            one.action.subject
            for one in plan.actions
            if verb_of(one.action) not in ROUTINE and not self._allows(one)
        }
        unbuilt = self._plan.inputs.desired.templates.keys() - self._templates
        left |= {f"{SubjectKind.TEMPLATE.value}/{name}" for name in unbuilt}
        subjects = (
            replace(one, verdict=Converged()) if one.name in left else one
            for one in status.subjects
        )
        objects = (one for one in status.objects if one.name not in left)
        return replace(status, subjects=tuple(subjects), objects=tuple(objects))


def _template_of(want: DesiredGuest) -> str:
    source = want.source
    return str(source.template) if isinstance(source, CloneSource) and source.is_built else ""
