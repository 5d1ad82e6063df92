"""A plan file allows a backup job to get its new guests in any order, and nothing else."""

import pytest

from qlop.model.action.action import EditObject
from qlop.model.action.action_id import action_id
from qlop.model.cluster.cluster_object import ObservedObject
from qlop.model.plan.plan import PlannedObject
from qlop.model.subject import Subject, SubjectKind
from qlop.prediction.agreed_actions import agreed_action, is_step_of_agreed_job
from qlop.reporting.render.plan import action_document

JOB = Subject(SubjectKind.BACKUP_JOB, "web")


def edit(options: dict[str, str]) -> PlannedObject:
    action = EditObject(about=JOB, options=options)
    found = ObservedObject(subject=JOB, options={"vmid": "101"})
    return PlannedObject(id=action_id(action), action=action, reason="", found=found)


@pytest.mark.parametrize(
    ("options", "is_allowed"),
    [
        pytest.param({"vmid": "101,103"}, True, id="some-of-the-guests"),
        pytest.param({"vmid": "101,104"}, False, id="another-guest"),
        pytest.param({"vmid": "102,103"}, False, id="removes-a-guest"),
        pytest.param(
            {"vmid": "101,103", "prune-backups": "keep-last=1"}, False, id="other-option"
        ),
    ],
)
def test_step_of_a_job(options: dict[str, str], *, is_allowed: bool) -> None:
    agreed = [agreed_action(action_document(edit({"vmid": "101,102,103"})))]

    assert is_step_of_agreed_job(agreed, edit(options)) is is_allowed
