"""Show the actions that follow a plan, in short form."""

from collections.abc import Sequence
from typing import assert_never

from qlop.model.action import action as act
from qlop.model.action.action import Action, Creation, SetServers
from qlop.model.action.verb import verb_of
from qlop.model.guest.build_mark import template_in_name
from qlop.model.plan import change_text
from qlop.model.plan.plan import Plan, Planned
from qlop.model.text.line import Line, Span, Tone, line
from qlop.reporting.descriptions.action import action_text
from qlop.reporting.descriptions.request import change_lines, device_lines, impact_span

_IDENTITY_FIELDS = frozenset({"smbios1", "owner mark"})
"""qlop writes these to every new guest. So they are not listed as changes."""


def lookahead_lines(plan: Plan, later: Sequence[Planned], *, whole: bool) -> list[Line]:
    """Return the predicted actions after ``plan`` as text, empty if there are none.

    ``whole`` means that no other actions follow them.
    """
    # The same change of servers can follow several times, but `later` has each action once.
    shown = [one for one in new_actions(plan, later) if not isinstance(one.action, SetServers)]
    if not shown and whole:
        return []
    lines = [line(Span("Then", Tone.STRONG), ", if these actions succeed:")]
    summarized: set[str] = set()
    for planned in shown:
        if planned.action.subject in summarized:
            continue
        if text := _template_text(planned.action):
            summarized.add(planned.action.subject)
            lines.append(line("    ", text, impact_span(planned)))
            continue
        lines.append(line("    ", action_text(planned.action), impact_span(planned)))
        lines += change_lines(change_text.of_step(planned), indent="       ")
        lines += device_lines(planned, "       ")
    if not whole:
        more = "and more actions after these, which can't be predicted yet: run `qlop plan` again later"
        lines.append(line("    ", Span(more, Tone.WARN)))
    return lines


def _template_text(action: Action) -> str:
    """Return one line for all steps of a new VM of a template, empty for other actions."""
    name = template_in_name(action.subject)
    if not name or not isinstance(action, Creation):
        return ""
    purpose = action.subject.partition("@")[2].partition("-")[2]
    if purpose.startswith("test-"):
        return f"test template {name} with the clone {action.vmid}, then delete this clone"
    if purpose:
        return f"copy template {name} to {purpose}, as {action.vmid}"
    return f"build template {name} in VM {action.vmid} on {action.node}, with the guest agent"


def new_actions(plan: Plan, later: Sequence[Planned]) -> list[Planned]:
    """Return the actions in ``later`` whose changes ``plan`` does not show yet.

    For a new guest the plan already shows most of what will be written to it.
    """
    created = {
        planned.action.subject for planned in plan.actions if isinstance(planned.action, Creation)
    }
    shown: dict[tuple[str, str, str], set[str]] = {}
    for planned in plan.actions:
        if planned.action.subject in created:
            fields = shown.setdefault(_target(planned.action), {*_IDENTITY_FIELDS})
            fields.update(change.field for change in planned.changes)
    return [
        planned
        for planned in later
        if (known := shown.get(_target(planned.action))) is None
        or not known.issuperset(change.field for change in planned.changes)
    ]


def _target(action: Action) -> tuple[str, str, str]:
    """Return the subject and verb of an action, and the disk or snapshot that it changes."""
    match action:
        case act.ResizeDisk() | act.ReassignDisk() | act.MoveDisk() | act.DeleteOldDisk():
            part = action.slot
        case act.CreateSnapshot() | act.DeleteSnapshot():
            part = action.snapshot
        case act.DeleteBackup() | act.ProtectBackup():
            part = action.volume
        case (
            act.CreateGuest() | act.CloneGuest() | act.RestoreGuest() | act.ConfigureGuest()
            | act.MarkForReplacement() | act.RegenerateCloudInit() | act.AssignPool()
            | act.StartGuest() | act.ResumeGuest() | act.ShutdownGuest() | act.RebootGuest()
            | act.RestartUnit() | act.WriteFile() | act.ProvisionGuest() | act.UpdatePackages()
            | act.GrowFileSystems()
            | act.CheckSoftware() | act.RestartGuest() | act.ResetGuest() | act.SetServers()
            | act.MigrateGuest() | act.RollbackSnapshot() | act.DestroyGuest() | act.BackUpGuest()
            | act.StopCopy() | act.DeleteCopy() | act.AddObject() | act.EditObject()
            | act.RemoveObject() | act.CleanIdentity() | act.MakeTemplate()
        ):  # fmt: skip
            part = ""
        case _:
            assert_never(action)
    return action.subject, verb_of(action).value, part
