"""``qlop copy-vms URL VMID...``: copy VMs of another PVE by backup and restore."""

import asyncio
import contextlib
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
from pydantic import ValidationError

from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.parsers.upid import vmid_of
from qlop.adapters.secrets import secret_file
from qlop.adapters.settings.connections import ApiSettings
from qlop.adapters.settings.settings import Settings
from qlop.cli import options
from qlop.cli.commands.moving_in import permission, records
from qlop.cli.commands.moving_in.copy_server import say
from qlop.cli.order_options import OrderOptions
from qlop.cli.own_reads import read_cluster
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.ids import StorageId, VmId
from qlop.model.plan.questions import Questions
from qlop.model.value_class import value_class
from qlop.moving_in import vm_copy, vm_plan
from qlop.moving_in.failure import CopyError
from qlop.moving_in.vm_copy import AT_ONCE, VmCopies
from qlop.moving_in.vm_plan import VmRecord, VmRequest, VmStep
from qlop.prediction.preview import problem_of
from qlop.reporting.audit_trail.recorded_api import RecordedApi
from qlop.reporting.audit_trail.writer import Trail
from qlop.reporting.telemetry.clock import SystemClock, SystemIds

Url = Annotated[str, typer.Argument(help="The other PVE: https://HOST:8006.")]
Vms = Annotated[
    list[str], typer.Argument(help="VMIDs in the other PVE. OLD:NEW gives the copy another VMID.")
]


@value_class
class VmOptions:
    """The options of the command."""

    token_id: Annotated[str, typer.Option("--token-id", help="API token of the other PVE.")]
    token_file: Annotated[
        Path, typer.Option("--token-file", help="File with the secret of this token.")
    ]
    via: Annotated[
        str,
        typer.Option(
            "--via",
            metavar="STORAGE",
            help="A backup storage with the same name in both clusters.",
        ),
    ]
    storage: Annotated[str, typer.Option("--storage", help="Storage for the new disks.")]
    ca_file: Annotated[
        Path | None, typer.Option("--ca-file", help="CA certificate of the other PVE.")
    ] = None
    at_once: Annotated[
        int,
        typer.Option(
            "--at-once",
            metavar="NUMBER",
            min=1,
            max=AT_ONCE,
            help="How many VMs may be down at the same time.",
        ),
    ] = AT_ONCE
    undo: Annotated[
        bool, typer.Option("--undo", help="Shut the copies down, and start the old VMs.")
    ] = False
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Check both clusters, and change nothing.")
    ] = False
    yes: options.Yes = False


def copy_vms(url: Url, vms: Vms, *, chosen: VmOptions, given: OrderOptions) -> int:
    """Copy VMs of another PVE into this cluster, by backup and restore.

    The old VMs are shut down and kept. After an interruption, run the same command again.
    """
    vmids, other = _vmids(vms), _other_api(url, chosen)
    settings = options.settings_of(given.config, given.overrides)
    trail, host = Trail(settings.log.audit_socket), other.endpoints[0].host
    with contextlib.ExitStack() as stack:
        files = {
            vmid: stack.enter_context(
                records.locked(settings, f"vm-{host}-{vmid}", VmRecord, trail)
            )
            for vmid in vmids
        }
        there, here = (
            RecordedApi(
                api=stack.enter_context(contextlib.closing(ProxmoxerApi(api))),
                trail=trail,
                token_id=api.token_id,
            )
            for api in (other, settings.api)
        )
        saved = [file.read() for file in files.values()]
        if chosen.undo and not any(saved):
            raise CommandError(
                f"There is no record of a copy of VM {', '.join(map(str, vmids))} from {host}.",
                "Nothing was changed. Use the same URL and VMIDs as for the copy.",
            )
        run = VmCopies(
            other=there,
            here=here,
            clock=SystemClock(),
            records={one.old_vmid: one for one in saved if one and one.step is not VmStep.UNDONE},
            save=lambda record: files[record.old_vmid].save(record),
            say=say,
            check_allowed=partial(
                permission.check_no_freeze if chosen.undo else permission.check_daemon, given
            ),
            at_once=chosen.at_once,
        )
        request = VmRequest(
            id=SystemIds().cycle_id(),
            vmids={
                old: new
                for old, new in vmids.items()
                if old not in run.records and not chosen.undo
            },
            backup_storage=StorageId(chosen.via),
            storage=StorageId(chosen.storage),
        )
        try:
            problems = asyncio.run(_carry_out(run, request, settings, chosen))
        except (CopyError, KeyboardInterrupt) as error:
            problems = [str(error) or "Interrupted."]
    say("\n".join(f"VM {vmid}: {_state_text(run.records.get(vmid))}" for vmid in vmids))
    if problems:
        raise CommandError("Not all VMs are done.", "\n".join(problems))
    return options.CONVERGED


async def _carry_out(
    run: VmCopies, request: VmRequest, settings: Settings, chosen: VmOptions
) -> list[str]:
    work = [one for one in run.records.values() if chosen.undo or one.step is not VmStep.DONE]
    if request.vmids:
        needed = Questions(site=True, vmid_uses=True, vmids=frozenset(request.vmids.values()))
        seen = await asyncio.to_thread(
            read_cluster.read_more, settings, _check_complete, lambda _: needed
        )
        _check_complete(seen)
        assert seen.inputs is not None, "the cluster was read"
        for one in vm_plan.planned(
            request, await vm_copy.observe(run.other, run.clock), seen.inputs
        ):
            await run.check_storage(one)
            say(
                f"{one.name} ({one.old_vmid} on {one.old_node}) becomes VM {one.vmid} on {one.node}."
            )
            work.append(one)
    if chosen.dry_run or not work:
        return []
    run.check_allowed()
    if chosen.undo:
        permission.confirm("undo", "go back to the old VMs, with their old data", yes=chosen.yes)
        return await run.undo(work)
    permission.confirm("copy", "shut these VMs down and copy them", yes=chosen.yes)
    return await run.copy(work)


def _check_complete(seen: CycleResult) -> None:
    if problem := problem_of(seen):
        raise CopyError(problem)


def _vmids(texts: Sequence[str]) -> dict[VmId, VmId]:
    found: dict[VmId, VmId] = {}
    for text in texts:
        first, _, second = text.partition(":")
        old, new = vmid_of(first), vmid_of(second or first)
        if old is None or new is None or old in found or new in found.values():
            raise typer.BadParameter(f"{text!r} is invalid or repeated. Write 101, or 101:4101.")
        found[old] = new
    return found


def _other_api(url: str, chosen: VmOptions) -> ApiSettings:
    secret = secret_file.read(
        secret_file.SecretFile(path=chosen.token_file, name="the secret of the token")
    )
    if secret.refusal:
        raise CommandError(secret.refusal, secret.remedy)
    values = {"endpoints": url, "token_id": chosen.token_id, "ca_file": chosen.ca_file}
    try:
        return ApiSettings.model_validate({**values, "token_secret": secret.text})
    except ValidationError:
        raise typer.BadParameter(
            "write the URL as https://HOST:8006, and --token-id as USER@REALM!TOKEN"
        ) from None


def _state_text(record: VmRecord | None) -> str:
    if record is None:
        return "unchanged."
    if record.step is VmStep.UNDONE:
        return "is back in the other cluster. Before another attempt, delete its copy in PVE."
    if record.step is VmStep.DONE:
        return f"is now VM {record.vmid} of this cluster. To manage it: `qlop import --vmid {record.vmid}`."
    return f"has stopped at '{record.step.value}', and may be down. Run the command again, or with --undo."
