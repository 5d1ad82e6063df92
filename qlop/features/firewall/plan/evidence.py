"""Say what is switched on, and what the probes have shown about a service."""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from hashlib import sha256

from qlop.features.firewall.plan import balancer_lists, probe_paths, security_group
from qlop.model.desired.state import DesiredGuest, DesiredService, route_to
from qlop.model.features.firewall import (
    INTERNET,
    Access,
    AccessMode,
    AccessProbed,
    AccessStatus,
    ServiceFirewall,
    Version,
    group_name,
)
from qlop.model.formats.stored_text import stored_text
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Converged, Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership.marks import config_of

PROOF_PERIOD = timedelta(hours=1)
RETRY_PERIOD = timedelta(minutes=5)
"""How soon probes are repeated if a path was wrong, or could not be proved."""

CLUSTER_OFF = (
    "The firewall of the cluster is off.",
    (
        "qlop never switches it on, because it also filters the nodes. 1. Open a console on a node."
        " 2. In Datacenter > Firewall > IPSet, create the set `management` with the addresses of qlop"
        " and of all administrators. 3. Add rules for other traffic to the nodes, such as Ceph and"
        " monitoring. 4. Run `pvesh set /cluster/firewall/options --enable 1`."
    ),
)


def switched_off(
    found: ServiceFirewall, guests: Sequence[ObservedGuest], wants: Sequence[DesiredGuest] = ()
) -> Iterator[tuple[str, str]]:
    """Yield the levels that a person has to switch on, each with the steps."""
    if not found.is_cluster_on:
        yield CLUSTER_OFF
    off = [
        (slot, guest)
        for guest in guests
        for slot, nic in sorted({**config_of(guest).nics, **config_of(guest).running_nics}.items())
        if nic.properties.get("firewall") != "1"
    ]
    nics = [f"{slot} of guest {guest.vmid}" for slot, guest in off]
    declared = {
        nic.slot for want in wants for nic in want.nics if nic.properties.get("firewall") == "1"
    }
    if off:
        more = ", …" if len(nics) > 5 else ""
        yield (
            f"The firewall is off on network interfaces: {', '.join(nics[:5])}{more}.",
            f"The manifest has `firewall: true`. See what this change waits for: `qlop explain {off[0][1].vmid}`."
            if all(slot in declared for slot, _ in off)
            else "Write `firewall: true` for each interface in `networks` of the service.",
        )


def final_access_text(service: DesiredService, inputs: PlanInput) -> str:
    """Return what the firewall of a service does in the end. Its first action may only report."""
    if service.access is None:
        return "No rules of qlop limit the connections."
    text = "The final mode is report: other connections are only logged."
    if service.access.mode is AccessMode.ENFORCE:
        text = "The final mode is enforce: other connections are dropped."
    reading = inputs.observed.firewalls.get(service.name)
    if reading is None or not isinstance(reading.found, Known):
        return f"{text} It is unknown whether the firewall of the cluster is on."
    firewall = reading.found.value
    observed = inputs.observed.guests
    guests = [observed[vmid] for vmid in firewall.guests if vmid in observed]
    if not firewall.is_cluster_on:
        return f"{text} But the firewall of the cluster is off, so the rules have no effect."
    if any(switched_off(firewall, guests)):
        return f"{text} But each network interface first needs `firewall: true`."
    return text


def status_of(
    builder: PlanBuilder,
    service: DesiredService,
    approved: Access,
    found: ServiceFirewall,
    guests: Sequence[ObservedGuest],
) -> AccessStatus:
    """Return the status of a service. ``approved`` is what PVE should have now."""
    assert service.access is not None, "only declared access has a status"
    group, now = group_name(service.name), builder.inputs.now
    wants = [builder.inputs.desired.guests[name] for name in service.guests]
    off = [*switched_off(found, guests, wants)]
    loose = [
        str(vmid)
        for vmid, one in found.guests.items()
        if not security_group.is_attached(one, group)
    ]
    if loose:
        text = f"The firewall of these guests is off, or its first rule is not {group}: {', '.join(loose)}."
        remedy = (
            "qlop corrects this by itself, unless these guests are suspended or wait for something"
            " else. `qlop status` shows what they wait for."
        )
        off.append((text, remedy))
    paths, gaps = probe_paths.choose(builder, service, approved)
    is_written = security_group.new_content(group, approved, found) is None
    if approved.balancer is not None and (found.version or Version()).is_enforced:
        route = route_to(builder.inputs.desired, service.name, approved.balancer)
        is_written = is_written and balancer_lists.is_applied(builder, approved.balancer, route)
        gaps = (
            *gaps,
            f"refusals by HAProxy: for its firewall, see `qlop access {approved.balancer}`",
        )
    titles = [(path.title, path.is_declared) for path in paths]
    setup = sha256(stored_text((found.version, is_written, off, titles)).encode()).hexdigest()[:12]
    last = builder.inputs.history.access_proofs.get(service.name)
    proof = last if last is not None and last.setup == setup else None
    due_at = now
    if proof is not None and proof.at <= now + RETRY_PERIOD:
        due_at = proof.at + (RETRY_PERIOD if proof.wrong or proof.unproven else PROOF_PERIOD)
    if due_at > now:
        builder.replan_at(due_at)
    has_outside = any(path.place.name == INTERNET and not path.is_declared for path in paths)
    blocked_at = proof.blocked_at if proof is not None and has_outside else None
    return AccessStatus(
        service=service.name,
        declared=service.access,
        is_enforced=(found.version or Version()).is_enforced and is_written and not off,
        switched_off=tuple(off),
        paths=paths,
        gaps=gaps,
        setup=setup,
        proof=proof,
        blocked_at=blocked_at,
        internet=_internet(builder, approved, proof, blocked_at),
        is_due=bool(paths) and due_at <= now,
    )


def verdict_of(status: AccessStatus) -> Converged | Held:
    """Return the verdict on a service whose rules are written."""
    wrong = status.proof.wrong[:3] if status.proof is not None else ()
    probes = f"Probes differ from allowFrom: {'; '.join(wrong)}." if wrong else ""
    if status.switched_off:
        texts, steps = zip(*status.switched_off, strict=True)
        message = f"{' '.join(texts)} So allowFrom has no effect there. {probes}".strip()
        return Held(reason=Hold.FIREWALL_OFF, message=message, remedy=" ".join(steps))
    if wrong:
        remedy = (
            f"See `qlop access {status.service}`. Check the mode, the routers and the addresses."
        )
        return Held(reason=Hold.ACCESS_WRONG, message=probes, remedy=remedy)
    effect = "dropped" if status.is_enforced else "logged, not dropped"
    return Converged(note=f"Undeclared connections are {effect}. {status.internet}")


def _internet(
    builder: PlanBuilder, access: Access, proof: AccessProbed | None, blocked_at: datetime | None
) -> str:
    if proof is not None and proof.is_exposed:
        return f"Reachable from the internet: a probe connected at {utc_text(proof.at)}."
    if public := [one.title for one in access.allowed if one.source == INTERNET]:
        return f"Open as declared: {', '.join(public)}."
    if blocked_at is not None:
        return f"Blocked from the internet: last proved at {utc_text(blocked_at)}."
    network = builder.inputs.desired.cluster.networks.get(INTERNET)
    why = "the probe has no result"
    if network is None or not network.ssh_host:
        why = "network internet has no probe"
    elif not access.public_endpoints:
        why = "access.publicEndpoints is missing"
    return f"Blocked from the internet: not proven, because {why}."
