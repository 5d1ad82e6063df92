"""``qlop apply``: apply the manifests once, and print the result."""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path
from typing import Annotated

import typer

from qlop.adapters.settings.settings import Settings
from qlop.cli import options
from qlop.cli.applying import apply_state, new_guests, plan_file
from qlop.cli.applying.apply_state import ApplyState
from qlop.cli.applying.plan_file import PlanFilter, SavedPlan
from qlop.cli.own_reads import own_cycles
from qlop.cli.own_reads.read_cluster import observe
from qlop.cli.printing import terminal
from qlop.cli.printing.progress import Progress
from qlop.cycle.controller.cycle import CycleResult
from qlop.daemon.wiring import for_commands
from qlop.daemon.wiring.components import Components
from qlop.model.ids import GuestName
from qlop.model.messages.finding import Severity
from qlop.model.outcomes.key_outcome import KeyOutcome
from qlop.model.status.event import Event
from qlop.model.status.waits import need_in
from qlop.model.text.json_value import json_value
from qlop.model.text.line import Line, Span, Tone, line
from qlop.model.verdict import held_in
from qlop.prediction.preview import outcomes_in
from qlop.reporting.render.finding import findings_lines
from qlop.reporting.render.outcomes import counts_text, outcome_lines, warnings_in
from qlop.reporting.render.plan import NEED_WORDS
from qlop.reporting.render.status.status import status_document

EXIT_CODES = {
    ApplyState.CONVERGED: options.CONVERGED,
    ApplyState.HELD: options.HELD,
    ApplyState.FAILED: options.ERROR,
    ApplyState.WORKING: options.ERROR,
}

PlanFile = Annotated[
    Path | None,
    typer.Option(
        "--plan",
        metavar="FILE",
        help="Apply exactly the plan that `qlop plan --out FILE` wrote. The command"
        " refuses a plan that is no longer valid.",
        show_default=False,
    ),
]


@dataclass(slots=True, kw_only=True)
class ApplyResult:
    """The result of ``apply``."""

    state: ApplyState = ApplyState.WORKING
    last: CycleResult | None = None
    refused: list[str] = field(default_factory=list)
    """What has changed since the plan file was written. Then nothing is done."""
    left_out: list[str] = field(default_factory=list)
    """Actions that are not in the plan file."""
    errors: list[str] = field(default_factory=list)
    were_absent: set[GuestName] = field(default_factory=set)
    """The guests that did not exist in one of the cycles."""
    outcomes: dict[tuple[str, str], KeyOutcome] = field(default_factory=dict)
    """The last outcome of each guest and key that one of the cycles has planned."""


def apply(
    *,
    plan: PlanFile = None,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Apply the manifests once, without a daemon.

    Exit codes: 0 all guests match their manifests, 3 some changes were not made, 1 error.
    """
    settings = options.settings_of(config, overrides)
    saved = plan_file.read(plan) if plan is not None else None
    with Progress(quiet=as_json) as progress:
        result = asyncio.run(_apply(settings, saved, progress))
    if as_json:
        terminal.show_json(
            {
                "ending": result.state.value,
                "refused": [*result.refused],
                "left_out": [*result.left_out],
                "errors": [*result.errors],
                "outcomes": json_value([*result.outcomes.values()]),
                "status": status_document(result.last.status) if result.last else None,
            }
        )
    else:
        new = new_guests.running(result.last, result.were_absent) if result.last else []
        terminal.show(map(line, new_guests.known_lines(new)))
        terminal.show(result_lines(result))
        if guests := new_guests.awaited(new):
            terminal.show_note("Waiting until the new guests have booted. Ctrl-C ends only this.")
            with contextlib.suppress(KeyboardInterrupt):
                terminal.show(map(line, asyncio.run(new_guests.describe(settings.api, guests))))
    return EXIT_CODES[result.state]


async def _apply(settings: Settings, saved: SavedPlan | None, progress: Progress) -> ApplyResult:
    activity = Activity()

    def on_event(event: Event) -> None:
        activity.record()
        progress.event(event)

    async with for_commands.read_write(settings, on_event=on_event) as parts:
        return await run_cycles(parts, saved, activity, progress.cycle)


@dataclass(slots=True)
class Activity:
    """The time of the last event, or of the last cycle with an action in flight."""

    last: float | None = None

    def record(self) -> None:
        """Record an event."""
        self.last = asyncio.get_running_loop().time()

    def quiet_for(self, result: CycleResult) -> timedelta:
        """Return how long nothing has happened. ``result`` is the last cycle."""
        now = asyncio.get_running_loop().time()
        if self.last is None or result.started or apply_state.is_acting(result):
            self.last = now
        return timedelta(seconds=now - self.last)


async def run_cycles(
    parts: Components,
    saved: SavedPlan | None,
    activity: Activity,
    on_cycle: Callable[[CycleResult], None],
) -> ApplyResult:
    """Run cycles until nothing more can be done, and return the result.

    With a ``saved`` plan, only its actions are carried out.
    """
    result = ApplyResult()
    plan_filter = PlanFilter(saved=saved) if saved is not None else None
    if plan_filter is not None:
        parts.cycle_runner.input_builder.placements = plan_filter.saved.placements
        await observe(parts)  # As `qlop plan` did. Otherwise the first plan could differ.
        parts.cycle_runner.allow = plan_filter.allowed

    def is_over(found: CycleResult) -> bool:
        result.last = allowed = _allowed(found, plan_filter)
        result.were_absent |= {one.name for one in found.status.subjects if one.power is None}
        result.outcomes |= {(one.guest, one.key): one for one in outcomes_in(allowed)}
        on_cycle(allowed)
        if plan_filter is not None and plan_filter.differences:
            result.state, result.refused = ApplyState.FAILED, plan_filter.differences
        else:
            quiet_for = activity.quiet_for(allowed)
            result.state = apply_state.judge(allowed, quiet_for=quiet_for)
            if plan_filter is not None and _is_plan_file_done(found, allowed, quiet_for):
                result.state = ApplyState.HELD
        return result.state is not ApplyState.WORKING

    for error in await own_cycles.run_until_error(parts, is_over):
        result.errors.append(f"{type(error).__name__}: {error}")
        result.state = ApplyState.FAILED
    if result.last is not None and result.last.plan is not None and result.last.plan.unplanned:
        result.state = ApplyState.FAILED
    if plan_filter is not None:
        result.left_out = [*plan_filter.left_out.values()]
    return result


def _allowed(result: CycleResult, plan_filter: PlanFilter | None) -> CycleResult:
    """Return the result without actions that are not in the plan file."""
    if plan_filter is None or result.plan is None:
        return result
    return replace(result, plan=plan_filter.allowed(result.plan))


def _is_plan_file_done(found: CycleResult, allowed: CycleResult, quiet_for: timedelta) -> bool:
    """Return whether the plan file is done, and only other actions are left.

    Actions in the plan file may still have to wait, for example until a guest is healthy.
    """
    if found.plan is None or allowed.plan is None or found.started:
        return False
    if not found.plan.actions or allowed.plan.actions or apply_state.is_acting(found):
        return False
    left_out = {planned.action.subject for planned in found.plan.actions}
    return not apply_state.may_continue(allowed, except_for=left_out, quiet_for=quiet_for)


def result_lines(result: ApplyResult) -> list[Line]:
    """Return the result, what is held or failed, and what a person can do."""
    if result.refused:
        return [
            line(
                Span("refused: ", Tone.BAD),
                "the cluster or the manifests have changed since this plan was made",
            ),
            *(line("  ", difference) for difference in result.refused),
            line("Nothing was changed. Make a new plan with `qlop plan --out FILE`."),
        ]
    lines = [line(Span("error: ", Tone.BAD), error) for error in result.errors]
    if result.last is None:
        return lines
    status = result.last.status
    if any(finding.severity is Severity.ERROR for finding in status.findings):
        lines += findings_lines(status.findings)
    if status.stalled:
        lines.append(line(Span("stalled: ", Tone.BAD), status.stalled))
    failures = apply_state.final_failures(result.last)
    for name, message in failures.items():
        lines.append(line(Span("failed: ", Tone.BAD), f"{name}: {message}"))
    for subject in status.everything:
        held = held_in(subject.verdict)
        if held is None or subject.name in failures:
            continue
        word, tone = NEED_WORDS[need_in(status, subject)]
        lines.append(line(Span(f"{word}: ", tone), f"{subject.name}: {held.message}"))
        if held.remedy:
            lines.append(line(f"  remedy: {held.remedy}"))
    lines += [line(f"not in the plan, so not done: {text}") for text in result.left_out]
    tone = Tone.GOOD if result.state is ApplyState.CONVERGED else Tone.WARN
    tally = terminal.tally(status.ready, status.wanted)
    if warnings := warnings_in(result.outcomes.values()):
        lines += outcome_lines(warnings)
        tally, tone = f"{tally.rstrip('.')}, but {counts_text(warnings)}", Tone.WARN
    return [*lines, line(Span(tally, tone))]
