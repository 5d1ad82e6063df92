"""Simulate an accident in one state of a guest, and return the harm."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from qlop.model.verdict import Act, Held
from tests.faults.accidents.cases import STATE_ENDS, Accident, State, Steps, Target
from tests.faults.accidents.harm import HarmDetector
from tests.scenarios import stage, story
from tests.scenarios.story import Expectation, Step, Story

STATE_AT, ACCIDENT_AT, END_AT = 20.0, 120.0, 3000.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The harm, and the transcript."""

    harm: tuple[str, ...]
    transcript: str


def run_case(target: Target, state: State, accident: Accident) -> Outcome:
    """Return the harm of an accident to a guest in this state."""

    class Watch(HarmDetector):
        may_interrupt = frozenset({target.service}) if state.interrupts else frozenset()

    played = stage.play(_story(target, state, accident), Watch)
    return Outcome(
        harm=(*played.broken, *_unfinished(played)),
        transcript=played.transcript,
    )


def _story(target: Target, state: State, accident: Accident) -> Story:
    steps = [
        *_at(STATE_AT, state.steps),
        *_at(ACCIDENT_AT, accident.steps),
        *_at(ACCIDENT_AT, STATE_ENDS.get(state.name, ()), target),
    ]
    return replace(
        story.read("node-down-and-back"),
        name=f"{target.kind} {state.name} {accident.name}",
        script=tuple(sorted(steps, key=lambda step: step.at)),
        until=END_AT,
        expect=Expectation(),
    )


def _at(begin: float, steps: Steps, target: Target | None = None) -> Iterator[Step]:
    for after, verb, what in steps:
        if target is not None:
            what = what.format(node=target.node, vmid=target.vmid)  # noqa: PLW2901
        yield Step(at=begin + after, verb=verb, what=what)


def _unfinished(played: stage.Played) -> Iterator[str]:
    """Yield guests that are neither converged nor held with a remedy."""
    if played.last is None:
        yield "no cycle ended"
        return
    is_stalled = bool(played.last.status.stalled)
    for subject in played.last.status.subjects:
        match subject.verdict:
            case Act() if not is_stalled:
                yield f"{subject.name} does not finish"
            case Held(message=message, remedy=remedy, until=until):
                if not message or not (remedy or until):
                    yield f"{subject.name} is held without a remedy: {message}"
            case _:
                pass
