"""Read the rules of PVE HA, and the groups that PVE 8 has instead."""

import asyncio
from dataclasses import replace
from functools import partial
from http import HTTPStatus

from qlop.model.observed.migration import NodeLimits
from qlop.model.reading import Known, Unknown
from qlop.ports import PortError, PveApi
from qlop.pve import migration
from qlop.pve.reads import api_reads


async def read_ha_rules(api: PveApi, timeout_s: float) -> Known[NodeLimits] | Unknown:
    """Return the rules with the restricted groups. PVE 9 has groups until all nodes are upgraded."""
    rules, members = await asyncio.gather(
        _rules(api, timeout_s),
        api_reads.ask(api, migration.ha_resources(), migration.parse_group_members, timeout_s),
    )
    if isinstance(members, Unknown):
        return members
    if isinstance(rules, Unknown) or not members.value:
        return rules
    parse = partial(migration.parse_groups, members=members.value)
    groups = await api_reads.ask(api, migration.ha_groups(), parse, timeout_s)
    if isinstance(groups, Unknown):
        return groups
    strict = {**rules.value.strict, **groups.value.strict}
    priorities = {**rules.value.priorities, **groups.value.priorities}
    return Known(replace(rules.value, strict=strict, priorities=priorities))


async def _rules(api: PveApi, timeout_s: float) -> Known[NodeLimits] | Unknown:
    try:
        async with asyncio.timeout(timeout_s):
            return migration.parse_limits(await api.call(migration.ha_rules()))
    except TimeoutError:
        return Unknown(f"no answer within {timeout_s:.0f} s")
    except PortError as error:
        is_missing = error.status == HTTPStatus.NOT_IMPLEMENTED
        return migration.parse_limits([]) if is_missing else Unknown(str(error))
