"""Read what the cluster offers to a new guest."""

import asyncio
import contextlib
from dataclasses import replace

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.parsers import parse_members, parse_site
from qlop.adapters.pve.reads import api_reads
from qlop.adapters.settings.settings import Settings
from qlop.cli.client import daemon_cycle
from qlop.cli.own_reads import own_answers
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.observer.usage_reader import UsageReader
from qlop.model.addresses.reports import has_reported, open_cards
from qlop.model.ids import NodeName
from qlop.model.observed.state import Observed
from qlop.model.reading import Known
from qlop.model.value_class import value_class
from qlop.reporting.telemetry.clock import SystemClock
from qlop.write_back.importing import import_selection


@value_class
class Offer:
    """The cluster, with the addresses of its nodes."""

    observed: Observed
    name: str = ""
    """Empty for a single node without a cluster."""
    interfaces: tuple[tuple[str, str, str], ...] = ()
    """Name, address with prefix, and gateway of each interface of the nodes."""
    unread_nodes: tuple[NodeName, ...] = ()


def read(settings: Settings, *, asks_guests: bool = True) -> Offer:
    """Return the cluster. With ``asks_guests``, it has the addresses that are set inside guests.

    Raises:
        CommandError: if its list of guests is not complete.
    """
    if seen := daemon_cycle.take(settings):
        seen = own_answers.added_to(seen, settings, own_answers.site)
        assert seen.inputs is not None, "the daemon has read the cluster"
        observed = seen.inputs.observed
    else:
        from qlop.cli.own_reads import read_cluster

        observed = asyncio.run(read_cluster.read_site(settings, None))
    if problem := import_selection.incomplete_reason(observed):
        raise CommandError(
            f"Nothing was written: {problem}.", "\n".join([*observed.gaps, "See: qlop doctor"])
        )
    return asyncio.run(_offer(settings, observed, asks_guests=asks_guests))


async def _offer(settings: Settings, observed: Observed, *, asks_guests: bool) -> Offer:
    nodes = [node for node in sorted(observed.nodes) if observed.is_online(node)]
    with contextlib.closing(ProxmoxerApi(settings.api)) as api:
        members = await api_reads.ask(
            api, read_calls.cluster_status(), parse_members.parse_members
        )
        calls = (replace(read_calls.node_bridges(node), params={}) for node in nodes)
        answers = await asyncio.gather(
            *(api_reads.ask(api, call, parse_site.parse_node_addresses) for call in calls)
        )
        if asks_guests:
            observed = await _with_reports(api, observed)
    known = {
        node: answer.value
        for node, answer in zip(nodes, answers, strict=True)
        if isinstance(answer, Known)
    }
    return Offer(
        observed=observed,
        name=members.value.name if isinstance(members, Known) else "",
        interfaces=tuple(one for found in known.values() for one in found),
        unread_nodes=tuple(sorted(observed.nodes.keys() - known.keys())),
    )


async def _with_reports(api: ProxmoxerApi, observed: Observed) -> Observed:
    reader = UsageReader(api, SystemClock())
    reader.addresses.follow(observed)
    unknown = (guest for guest in observed.guests.values() if not has_reported(guest, observed))
    vmids = frozenset(guest.vmid for guest in unknown if open_cards(guest, observed))
    try:
        usage = (await reader.with_addresses(observed, vmids)).usage
    finally:
        await reader.addresses.close()
    return replace(
        observed, usage=replace(usage, addresses={**observed.usage.addresses, **usage.addresses})
    )
