"""Keep configuration files in VMs as the manifests declare them.

Each file has its own verdict, so an unreadable file never holds its guest: a hung guest must still
be healed. A write is an action on the guest, so rollouts, approvals and suspensions apply to it.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from qlop.features.balancer.plan import new_configuration
from qlop.features.firewall.plan import balancer_lists
from qlop.features.gateways.plan import vpn_peers
from qlop.features.software.plan import growth
from qlop.model.action import expect
from qlop.model.action.action import WriteFile
from qlop.model.action.action_id import action_id
from qlop.model.addresses.peer_addresses import with_present_peers
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.features import gateways
from qlop.model.features.balancer import CONFIG_FILE
from qlop.model.features.files import DesiredFile, file_subject, is_ours, version_of
from qlop.model.guest import agent_limits
from qlop.model.guest.guest import FileLocation, Power
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, ObjectId
from qlop.model.messages.text import sentence
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Change, PlannedAction, ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.reading import Absent, Known, Unknown
from qlop.model.verdict import Converged, Held, Hold
from qlop.rules.builder import missing_privilege
from qlop.rules.builder.approvals import approval_of
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_vmid, precondition_of
from qlop.rules.config import allowed_changes, linux_only
from qlop.rules.ownership.marks import config_of, is_pending


def plan_files(builder: PlanBuilder) -> Mapping[ObjectId, GuestName]:
    """Plan the files of all running guests. Return the files that differ, with their guests."""
    differing: dict[ObjectId, GuestName] = {}
    asked: set[FileLocation] = set()
    for want, guest in _guests_with_files(builder):
        with builder.planning(want.name):
            _plan_guest(builder, want, guest, differing, asked)
    builder.ask(Questions(guest_files=frozenset(asked)))
    return differing


def _plan_guest(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    differing: dict[ObjectId, GuestName],
    asked: set[FileLocation],
) -> None:
    """Plan the files of one guest, and add them to ``differing`` and ``asked``."""
    writes = []
    earlier: Held | None = None
    service = builder.inputs.desired.services[want.service]
    tied = new_configuration.tied_to_config(builder.inputs, service, guest)
    for file in _in_order(service.files, tied):
        if file.index not in {None, want.index}:
            continue
        subject = file_subject(want.name, file.path).object_id
        location = FileLocation(vmid=guest.vmid, node=guest.node, path=file.path)
        asked.add(location)
        result = _needs(builder, want, file, location)
        if isinstance(result, WriteFile):
            held = _obstacle(builder, file, earlier) or _windows_hold(builder, guest, result)
            result = held or growth.file_hold(builder, want, guest, file.path) or result
        if isinstance(result, WriteFile) and (config := tied.get(file.path)):
            later = _needs(builder, want, config, replace(location, path=config.path))
            if isinstance(later, Held):
                result = replace(later, message=f"Waiting for {config.path}. {later.message}")
        if isinstance(result, Held) and file.is_generated and earlier is None:
            earlier = replace(result, message=f"{file.path} comes first. {result.message}")
        if isinstance(result, WriteFile):
            writes.append(result)
            differing[subject] = want.name
        else:
            builder.set_object_verdict(subject, result)
    _add_writes(builder, want, guest, writes)


def conclude(builder: PlanBuilder, differing: Mapping[ObjectId, GuestName]) -> None:
    """Join the writes that are left. Give each file that differs the final verdict of its guest."""
    join_writes(builder, differing.values())
    for subject, name in differing.items():
        builder.set_object_verdict(subject, builder.verdicts[name].verdict)


def next_write(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Proposal | None:
    """Return the write of the first of ``files`` that differs in a guest, None if all match.

    Unmanaged files are never written, so they don't count.
    """
    files = builder.inputs.desired.services[want.service].files
    located = {
        FileLocation(vmid=guest.vmid, node=guest.node, path=file.path): file
        for file in files
        if not file.is_generated
    }
    builder.ask(Questions(guest_files=frozenset(located)))
    for location, file in located.items():
        result = _compare(builder, want, file, location)
        if isinstance(result, WriteFile):
            return _allowed(builder, want, guest, [result])
        if isinstance(result, Held) and result.reason is not Hold.NOT_OURS:
            return Proposal(held=result)
    return None


def _guests_with_files(builder: PlanBuilder) -> Iterator[tuple[DesiredGuest, ObservedGuest]]:
    desired = builder.inputs.desired
    services = (service for service in desired.services.values() if service.files)
    for name in sorted(name for service in services for name in service.guests):
        want = desired.guests[name]
        if (guest := builder.running_guest(want)) and not is_pending(config_of(guest)):
            yield want, guest


def _in_order(files: Sequence[DesiredFile], tied: Mapping[str, DesiredFile]) -> list[DesiredFile]:
    """Move each tied file directly before the file that it waits for, so that it delays no others."""
    positions = {file.path: position for position, file in enumerate(files)}
    return sorted(files, key=lambda file: positions[tied.get(file.path, file).path])


def _needs(
    builder: PlanBuilder, want: DesiredGuest, file: DesiredFile, location: FileLocation
) -> Converged | Held | WriteFile:
    service = builder.inputs.desired.services[want.service]
    peers = (builder.inputs.desired.guests[name] for name in service.guests)
    owned = builder.ownership.owned
    file = with_present_peers(file, ((one, owned.get(one.replica)) for one in peers))
    filled = balancer_lists.with_addresses(builder.inputs, service, file)
    return filled if isinstance(filled, Held) else _compare(builder, want, filled, location)


def _compare(
    builder: PlanBuilder, want: DesiredGuest, file: DesiredFile, location: FileLocation
) -> Converged | Held | WriteFile:
    match builder.inputs.observed.guest_files.get(location, Unknown("not read yet")):
        case Unknown(reason=reason) as unknown:
            return Held(
                reason=Hold.OBSERVATION_INCOMPLETE,
                message=sentence(f"The file could not be read: {reason}"),
                remedy=missing_privilege.for_agent(reason, builder.inputs.caller)
                or agent_limits.remedy(reason, want.name)
                or unknown.remedy(
                    f"Check that the guest agent runs in {want.name}: `qlop doctor`."
                ),
            )
        case Known(value=have) if not is_ours(have, file):
            return Held(
                reason=Hold.NOT_OURS,
                message="The file exists and is not managed by qlop, so it is left as it is.",
                remedy=f"To hand it over, move it away in {want.name}: `mv -i {file.path} /root/`.",
            )
        case Known(value=have) if have.version == version_of(file):
            return Converged()
        case found:
            return WriteFile(
                **on_vmid(want, location.vmid, location.node),
                file=file,
                digest="" if isinstance(found, Absent) else found.value.digest,
            )


def _obstacle(builder: PlanBuilder, file: DesiredFile, earlier: Held | None) -> Held | None:
    """Return why a file that differs can't be written, None if it can."""
    for secret in file.secrets:
        if reason := builder.inputs.unusable_secrets.get(secret):
            return Held(
                reason=Hold.SECRET_UNUSABLE,
                message=f"The file is not written. {reason}",
                remedy="`qlop doctor` checks all secrets.",
            )
    return earlier if file.is_generated else None


def _windows_hold(builder: PlanBuilder, guest: ObservedGuest, write: WriteFile) -> Held | None:
    """Return the hold of a write that has failed in Windows.

    The first attempt is made, because a VM may run Linux although its OS type says Windows.
    """
    has_failed = action_id(write) in builder.inputs.history.failures
    return linux_only.hold("files", guest) if has_failed else None


def _add_writes(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, writes: list[WriteFile]
) -> None:
    """Add the writes, unless other changes of the guest come first.

    Generated files don't wait for people: a pending reboot must not keep a removed peer in a VPN.
    """
    verdict = builder.verdicts[want.name].verdict
    held = verdict if isinstance(verdict, Held) else None
    if held is not None and held.reason in {Hold.APPROVAL, Hold.WINDOW}:
        writes = [write for write in writes if write.file.is_generated]
    elif not isinstance(verdict, Converged):
        return
    if writes:
        # For the same reason, routes that need an approval come after the peers.
        writes.sort(
            key=lambda one: (
                one.file.path == gateways.RULES_PATH and bool(_risk(builder, want, one))
            )
        )
        proposal = _allowed(builder, want, guest, writes)
        proposal = replace(proposal, held=proposal.held or held)
        builder.add_actions(want.name, guest.vmid, want.replica, proposal)


def _risk(builder: PlanBuilder, want: DesiredGuest, write: WriteFile) -> str:
    """Return how new routes of a VPN or ports of a balancer cut users off, empty if they don't."""
    inputs = builder.inputs
    location = FileLocation(vmid=write.vmid, node=write.node, path=write.file.path)
    found = inputs.observed.guest_files[location]
    if not isinstance(found, Known):
        return ""
    risk = gateways.risk_of(found.value.routing, write.file.content)
    return risk or balancer_lists.risk_of(
        inputs, inputs.desired.services[want.service], found.value
    )


def _allowed(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, writes: Iterable[WriteFile]
) -> Proposal:
    """Return the writes in the order of the manifest, up to the first one that must wait."""
    steps: tuple[ProposedAction, ...] = ()
    warnings = builder.verdicts[want.name].warnings
    for write in writes:
        state = "differs from the manifest" if write.digest else "does not exist"
        digest = version_of(write.file)
        step = ProposedAction(
            action=write,
            reason=f"{write.file.path} {state}",
            impact=Impact.HOT,
            precondition=precondition_of(config_of(guest), Power.RUNNING),
            expects=expect.FILE.of(digest) | expect.PATHS.of([write.file.path]),
            changes=(
                Change(field="sha256", old=write.digest[:12], new=digest[:12], impact=Impact.HOT),
            ),
        )
        step = new_configuration.with_routes(builder.inputs, write, step)
        step, needs_approval = vpn_peers.with_peers(builder.inputs, write, step)
        if risk := _risk(builder, want, write):
            step, needs_approval = replace(step, reason=risk), True
        allowed = allowed_changes.apply_policy(builder, want, step, want.change_policy.hot)
        if needs_approval and allowed.steps:
            allowed = allowed_changes.apply_policy(builder, want, step, ChangeMode.ASK)
        steps, warnings = steps + allowed.steps, warnings + allowed.warnings
        if allowed.held is not None:
            return Proposal(steps=steps, held=allowed.held, warnings=warnings)
    return Proposal(steps=steps, warnings=warnings)


# Choose the files of a guest that are written in one step, without a new plan between them.


def join_writes(builder: PlanBuilder, names: Iterable[GuestName]) -> None:
    """Join the writes in these guests that have passed all gates."""
    for name in builder.actions.keys() & names:
        builder.annotate(name, _joined(builder, builder.actions[name]))


def _joined(builder: PlanBuilder, chain: Sequence[PlannedAction]) -> Iterator[PlannedAction]:
    group: list[WriteFile] = []
    for planned in chain:
        write = planned.action
        # An approval is valid for one attempt, which only an own entry in the journal shows.
        if not isinstance(write, WriteFile) or approval_of(
            builder.orders, builder.inputs.history, write, builder.inputs.now
        ):
            group = []
        else:
            group = [*group, write] if group and _may_follow(write, group) else [write]
        yield replace(planned, joins_previous=True) if len(group) > 1 else planned


def _may_follow(write: WriteFile, group: Sequence[WriteFile]) -> bool:
    """Return whether the plan for a file is still valid after the writes of ``group``.

    A package brings its own version of a file, unless only qlop uses that path. HAProxy gets its
    servers directly after its configuration, before keepalived sends clients to it.
    """
    may_have_changed = any(one.file.prepare for one in group) and "/qlop-" not in write.file.path
    return not may_have_changed and group[-1].file.path != CONFIG_FILE
