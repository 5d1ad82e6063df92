"""Make the list of what is probed, which a person sees before any probe."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from qlop.features.discovery.plan.addresses import SiteAddresses
from qlop.features.discovery.plan.candidates import Candidate
from qlop.features.discovery.plan.ports import NEVER_TRIED, takes_host, with_more
from qlop.features.discovery.plan.web_servers import is_loose
from qlop.model.desired.state import Desired, ExistingSource
from qlop.model.features.discovery import Remark, Request, Scope, Target
from qlop.model.guest.added_checks import is_covered
from qlop.model.guest.application_proof import ApplicationProof, pages_of
from qlop.model.guest.checks_file import ChecksEntry
from qlop.model.guest.health import HttpCheck, NetworkCheck, QueryCheck, TcpCheck, check_text
from qlop.model.guest.protocols import LOGIN_PORTS, MYSQL_PORT
from qlop.model.ids import VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.text import sentence
from qlop.model.observed.os_type import os_type_of
from qlop.model.plan.plan import PlanInput


def scope_of(
    groups: Sequence[Sequence[Candidate]],
    site: SiteAddresses,
    inputs: PlanInput,
    *,
    request: Request,
    entries: Collection[ChecksEntry],
    named: Collection[VmId],
) -> Scope:
    """Return the targets. ``named`` are the guests that the person has named.

    Raises:
        CommandError: if the address or the host of the request does not mean one guest.
    """
    desired, address = inputs.desired, request.address
    if address and (not named or sum(map(len, groups)) != 1):
        raise CommandError(
            "--address needs exactly one VM.", "qlop discover NAME --address ADDRESS"
        )
    if request.host and (not named or len(groups) != 1):
        raise CommandError(
            "--host needs exactly one guest or service.", "qlop discover NAME --host HOSTNAME"
        )
    for port in request.ports:
        if not 0 < port < 65536:
            raise CommandError(f"{port} is not a valid port.", "Write a number from 1 to 65535.")
        if port in NEVER_TRIED:
            raise CommandError(
                f"Port {port} is not probed, because a printer, DICOM or HL7 may get the request.",
                "If it has a web application, write the check yourself: see docs/health.md.",
            )
    in_use = {one.entry for one in site.guests.values()}
    stale = {one.vmid: one for one in entries if one not in in_use and one.vmid in named}
    targets, skipped = [], list[Remark]()
    for group in groups:
        target, remarks = _target(group, site, desired, address)
        first = group[0]
        target = _as_requested(target, group, inputs, request)
        if (old := stale.get(first.guest.vmid)) and not first.guest.template:
            target = replace(target, replaces=old.name or "another guest")
        if (
            target.places and (target.stated or target.revisable or trials(target))
        ) or target.replaces:
            targets.append(target)
        if first.guest.vmid in named:
            remarks = [replace(remark, is_expected=False) for remark in remarks]
            remarks += [
                remark for one in group for remark in _of_failed_checks(one, target, inputs)
            ]
        elif first.guest.template or first.is_temporary or first.is_replaced:
            continue
        skipped += remarks
    ports = {forms[0].port for one in targets if one.places for forms in trials(one)}
    ports.update(check.port for target in targets if target.places for check in target.revisable)
    return Scope(
        cluster=desired.cluster.name,
        targets=tuple(targets),
        ports=tuple(sorted(ports)),
        skipped=tuple(skipped),
    )


def _as_requested(
    target: Target, group: Sequence[Candidate], inputs: PlanInput, request: Request
) -> Target:
    """Return the target with the wishes of the request, and with the last answers to its checks."""
    pages: dict[str, bool] = {}
    for replica in group:
        for label, is_of_server in pages_of(
            inputs.observed.whole_health(replica.guest.vmid)
        ).items():
            pages[label] = is_of_server or pages.get(label, False)
    noted = [{*replica.entry.databases} if replica.entry else set[int]() for replica in group]
    proof = replace(
        target.proof,
        os_type=os_type_of(group[0].guest),
        databases=tuple(set.intersection(*noted)),
        pages=pages,
    )
    is_named = bool(request.names)
    revisable = (
        check
        for check in proof.reporting
        if isinstance(check, HttpCheck) and request.revises
        if check.port not in NEVER_TRIED and not check.headers
        if is_loose(check) or (is_named and check.highest < 300 and not check.contains)
    )
    more_ports = tuple(dict.fromkeys(request.ports))
    return replace(
        target,
        proof=proof,
        host=request.host,
        more_ports=more_ports,
        is_named=is_named,
        revisable=(*revisable,),
    )


def trials(target: Target) -> list[tuple[NetworkCheck, ...]]:
    """Return the checks to try for each port that has none yet, the strictest first."""
    # A start page or a side service shows the system as well as a login does.
    needless = set(LOGIN_PORTS if replace(target.proof, pages={}, databases=()).proofs else ())
    if any(isinstance(check, QueryCheck) for check in target.existing):
        needless.add(MYSQL_PORT)
    known = (
        tuple(replace(check, host=target.host) if takes_host(check) else check for check in forms)
        for forms in with_more(target.more_ports)
        if forms[0].port not in needless
    )
    new = (one for one in known if not is_covered(one[0], (*target.existing, *target.carried)))
    return [*((check,) for check in target.carried), *new]


def _of_failed_checks(one: Candidate, target: Target, inputs: PlanInput) -> list[Remark]:
    """Return the checks that the guest has failed at their last attempts."""
    health = inputs.observed.whole_health(one.guest.vmid)
    holder = inputs.desired.services[one.want.service] if one.want else one.entry
    if health is None or holder is None or one.why_not_tried:
        return []
    own = {check_text(check) for check in target.existing if isinstance(check, NetworkCheck)}
    remedy = (
        f"If this service is gone, remove the check: {holder.origin.file}:{holder.origin.line}"
    )
    return [
        Remark(
            label=one.identity.label,
            reason=sentence(f"Its check {state.check} fails now: {state.message}"),
            remedy=remedy,
        )
        for state in health.failed
        if state.check in own
    ]


def _target(
    group: Sequence[Candidate], site: SiteAddresses, desired: Desired, address: str
) -> tuple[Target, list[Remark]]:
    target = _with_checks(group, desired)
    service = desired.services[group[0].want.service] if group[0].want else None
    if service is not None and (service.balancer or service.vpn):
        reason = "qlop has built this guest, and sets its checks."
        return target, [Remark(label=target.label, reason=reason, is_expected=True)]
    if reasons := [(one, one.why_not_tried) for one in group if one.why_not_tried]:
        remarks = [
            Remark(label=one.identity.label, reason=why, is_expected=len(reasons) == len(group))
            for one, why in reasons
        ]
        return target, remarks + _for_replicas(target)

    stated = site.stated(group[0], address) if address else None
    if stated is None and (carried := _carried_address(group)):
        stated = site.stated(group[0], carried)
    found = [site.places(one, stated.address if stated else "") for one in group]
    remarks = [remark for _, own in found for remark in own]
    shared = set.intersection(*({place.card for place in places} for places, _ in found))
    if not shared or (address and "" not in shared):
        return target, remarks + _for_replicas(target)
    if "" not in shared or (stated and stated.address == group[0].fixed):
        stated = None
    places = tuple(place for places, _ in found for place in places if place.card in shared)
    return replace(target, places=places, stated=stated), remarks


def _with_checks(group: Sequence[Candidate], desired: Desired) -> Target:
    first, guests = group[0], tuple(one.identity for one in group)
    listed = first.entry.checks if first.entry else ()
    if first.want is None:
        wanted = (one for one in desired.guests.values() if one.vmid == first.guest.vmid)
        services = (
            desired.services[one.service]
            for one in wanted
            if isinstance(one.source, ExistingSource)
        )
        awaited_by = next((one.name for one in services if len(one.guests) == 1), "")
        return Target(
            guests=guests, proof=ApplicationProof(reporting=listed), awaited_by=awaited_by
        )
    service = desired.services[first.want.service]
    proof = ApplicationProof(deciding=service.checks, reporting=service.reported_checks)
    safe = (one for one in listed if one.port not in NEVER_TRIED and not isinstance(one, TcpCheck))
    carried = (check for check in safe if not is_covered(check, service.all_checks))
    return Target(guests=guests, service=first.want.service, proof=proof, carried=(*carried,))


def _carried_address(group: Sequence[Candidate]) -> str:
    """Return the address that a VM has got in the file of checks, if its manifest lacks it."""
    one = group[0]
    if group[1:] or one.want is None or one.entry is None or one.fixed or not one.takes_address:
        return ""
    return one.entry.address


def _for_replicas(target: Target) -> list[Remark]:
    if not target.guests[1:]:
        return []
    reason = "A check must pass on all replicas, so none of them is probed."
    return [Remark(label=target.label, reason=reason, is_expected=True)]
