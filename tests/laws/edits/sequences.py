"""Play a sequence, and shorten one that fails.

A sequence is a start and steps, separated by semicolons: ``vm; set cpu.cores 4; refuse; crash``.
The last word of the start may name a site of pvesim: ``vm zfs; set cpu.cores 4``.
"""

import re
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field

from tests.laws.edits import facts, manifests, protection, remedies, steps, twin
from tests.laws.edits.oracles import LawError
from tests.laws.edits.site import ORACLES, Site
from tests.laws.support import closed_loop


@dataclass
class Outcome:
    """A site after a sequence."""

    site: Site
    fault: LawError | None = None
    reverted: list[range] = field(default_factory=list)
    """The numbers of the steps from each reverted commit to its revert."""
    pending: dict[int, set[str]] = field(default_factory=dict)
    """The options that people had left pending in PVE before each commit."""
    changed: dict[int, set[str]] = field(default_factory=dict)
    """The options that each step has changed, in the manifest or by hand."""


def _run(start: str, taken: list[str], oracles: Collection[str]) -> Outcome:
    site = Site(start, oracles)
    outcome, commits = Outcome(site), []

    async def story() -> None:
        try:
            await site.begin()
            for number, step in enumerate(taken):
                before, pending = len(site.commits), site.pending_by_hand()
                wanted, by_hand = manifests.wanted(site.spec, 1), {*site.scene.by_hand}
                await steps.take(site, step)
                edited = facts.differing(wanted, manifests.wanted(site.spec, 1))
                outcome.changed[number] = {*map(facts.option_of, edited)}
                outcome.changed[number] |= {option for _, option in site.scene.by_hand - by_hand}
                if len(site.commits) > before:
                    commits.append(number)
                    outcome.pending[number] = pending
                elif len(site.commits) < before:
                    outcome.reverted.append(range(commits.pop(), number + 1))
            await remedies.finish(site)
            if site.name and "protection" in oracles:
                await protection.check(site)
        except LawError as fault:
            outcome.fault = fault
        finally:
            await site.daemon.stop()

    closed_loop.run(story())
    return outcome


def _compare_with_twin(outcome: Outcome, start: str, taken: list[str]) -> None:
    between = {number for span in outcome.reverted for number in span}
    unseen = {number for span in outcome.reverted for number in (span[0], span[-1])}
    unseen |= {number for number in between if taken[number] == "remedy"}
    other = _run(start, [one for number, one in enumerate(taken) if number not in unseen], ())
    outcome.site.log += [f"twin: {line}" for line in other.site.log]
    if other.fault is not None:
        raise other.fault
    edits = " ".join(taken[number] for number in between)
    by_hand = {*re.findall(r"by-hand (?:delete=)?(\w+)", edits)}
    by_hand.update(*(outcome.pending[span[0]] for span in outcome.reverted))
    for span in outcome.reverted:  # The twin lacks remedies, also those for earlier commits.
        remedied = (outcome.changed[number] for number in span if taken[number] == "remedy")
        by_hand |= set().union(*remedied) - outcome.changed[span[0]]
    twin.compare(outcome.site, other.site, by_hand)


def play(sequence: str, oracles: Collection[str] = ORACLES) -> Outcome:
    """Take the steps, give all approvals, and compare the guests with their twins."""
    start, *taken = (one.strip() for one in sequence.split(";"))
    outcome = _run(start, taken, oracles)
    if outcome.fault is None and outcome.reverted and "revert" in oracles:
        try:
            _compare_with_twin(outcome, start, taken)
        except LawError as fault:
            outcome.fault = fault
    return outcome


def on_site(sequence: str, site: str) -> str:
    """Return the same steps for a site of pvesim. Without a name, they stay on one node."""
    start, joint, taken = sequence.partition(";")
    return f"{start} {site}".strip() + joint + taken


def _simpler(parts: list[str], at: int) -> Iterator[list[str]]:
    """Yield the sequence without a step, also without a later revert, or with a part of it."""
    before, after = parts[:at], parts[at + 1 :]
    if at:
        yield before + after
    for number in (number for number, one in enumerate(after) if at and one == "revert"):
        yield before + after[:number] + after[number + 1 :]
    joint = " & " if at else " "
    words = parts[at].split(joint)
    for number in range(not at, len(words)) if len(words) > 1 else ():
        yield [*before, joint.join(words[:number] + words[number + 1 :]), *after]
    if not at and parts[0].startswith("two-"):
        yield [re.sub(r"two-(\w+)s\b", r"\1", parts[0]), *after]


def shortest(sequence: str, fault: LawError, oracles: Collection[str] = ORACLES) -> str:
    """Return a sequence with the same fault, of which no step can be left out."""
    return shortened(sequence, fault, lambda text: play(text, oracles).fault)


def shortened(sequence: str, fault: LawError, fault_of: Callable[[str], LawError | None]) -> str:
    """Leave out steps and words for as long as ``fault_of`` finds the same fault."""
    parts, tried = sequence.split("; "), set()

    def fails(candidate: list[str]) -> bool:
        if (text := "; ".join(candidate)) in tried:
            return False
        tried.add(text)
        found = fault_of(text)
        return found is not None and found.group == fault.group

    before = None
    while parts != before:
        before = parts
        for at in (0, *range(len(parts) - 1, 0, -1)):
            if at < len(parts):
                parts = next(filter(fails, _simpler(parts, at)), parts)
    return "; ".join(parts)


def report(sequence: str, fault: LawError) -> str:
    """Return a fault with the command that replays it."""
    return f'{fault}\n  python -m tests.laws.edits --replay "{sequence}"'
