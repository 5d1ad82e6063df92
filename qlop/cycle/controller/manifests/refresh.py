"""Bring the daemon to the newest manifests while a command waits."""

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.cycle.controller.manifests.reader_process import ManifestProcess
from qlop.model.messages.finding import Finding, Severity
from qlop.model.status.status import Status

if TYPE_CHECKING:
    from qlop.cycle.controller.git.git_watch import GitWatch

FETCH_S: Final = 8.0
FAILING_FETCH_S: Final = 3.0
"""The wait if the last fetch has failed too. The command may be the repair of the git server."""
PLAN_S: Final = 20.0
"""The wait for the read and the cycle. Only new manifests need a cycle."""
POLL_S: Final = 0.05
NOT_NEWEST: Final = "manifests-not-newest"


async def refresh(
    git: GitWatch | None,
    manifests: ManifestProcess,
    status: Callable[[], Status | None],
    request_cycle: Callable[[], None],
) -> tuple[Finding, ...]:
    """Fetch and read the manifests, and wait until ``status`` has them.

    Return the reasons why it does not have the newest ones.
    """
    found = await _fetch(git) if git is not None else ()
    try:
        async with asyncio.timeout(PLAN_S):
            await manifests.await_read()
            request_cycle()
            while not _is_planned(manifests.in_force(), status()):  # noqa: ASYNC110 - a short wait
                await asyncio.sleep(POLL_S)
    except TimeoutError:
        text = f"The daemon has not planned with the newest manifests within {PLAN_S:.0f} s."
        found += (Finding.warning(NOT_NEWEST, text),)
    findings = manifests.in_force().findings
    return (*found, *(one for one in findings if one.severity is Severity.ERROR))


async def _fetch(git: GitWatch) -> tuple[Finding, ...]:
    limit_s = FETCH_S if git.problem is None else FAILING_FETCH_S
    text = ""
    try:
        async with asyncio.timeout(limit_s):
            await git.await_next()
    except TimeoutError:
        text = f"The git server has not answered within {limit_s:.0f} s."
    if git.problem is not None:
        return (git.problem,)
    if git.waiting and not text:
        text = f"Commit {git.waiting:.10} waits for the previous ring of the fleet."
    return (Finding.warning(NOT_NEWEST, text),) if text else ()


def _is_planned(active: ActiveManifests, status: Status | None) -> bool:
    if status is None or active.desired is None:
        return status is not None
    return (status.revision, status.commit) == (active.desired.revision, active.commit)
