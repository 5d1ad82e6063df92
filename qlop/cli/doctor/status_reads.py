"""Make the reads of ``qlop status``, and name those that fail."""

from collections.abc import Iterator, Mapping
from http import HTTPStatus

from qlop.adapters.pve.reads import failed_reads
from qlop.adapters.settings.settings import Settings
from qlop.cli.own_reads import read_cluster
from qlop.cycle.controller.manifests.active import ActiveManifests, KnownManifests
from qlop.daemon.wiring import for_commands
from qlop.model.features.risks import RiskKind
from qlop.model.messages.check_result import CheckResult, failure, passed, warning
from qlop.model.messages.finding import Finding
from qlop.model.messages.text import first_names, sentence
from qlop.model.status.status import Status
from qlop.ports import PortError

_SHOWN_MAX = 3
_REFUSALS = frozenset({HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN})
_AFTER_REFUSAL = "If the token has all its privileges, PVE has changed. Update qlop, or report it."
_UNREAD = frozenset({RiskKind.BACKUP_UNKNOWN, RiskKind.JOB_UNKNOWN})
_WITHOUT_MANIFESTS = ActiveManifests(
    desired=None, findings=(Finding.error("manifests-none", ""),), is_current=False
)
"""With errors in the manifests, the status would read nothing."""


async def check(settings: Settings, manifests: ActiveManifests) -> list[CheckResult]:
    """Return a result for each error of a read. A refusal is a failure, because it will stay."""
    with failed_reads.noted() as failed:
        async with for_commands.read_only(settings.model_copy(update={"git": None})) as parts:
            known = manifests if manifests.desired is not None else _WITHOUT_MANIFESTS
            parts.cycle_runner.manifests = KnownManifests(known)
            result = await read_cluster.status_of(parts, with_snapshots=True)

    results = [*_of_errors(failed)] or [*_of_answers(result.status)]
    return results or [passed("All reads of the status work.")]


def _of_errors(failed: Mapping[str, PortError]) -> Iterator[CheckResult]:
    reads_by_error: dict[tuple[int | None, str], list[str]] = {}
    for read, error in sorted(failed.items()):
        reads_by_error.setdefault((error.status, str(error)), []).append(read)
    for (status, message), reads in reads_by_error.items():
        text = sentence(f"The status can't read {first_names(reads, _SHOWN_MAX)}: {message}")
        if status not in _REFUSALS:
            yield warning(text)
        elif "VM.Config.Options" in message:  # No token that only reads can have it.
            yield warning(text, "PVE requires this privilege to read a container with variables.")
        else:
            yield failure(text, _AFTER_REFUSAL)


def _of_answers(status: Status) -> Iterator[CheckResult]:
    """Yield what is unknown without any error: PVE has left it out, or has changed its form."""
    risks = status.risks.risks if status.risks is not None else ()
    texts = {risk.message for risk in risks if risk.kind in _UNREAD}
    texts |= {spot.reason for spot in status.protections.blind_spots}
    return (warning(sentence(f"The status is incomplete: {text}")) for text in sorted(texts))
