"""Check that an action does no more than an action in a plan file.

An action in a plan file may be a prediction for a guest that did not exist yet. It then contains
invented names of volumes and MAC addresses, which PVE chooses. They are not compared. Everything
else must be the same or less: fewer options in a write, a lower impact.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from qlop.model.action.action import RemoveObject, WriteFile
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.archives import backup_job
from qlop.model.guest.build_mark import template_in_name
from qlop.model.guest.impact import Impact
from qlop.model.guest.source_file import SECOND_ENDING
from qlop.model.ids import GuestName, NodeName
from qlop.model.plan.plan import Planned, PlannedObject
from qlop.model.text.json_value import Plain
from qlop.model.value_class import value_class
from qlop.reporting.render.plan import action_document

_CHOSEN_BY_PVE = (
    (re.compile(r":[^:,\s]*?(?:vm|subvol)-\d+-[\w-]+(?:\.\w+)?"), ":(volume)"),
    (re.compile(r"\b(?:[0-9A-Fa-f]{2}:){5}[0-9A-Fa-f]{2}\b"), "(mac)"),
    (SECOND_ENDING, r"\1"),
)
_NOT_COMPARED = frozenset({"digest", "writes"})
"""The version of the configuration, and owner marks. Both may change before the plan is applied."""
_MAY_BE_FEWER = frozenset({"set", "delete", "applies"})


@value_class
class AgreedAction:
    """An action in a plan file, in a form that can be compared."""

    subject: str
    identity: Mapping[str, str]
    """Verb, guest and node."""
    impact: Impact
    details: Mapping[str, frozenset[str]]

    def covers(self, planned: Planned) -> bool:
        """Return whether ``planned`` does no more than this action."""
        if planned.action.subject != self.subject:
            return False
        other = agreed_action(action_document(planned))
        return (
            other.identity == self.identity
            and other.impact <= self.impact
            and other.details.keys() == self.details.keys()
            and all(
                parts <= self.details[name]
                if name in _MAY_BE_FEWER
                else parts == self.details[name]
                for name, parts in other.details.items()
            )
        )


def is_file_of_new_guest(agreed: Iterable[AgreedAction], planned: Planned) -> bool:
    """Return whether ``planned`` writes a file of the manifests in a clone that was agreed.

    These writes can't be predicted, because the files of a template can't be read.
    """
    write = planned.action
    return isinstance(write, WriteFile) and any(
        (action.subject, action.identity["verb"], action.identity["vmid"])
        == (write.subject, Verb.CLONE.value, str(write.vmid))
        for action in agreed
    )


def is_step_of_agreed_build(agreed: Iterable[AgreedAction], planned: Planned) -> bool:
    """Return whether ``planned`` changes a VM of a template whose creation or build was agreed.

    Sizes and the results of tests can't be predicted. A VM that only gets deleted does not count.
    """
    name = planned.action.subject
    return bool(template_in_name(name)) and any(
        action.subject == name and action.identity["verb"] != Verb.DELETE_COPY.value
        for action in agreed
    )


def agreed_options(agreed: Iterable[AgreedAction], planned: PlannedObject) -> list[str]:
    """Return each ``key=value`` that was agreed for the object of ``planned``."""
    same = (action for action in agreed if action.subject == planned.action.subject)
    return [option for action in same for option in action.details.get("options", ())]


def is_step_of_agreed_job(agreed: Iterable[AgreedAction], planned: PlannedObject) -> bool:
    """Return whether ``planned`` adds only agreed guests and options to a backup job.

    A job gets each new guest as soon as the guest exists. Their order can't be predicted.
    """
    options = [option.partition("=") for option in agreed_options(agreed, planned)]
    vmids = {
        vmid for key, _, value in options if key == backup_job.VMIDS for vmid in value.split(",")
    }
    rest = dict(planned.action.options)
    before = {str(vmid) for vmid in backup_job.vmids_in(planned.found)}
    after = {*rest.pop(backup_job.VMIDS, ",".join(before)).split(",")}
    return (
        planned.impact is Impact.NONE
        and not isinstance(planned.action, RemoveObject)
        and before <= after <= vmids
        and all((key, "=", _comparable(value)) in options for key, value in rest.items())
    )


def agreed_action(document: Mapping[str, Any]) -> AgreedAction:
    """Return the action in an ``action_document``.

    Raises:
        KeyError: if a part is missing.
        TypeError: if a part has the wrong type.
    """
    return AgreedAction(
        subject=str(document["subject"]),
        identity={name: str(document[name]) for name in ("verb", "vmid", "kind", "node")},
        impact=Impact[str(document["impact"]).upper().replace("-", "_")],
        details={
            name: _parts(value)
            for name, value in document["details"].items()
            if name not in _NOT_COMPARED
        },
    )


def placement_in(document: Mapping[str, Any]) -> tuple[GuestName, NodeName] | None:
    """Return the guest that an ``action_document`` creates or moves, and its node; else None.

    Raises:
        KeyError: if a part is missing.
    """
    verb = document["verb"]
    if verb in {Verb.CLONE.value, Verb.MIGRATE.value}:
        node = document["details"]["target"]
    elif any(one.value == verb and traits.is_creation for one, traits in TRAITS.items()):
        node = document["node"]
    else:
        return None
    return GuestName(str(document["subject"])), NodeName(str(node))


def _parts(value: Plain) -> frozenset[str]:
    match value:
        case dict():
            return frozenset(f"{key}={_comparable(str(item))}" for key, item in value.items())
        case list():
            return frozenset(_comparable(str(item)) for item in value)
        case _:
            return frozenset({_comparable(str(value))})


def _comparable(text: str) -> str:
    """Return ``text`` without the names that PVE chooses."""
    for chosen, replacement in _CHOSEN_BY_PVE:
        text = chosen.sub(replacement, text)
    return text
