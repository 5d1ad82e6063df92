"""Read the facts for the handbook from the cluster, the journal and the daemon."""

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from qlop.cli import daemon_client, read_cluster
from qlop.cli.daemon_client import DaemonReply, Refusal
from qlop.cli.handbook import who_may
from qlop.cli.terminal import CommandError
from qlop.controller.cycle import CycleResult
from qlop.controller.prediction.preview import problem_of
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.ids import VmId
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.pve.http.client import ProxmoxerApi
from qlop.render.handbook.facts import Facts, Privileges
from qlop.settings.settings import Settings


def read(settings: Settings) -> Facts:
    """Return the facts. Nothing is changed.

    Raises:
        CommandError: if the manifests have errors, or the list of guests can't be read.
    """
    result = read_cluster.read_more(settings, _check, lambda _: Questions(archives=True))
    _check(result)
    source = result.source
    assert source is not None, "the check has found a plan"
    owned = PlanBuilder(source).ownership.owned
    facts = Facts(
        desired=source.desired,
        observed=source.observed,
        history=source.history,
        managed={
            name: owned[want.replica]
            for name, want in source.desired.guests.items()
            if want.replica in owned
        },
        backups={status.guest: status for status in result.status.backups},
        survive={status.guest: status for status in result.status.survive},
        dumps_verified_at={
            dump.name: verified_at(daemon_client.ask(settings.socket_file, "dumps", dump.name))
            for dump in source.desired.dumps
        },
        privileges=Unknown("no guest with patient data was found"),
        operators=who_may.operators(settings.web, settings.socket_group),
    )
    if vmids := [have.vmid for have in facts.patient_guests]:
        return replace(facts, privileges=asyncio.run(_privileges(settings, vmids)))
    return facts


def verified_at(reply: DaemonReply | Refusal | None) -> Known[datetime | None] | Unknown:
    """Return the time of the newest verified dump in the daemon's list of dumps."""
    match reply:
        case DaemonReply(document=[{"verified_at": str() as at}]):
            return Known(datetime.fromisoformat(at))
        case DaemonReply(document=[{"dumps": [_, *_]}]):
            return Known(None)
        case DaemonReply():  # The daemon may not have read their directory.
            return Unknown("the daemon lists no dumps")
        case _:
            return Unknown("the daemon could not be asked")


def _check(result: CycleResult) -> None:
    if problem := problem_of(result):
        raise CommandError(f"the handbook was not written: {problem}", "see `qlop status`")


async def _privileges(settings: Settings, vmids: Sequence[VmId]) -> Known[Privileges] | Unknown:
    with contextlib.closing(ProxmoxerApi(settings.api)) as api:
        return await who_may.privileges(api, vmids)
