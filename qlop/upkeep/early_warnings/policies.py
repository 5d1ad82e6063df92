"""Warn before an API token expires, and before a policy of PVE refuses a takeover or a restore."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_policies
from qlop.adapters.pve.reads import api_reads, migration
from qlop.adapters.settings.settings import Settings
from qlop.adapters.settings.values import Address
from qlop.model.desired.state import Desired
from qlop.model.messages.finding import TOKEN_EXPIRES, Finding, titled_warning
from qlop.model.messages.remedy import Command, Remedy, command
from qlop.model.messages.text import names_text
from qlop.model.observed.datacenter import TokenPolicy, VmidPolicy
from qlop.model.reading import Unknown
from qlop.model.times.local_time import utc_text
from qlop.ports import PveApi
from qlop.reporting.render.pveum import CALLER
from qlop.upkeep.lease import fence

_DAY_S = 24 * 3600
NOTICE_S = 14 * _DAY_S
"""If PVE limits tokens to less than 42 days, the warning comes in the last third of that time."""
TOKENS = "the expiry of the API token"
VMIDS = "the datacenter option next-id"

Judged = tuple[Finding, ...] | Unknown


async def check(
    api: PveApi, settings: Settings, desired: Desired | None, now: datetime
) -> dict[str, Judged]:
    """Return the warnings about ``TOKENS`` and ``VMIDS``, or why they are unknown."""
    found = await api_reads.ask(api, migration.cluster_options(), parse_policies.parse_policies)
    if isinstance(found, Unknown):
        return {TOKENS: found, VMIDS: found}
    return {
        TOKENS: await _of_tokens(api, settings, found.value.tokens, int(now.timestamp())),
        VMIDS: await _of_vmids(api, found.value.vmids, desired),
    }


async def _of_tokens(api: PveApi, settings: Settings, policy: TokenPolicy, now_s: int) -> Judged:
    """A token may not read its own entry. But ``Sys.Audit`` lists all users with their tokens."""
    found = await api_reads.ask(api, read_calls.accounts(), parse_policies.parse_expiry_times)
    if isinstance(found, Unknown):
        return found
    own, standby, listed = settings.api.token_id, settings.standby, found.value
    if own not in listed:
        return Unknown("the token lacks Sys.Audit on /access/groups")
    pair = sorted({own, standby.peer_token_id} & listed.keys()) if standby else []
    tokens = {own, *pair, standby.lease_token_id} if standby else {own}
    names = sorted((tokens | {one.partition("!")[0] for one in tokens}) & listed.keys())
    ends = {name: fence.unfenced(listed[name]) for name in names}
    return (
        *_expiries(ends, settings, policy, now_s),
        *_of_fence({name: listed[name] for name in pair}, policy, now_s),
    )


def _expiries(
    ends: Mapping[str, int], settings: Settings, policy: TokenPolicy, now_s: int
) -> Iterator[Finding]:
    for name, end in ends.items():
        is_token = "!" in name
        limits = policy if is_token else TokenPolicy()
        if end and end - now_s < min(NOTICE_S, limits.lifetime_max_s // 3 or NOTICE_S):
            yield titled_warning(
                TOKEN_EXPIRES,
                subject=name,
                title=f"The {'API token' if is_token else 'PVE user'} {name} expires",
                detail=f"from {utc_text(datetime.fromtimestamp(max(end, 0), UTC))}, qlop can't"
                " read or change the cluster with it.",
                hint=_renewal(name, settings, limits, now_s),
            )


def _renewal(name: str, settings: Settings, policy: TokenPolicy, now_s: int) -> Remedy:
    extend = new_date(name, policy, now_s)
    if not policy.forbids_extension:
        return Remedy("Set a new date, as root on any node: ", extend, ".")
    first = settings.api.endpoints[0]
    is_own = name == settings.api.token_id
    if policy.extends_with_new_secret:
        return Remedy(
            "PVE's token-policy allows a new date only with a new secret. As root on any node: ",
            command(*extend.words, "--regenerate", 1),
            Remedy(". Then paste the secret into ", setup_again(first, name))
            if is_own
            else ". Then store the secret for each daemon that uses this token, and restart it.",
        )
    successor = f"{name.rstrip('0123456789-')}-{datetime.fromtimestamp(now_s, UTC):%Y%m%d}"
    return Remedy(
        "PVE's token-policy forbids a new date. ",
        "Remove the token in PVE, and create it again: docs/standby.md#hot-standby"
        if settings.standby
        else Remedy("Create a new token with ", setup_again(first, successor)),
    )


def setup_again(endpoint: Address, token_id: str) -> Remedy:
    """Return the end of a sentence that sends a person to ``qlop setup``."""
    option = () if token_id == CALLER else ("--token-id", token_id)
    setup = command("qlop", "setup", endpoint.authority, *option)
    return Remedy(setup, " (add --read-only if qlop only reads), and restart qlop.")


def new_date(name: str, policy: TokenPolicy, now_s: int) -> Command:
    """Return the command that gives a user or token another year, or what the policy allows."""
    span_s = min(365 * _DAY_S, policy.lifetime_max_s or 365 * _DAY_S)
    step_s = max(1, min(_DAY_S, span_s // 20))  # The text stays the same, and clocks may differ.
    user, _, token = name.partition("!")
    words = ("token", "modify", user, token) if token else ("modify", user)
    return command("pveum", "user", *words, "--expire", ((now_s + span_s) // step_s - 1) * step_s)


def _of_fence(pair: Mapping[str, int], policy: TokenPolicy, now_s: int) -> Iterator[Finding]:
    stuck = [name for name, end in pair.items() if not fence.can_undo(end, policy, now_s)]
    if not stuck:
        return
    detail = (
        f"PVE would not make {names_text(stuck)} valid again. So qlop does not expire such a token"
        " at a takeover, and only the lease stops its daemon."
    )
    for name in stuck:
        if fence.is_fenced(pair[name]):
            detail += f" {name} is already expired, so its daemon can't take over."
    steps = [
        new_date(name, policy, now_s)
        for name in stuck
        if not policy.accepts(fence.unfenced(pair[name]), now_s)
    ]
    if policy.forbids_extension:
        steps.insert(0, _without("token-policy", policy.written, "disallow-expiry-extension"))
    yield titled_warning(
        "standby-not-fenced",
        title="PVE's token-policy prevents a safe takeover by the standby",
        detail=detail,
        hint=Remedy(
            "As root on any node: ",
            steps[0],
            *(Remedy(", then ", step) for step in steps[1:]),
            ". See docs/standby.md#a-token-policy.",
        ),
    )


async def _of_vmids(api: PveApi, policy: VmidPolicy, desired: Desired | None) -> Judged:
    if not policy.is_enforced:
        return ()
    found = await api_reads.ask(api, read_calls.resources(), parse_policies.parse_vmids)
    if isinstance(found, Unknown):
        return found
    allowed, reasons = policy.allowed, []
    only = f"allows only {allowed.start} to {allowed.stop - 1}"
    if policy.is_unique:
        reasons.append("allows each VMID only once, so a deleted guest can't get its VMID back")
    elif outside := [str(vmid) for vmid in found.value if vmid not in allowed]:
        reasons.append(
            f"{only}, so a deleted guest can't get its VMID back ({names_text(outside)})"
        )
    ends = desired.cluster.vmid_range if desired is not None and desired.revision else ()
    if not all(one in allowed for one in ends):
        reasons.append(f"{only}, but vmidRange has other VMIDs for new guests")
    finding = titled_warning(
        "vmids-enforced",
        title="PVE may refuse restores and new guests",
        detail=f"the datacenter option next-id {'. It '.join(reasons)}.",
        hint=Remedy(
            "Turn enforce off, as root on any node: ",
            _without("next-id", policy.written, "enforce"),
            ".",
        ),
    )
    return (finding,) if reasons else ()


def _without(option: str, written: Mapping[str, str], switch: str) -> Command:
    """Return the command that removes one switch of a datacenter option."""
    rest = ",".join(f"{key}={value}" for key, value in sorted(written.items()) if key != switch)
    change = (f"--{option}", rest) if rest else ("--delete", option)
    return command("pvesh", "set", "/cluster/options", *change)
