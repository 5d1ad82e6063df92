"""Check what connects this daemon with others: the lease, and the reports of the fleet."""

import contextlib
import tempfile
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from qlop.adapters.pve.calls import lease_calls
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.settings.settings import Settings
from qlop.cli.doctor.token import Rights
from qlop.model.cluster import privileges
from qlop.model.cluster.privileges import Feature
from qlop.model.messages.check_result import CheckResult, failure, passed, warning
from qlop.ports import PortError, PveApi
from qlop.sources.git_command import GitError
from qlop.sources.git_reports import GitReports
from qlop.upkeep.lease import fence, lease_setup
from qlop.upkeep.lease.quorate_api import ENDPOINTS_MIN

# Check that the lease is set up, which keeps a second qlop from changing the cluster.

_STEPS = "Compare the installation with the steps of `qlop setup --standby`."


async def check_lease(
    api: PveApi, settings: Settings, rights: Rights, version: tuple[int, ...]
) -> list[CheckResult]:
    """Return the result, or none for a token that only reads."""
    listed = rights.of_token
    if settings.standby is not None or settings.etcd is not None:
        return []  # See ``check_options``.
    if not any("VM.PowerMgmt" in given for given in listed.values()):
        return []
    risk = "A second qlop could change guests at the same time."
    if version < lease_calls.FIRST_VERSION:
        return [warning(f"The lease requires PVE 8.4 or newer. {risk}", "Run only one qlop.")]
    mapping = settings.lease_mapping
    path = f"/mapping/dir/{mapping}"
    try:
        entry = lease_calls.parse_entry(await api.call(lease_calls.read(mapping)))
    except PortError as error:
        reason = lease_calls.why_unavailable(error, mapping)
        if not reason:
            remedy = f"In PVE, check {mapping} under Datacenter, Directory Mappings."
            return [failure(f"The lease can't be read, so qlop changes nothing: {error}", remedy)]
    else:
        if "Mapping.Modify" in privileges.privileges_at(path, listed):
            return [passed(f"The lease is set up: {entry.text.partition(' #')[0]!r:.120}.")]
        reason = f"the API token lacks Mapping.Modify on {path}"
    grants = [replace(grant, path=path) for grant in privileges.grants_of([Feature.LEASE])]
    return [warning(f"The lease is not set up: {reason}. {risk}", rights.commands(grants))]


async def check_options(settings: Settings) -> tuple[list[CheckResult], bool]:
    """Return the results for etcd and a hot standby, and whether this machine is the standby."""
    if settings.standby is None and settings.etcd is None:
        return [], False
    try:
        with contextlib.closing(ProxmoxerApi(lease_setup.api_settings(settings).api)) as api:
            entry = await lease_setup.store_for(settings, api).read()
            tokens = lease_setup.fence_for(settings, api)
            expiries = await tokens.expiries() if tokens is not None else {}
    except (PortError, OSError) as error:
        remedy = _STEPS if settings.standby is not None else "Check the settings of etcd."
        return [
            failure(f"The lease can't be used, so qlop changes nothing: {error}", remedy)
        ], False
    results = [passed(f"The lease is set up: {entry.text.partition(' #')[0]!r:.120}.")]
    token_names = (tokens.own, tokens.peer) if tokens is not None else ()
    for name in token_names:
        if name not in expiries:
            results.append(failure(f"The API token {name} does not exist.", _STEPS))
        elif fence.is_fenced(expiries[name]):
            results.append(passed(f"The API token {name} is expired until its daemon takes over."))
    if tokens is not None and len(settings.api.endpoints) < ENDPOINTS_MIN:
        risk = "A node that is cut off could accept a late change of the other daemon."
        results.append(warning(risk, "List at least three nodes in api.endpoints."))
    return results, fence.is_fenced(expiries.get(settings.api.token_id, 0))


# Check that this cluster and those of the previous ring send their reports.


async def check_fleet(settings: Settings) -> list[CheckResult]:
    """Return one result for each of these clusters, none without a fleet."""
    if settings.fleet is None or settings.git is None:
        return []
    with tempfile.TemporaryDirectory(prefix="qlop-") as directory:
        try:
            reports = await GitReports(settings.fleet, settings.git, Path(directory)).read()
        except GitError as error:
            remedy = "Check the settings `fleet`."
            return [failure(f"The reports of the clusters can't be read: {error}", remedy)]
    results = []
    for name in (settings.fleet.name, *settings.fleet.after):
        report, remedy = reports[name], f"Run `qlop status` in cluster {name}."
        if isinstance(report, str):
            results.append(warning(f"Cluster {name}: {report}", remedy))
        elif report.is_outdated(datetime.now(UTC)):
            results.append(warning(f"The report of cluster {name} is outdated.", remedy))
        else:
            results.append(passed(f"Cluster {name} sends signed reports."))
    return results
