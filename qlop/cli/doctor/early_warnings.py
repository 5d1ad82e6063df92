"""Show the warnings of the daemon about tokens, policies, and guests that could not start again."""

import contextlib
from datetime import UTC, datetime, timedelta

from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.settings.connections import ApiSettings
from qlop.adapters.settings.settings import Settings
from qlop.model.desired.state import Desired
from qlop.model.messages.check_result import CheckResult, skipped, warning
from qlop.model.observed.state import Observed
from qlop.model.reading import Unknown
from qlop.upkeep.early_warnings import policies
from qlop.upkeep.early_warnings.next_start import NextStartCheck
from qlop.watch.risks.plan.report import without_manifests


async def check(
    usable: ApiSettings, settings: Settings, desired: Desired | None, observed: Observed | None
) -> list[CheckResult]:
    """Return the warnings. ``usable`` has endpoints and a token that work now."""
    now, results = datetime.now(UTC), []
    with contextlib.closing(ProxmoxerApi(usable)) as api:
        judged = await policies.check(api, settings, desired, now)
    for topic, found in judged.items():
        if isinstance(found, Unknown):
            results.append(skipped(f"qlop can't read {topic}: {found.reason}"))
        else:
            results += [warning(one.message, one.hint) for one in found]
    if observed is not None:
        stuck = NextStartCheck().current(without_manifests(observed, now, timedelta()))
        results += [warning(one.message, one.hint) for one in stuck]
    return results
