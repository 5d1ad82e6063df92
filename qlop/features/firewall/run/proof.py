"""Probe the paths to a service, and decide what the answers prove."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta

from qlop.adapters.system import progress
from qlop.model.features.firewall import (
    INTERNET,
    OWN_NETWORK,
    AccessProbed,
    AccessStatus,
    ProbePath,
)
from qlop.model.guest.health import Answer, Reply
from qlop.model.history.records import History
from qlop.model.subject import access_of
from qlop.ports import Clock, PathProber

PARALLEL = 4
CONFIRMATION = timedelta(seconds=20)
"""A wrong path is probed again after this time, because a guest may just be starting."""

Answers = Mapping[ProbePath, Answer]


async def probe_all(prober: PathProber, paths: Sequence[ProbePath]) -> Answers:
    """Return the answer for each path."""
    places = asyncio.Semaphore(PARALLEL)

    async def probe(path: ProbePath) -> Answer:
        async with places:
            with progress.waiting():
                return await prober.probe(path)

    return dict(zip(paths, await asyncio.gather(*map(probe, paths)), strict=True))


async def prove(prober: PathProber, clock: Clock, status: AccessStatus) -> AccessProbed:
    """Return the result of probing all paths."""
    result = judge(status, await probe_all(prober, status.paths), clock.now())
    if not result.wrong:
        return result
    await clock.sleep(CONFIRMATION)
    return judge(status, await probe_all(prober, status.paths), clock.now())


def judge(status: AccessStatus, answers: Answers, now: datetime) -> AccessProbed:
    """Return what the answers prove. Silence counts only if another probe could connect."""
    listening = {
        (path.address, path.port) for path, answer in answers.items() if answer.reply is Reply.GOOD
    }
    proved: dict[ProbePath, str] = {}
    wrong: dict[ProbePath, str] = {}
    unproven = []
    for path, answer in answers.items():
        is_open = answer.reply is Reply.GOOD
        is_up = (
            bool(listening)
            if path.place.name == INTERNET
            else (path.address, path.port) in listening
        )
        if answer.reply is Reply.NOT_SENT:
            unproven.append(f"{path.title}: {answer.text}")
        elif not is_up:
            unproven.append(f"{path.title}: no probe can connect, so the service may be down")
        elif not is_open and path.place.name == OWN_NETWORK:
            unproven.append(f"{path.title}: no connection; qlop may have no route to this network")
        else:
            results = proved if is_open == path.is_declared else wrong
            results[path] = f"{path.title} is {'open' if is_open else 'shut'}"
    outside = {path for path in answers if path.place.name == INTERNET and not path.is_declared}
    is_exposed = not outside.isdisjoint(wrong)
    blocked_at = now if outside and outside <= proved.keys() else status.blocked_at
    return AccessProbed(
        at=now,
        service=status.service,
        setup=status.setup,
        proved=tuple(proved.values()),
        wrong=tuple(wrong.values()),
        unproven=tuple(unproven),
        is_exposed=is_exposed,
        blocked_at=None if is_exposed else blocked_at,
    )


# Probe the access to services when it is due, and record the results.

PAUSE = timedelta(seconds=10)


async def run_probes(
    access: Callable[[], Sequence[AccessStatus]],
    history: Callable[[], History],
    prober: PathProber,
    clock: Clock,
    on_proof: Callable[[AccessProbed], None],
) -> None:
    """Probe one service after another, until this is cancelled."""

    def due() -> list[AccessStatus]:
        return [
            one
            for one in access()
            if one.is_due and access_of(one.service).object_id not in history().objects_in_flight
        ]

    while True:
        await clock.sleep(PAUSE)
        for status in due():
            if status in due():
                result = await progress.rest(prove(prober, clock, status))
                if status in due():  # Otherwise the rules or the guests have changed meanwhile.
                    on_proof(result)
