"""Read the facts for the handbook from the cluster, the journal and the daemon."""

import asyncio
import contextlib
import grp
import pwd
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import date, datetime

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.parsers import parse
from qlop.adapters.pve.parsers.parse import parse_accounts
from qlop.adapters.pve.reads import api_reads
from qlop.adapters.settings.reporting import WebSettings
from qlop.adapters.settings.settings import Settings
from qlop.cli.client import daemon_client, daemon_cycle
from qlop.cli.client.daemon_client import DaemonReply, Refusal
from qlop.cli.handbook import read_month
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.command_rules import handbook
from qlop.daemon.web.authorization import Right
from qlop.daemon.web.tokens import Tokens
from qlop.model.ids import VmId
from qlop.model.observed.account import Account
from qlop.model.observed.usage import FileSystem
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.status.cycle_result import CycleResult, problem_of
from qlop.model.status.guest_record import GuestRecord, GuestRecords
from qlop.model.status.status import Status
from qlop.model.text.json_value import documents_in
from qlop.ports import PveApi
from qlop.reporting.render.handbook.facts import Facts, Privileges
from qlop.reporting.render.handbook.period import Period
from qlop.watch.oversight.run import snapshots


def read(settings: Settings, month: Period | date | None = None) -> Facts:
    """Return the facts. Nothing is changed.

    Raises:
        CommandError: if the manifests have errors, or the list of guests can't be read.
    """
    result = _read_cluster(settings)
    _check(result)
    inputs = result.inputs
    assert inputs is not None, "the check has found a plan"
    assert result.plan is not None
    facts = Facts(
        desired=inputs.desired,
        observed=inputs.observed,
        history=inputs.history,
        managed=handbook.managed(inputs),
        backups={status.guest: status for status in result.status.backups},
        survive={status.guest: status for status in result.status.survive},
        dumps_verified_at={
            dump.name: verified_at(daemon_client.ask(settings.socket_file, "dumps", dump.name))
            for dump in inputs.desired.dumps
        },
        privileges=Unknown("no guest with patient data was found"),
        operators=operators(settings.web, settings.socket_group),
        month=read_month.read(read_month.store_of(settings, inputs), inputs, result.plan, month),
        risks=result.status.risks,
        records=_records(result.status, daemon_client.ask(settings.socket_file, "status")),
    )
    facts = replace(facts, backup_counts=handbook.backup_counts(inputs, result.plan, facts))
    if vmids := [have.vmid for have in facts.patient_guests]:
        return replace(facts, privileges=asyncio.run(_privileges(settings, vmids)))
    return facts


def _read_cluster(settings: Settings) -> CycleResult:
    seen = daemon_cycle.take(settings)
    if seen is not None and (inputs := handbook.with_judged_backups(seen)):
        status = asyncio.run(_with_snapshots(settings, seen.status))
        return replace(seen, inputs=inputs, status=status)
    from qlop.cli.own_reads import read_guests

    return read_guests.read(
        settings,
        check=_check,
        ask=lambda _: Questions(archives=True, reused_vmids=True),
        needs_risks=lambda _: True,
        snapshots_of=lambda seen: seen.status.guests,
    )


async def _with_snapshots(settings: Settings, status: Status) -> Status:
    with contextlib.closing(ProxmoxerApi(settings.api)) as api:
        return await snapshots.read_into(api, status, status.guests)


def _records(status: Status, reply: DaemonReply | Refusal | None) -> list[GuestRecord]:
    """Return all guests. Only the daemon asks guest agents, so it adds the file systems of VMs."""
    document = reply.document if isinstance(reply, DaemonReply) else None
    rows = documents_in(document.get("all_guests")) if isinstance(document, dict) else []
    of_daemon = {str(row["name"]): documents_in(row["file_systems"]) for row in rows}
    records = []
    for guest in GuestRecords(status):
        disks = tuple(
            FileSystem(
                mountpoint=str(disk["mountpoint"]),
                used_bytes=int(str(disk["used_bytes"])),
                total_bytes=int(str(disk["total_bytes"])),
            )
            for disk in of_daemon.get(guest.name, ())
        )
        records.append(replace(guest, file_systems=guest.file_systems or disks))
    return records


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
        return await privileges(api, vmids)


# Read who has access to guests in PVE, and who can use qlop.

ACCOUNTS_AT_ONCE = 2
"""A node answers three requests at the same time. One stays free for other clients."""

_NEEDS_AUDIT = ("/access", "/access/groups")
"""Without ``Sys.Audit`` on the second path, PVE lists only some users, and reports no error."""


async def privileges(api: PveApi, vmids: Sequence[VmId]) -> Known[Privileges] | Unknown:
    """Return the privileges of all accounts on these guests. A partial list is never returned."""
    own = await api_reads.ask(api, read_calls.permissions(), parse.parse_permissions)
    if isinstance(own, Unknown):
        return own
    for path in _NEEDS_AUDIT:
        if "Sys.Audit" not in own.value.get(path, ()):
            return Unknown(f"the API token of qlop needs Sys.Audit on {path}")
    accounts = await api_reads.ask(api, read_calls.accounts(), parse_accounts)
    if isinstance(accounts, Unknown):
        return accounts
    found = {}
    for first in range(0, len(accounts.value), ACCOUNTS_AT_ONCE):
        some = accounts.value[first : first + ACCOUNTS_AT_ONCE]
        answers = await asyncio.gather(*(_of_account(api, account, vmids) for account in some))
        for account, answer in zip(some, answers, strict=True):
            if isinstance(answer, Unknown):
                return answer
            found[account] = answer
    return Known(found)


async def _of_account(
    api: PveApi, account: Account, vmids: Sequence[VmId]
) -> Mapping[VmId, frozenset[str]] | Unknown:
    """Ask for each guest, because PVE's list of all paths does not show the role ``NoAccess``."""
    found = {}
    for vmid in vmids:
        call = read_calls.guest_permissions(account.name, vmid)
        answer = await api_reads.ask(api, call, parse.parse_permissions)
        if isinstance(answer, Unknown):
            return answer
        found[vmid] = answer.value.get(f"/vms/{vmid}", frozenset())
    return found


def operators(web: WebSettings, group: str) -> Known[Mapping[str, str]] | Unknown:
    """Return the users of this machine and the named tokens that can use qlop, with their rights."""
    tokens = Tokens(directory=web.tokens, common=None, now=float)
    valid = tokens.valid()
    if tokens.problems:
        return Unknown(min(tokens.problems))
    found = {f"user {name}": Right.OPERATE.value for name in sorted({"root", *_members(group)})}
    found |= {f"token {token.name}": token.right.value for token in valid or ()}
    if valid is None:
        found["all users of qlop's machine, unless web.token is set"] = Right.READ.value
    return Known(found)


def _members(name: str) -> list[str]:
    try:
        group = grp.getgrnam(name)
    except KeyError:
        return []
    return [
        *group.gr_mem,
        *(user.pw_name for user in pwd.getpwall() if user.pw_gid == group.gr_gid),
    ]
