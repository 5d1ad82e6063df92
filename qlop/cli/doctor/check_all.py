"""Run all checks of ``qlop doctor`` at the same time."""

import asyncio
import contextlib

from qlop.cli import read_cluster
from qlop.cli.doctor import (
    backups,
    cluster,
    connection,
    discovery,
    drain,
    dumps,
    early_warnings,
    firewall,
    guest_agents,
    guest_logins,
    images,
    keeping,
    machine,
    other_daemons,
    page,
    reporting,
    token,
)
from qlop.cli.doctor.connection import Connection
from qlop.controller.lease import lease_setup
from qlop.controller.manifests.active import ActiveManifests
from qlop.model.messages.check_result import (
    CheckedArea,
    CheckResult,
    failure,
    passed,
    skipped,
    warning,
)
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import Observed
from qlop.model.reading import Unknown
from qlop.ports import PortError
from qlop.pve.http.client import ProxmoxerApi
from qlop.settings.settings import Settings
from qlop.sources import tree_process
from qlop.wiring import manifest_sources


async def check_all(settings: Settings) -> tuple[CheckedArea, ...]:
    """Return the results of all areas. Nothing is changed."""
    about_lease, is_standby = await other_daemons.check_options(settings)
    api = (lease_setup.api_settings(settings) if is_standby else settings).api
    connected, manifests, ssh, notify = await asyncio.gather(
        connection.check(api),
        _read_manifests(settings),
        machine.check_ssh(settings),
        reporting.check_notifications(settings),
    )
    areas = [CheckedArea(name="the connection", results=connected.results)]
    observed = None
    if about_lease:
        areas.append(CheckedArea(name="the lease", results=tuple(about_lease)))
    if connected.version is None or is_standby:
        reason = "This machine is the standby" if is_standby else "No endpoint can be used"
        skip = skipped(f"{reason}, so the cluster is not checked.")
        areas.append(CheckedArea(name="the cluster", results=(skip,)))
    else:
        found, observed = await _cluster_areas(settings, connected, manifests)
        areas += found
    if connected.version is not None:
        usable = connected.only_usable(api)
        if early := await early_warnings.check(usable, settings, manifests.desired, observed):
            areas.append(CheckedArea(name="future problems", results=tuple(early)))
    ssh += await drain.check(settings, observed)
    ssh += guest_logins.check(settings, manifests.desired)
    local = await asyncio.to_thread(_machine_results, settings)
    about_manifests = cluster.check_manifests(manifests.desired, manifests.findings, observed)
    about_manifests += machine.check_secrets(settings.secrets, manifests.desired)
    about_manifests += await other_daemons.check_fleet(settings)
    if settings.git is not None:
        if manifests.commit is not None:
            text = f"{settings.git.url} can be fetched. The newest commit is {manifests.commit.id[:12]}."
            about_manifests.append(passed(text))
    elif not any(finding.code == tree_process.HANGS for finding in manifests.findings):
        root = settings.desired_state
        about_manifests += await asyncio.to_thread(machine.check_repository, root)
    if manifests.desired is not None:
        about_manifests.append(await keeping.check(settings, manifests.desired))
    return (
        *areas,
        CheckedArea(name="the manifests", results=tuple(about_manifests)),
        CheckedArea(name="this machine", results=(*local, *ssh, *notify)),
    )


async def _read_manifests(settings: Settings) -> ActiveManifests:
    """Return the manifests. An error of their git repository is one of the findings."""
    try:
        async with manifest_sources.manifests_for_command(settings) as manifests:
            return await manifests.refresh()
    except PortError as error:
        finding = Finding.error("git", str(error))
        return ActiveManifests(desired=None, findings=(finding,), is_current=False)


def _machine_results(settings: Settings) -> list[CheckResult]:
    return [
        *machine.check_service(settings),
        *page.check(settings),
        *machine.check_space(settings),
        *discovery.check(settings),
        reporting.check_outside_monitor(settings),
        *reporting.check_trail(settings.log.audit_socket),
    ]


async def _cluster_areas(
    settings: Settings, connected: Connection, manifests: ActiveManifests
) -> tuple[list[CheckedArea], Observed | None]:
    """Return the results for the cluster, the API token and the guests."""
    api_settings = connected.only_usable(settings.api)
    settings = settings.model_copy(update={"api": api_settings})
    try:
        observed = await read_cluster.read_site(settings, manifests.desired, offers=True)
    except PortError as error:
        failed = failure(f"The cluster could not be read: {error}")
        return [CheckedArea(name="the cluster", results=(failed,))], None
    with contextlib.closing(ProxmoxerApi(api_settings)) as api:
        privileges = await _privilege_results(api, settings, connected, manifests)
        rules = await firewall.check(api, settings, manifests.desired)
        keys = await backups.check(api)
        agents: list[CheckResult] = []
        servers: list[CheckResult] = []
        if manifests.desired is not None:
            agents, servers = await asyncio.gather(
                guest_agents.check(api, manifests.desired, observed),
                dumps.check(api, settings, manifests.desired, observed),
            )
    areas = [
        CheckedArea(
            name="the cluster",
            results=(
                *cluster.check_cluster(observed),
                *_endpoint_results(connected, observed),
                *keys,
            ),
        ),
        CheckedArea(name="the API token", results=tuple(privileges)),
    ]
    if manifests.desired is not None and connected.version is not None:
        results = images.check(manifests.desired, observed, connected.version)
        if results:
            areas.append(CheckedArea(name="images", results=results))
    if rules:
        areas.append(CheckedArea(name="the firewall", results=tuple(rules)))
    if agents:
        areas.append(CheckedArea(name="guest agents", results=tuple(agents)))
    if servers:
        areas.append(CheckedArea(name="database dumps", results=tuple(servers)))
    return areas, observed


def _endpoint_results(connected: Connection, observed: Observed) -> list[CheckResult]:
    if len(connected.answers) > 1 or len(observed.nodes) <= 1:
        return []
    return [
        warning(
            "Only one node is in api.endpoints. While it is down, qlop can't read the cluster.",
            "Add other nodes to api.endpoints in the settings.",
        )
    ]


async def _privilege_results(
    api: ProxmoxerApi, settings: Settings, connected: Connection, manifests: ActiveManifests
) -> list[CheckResult]:
    assert connected.version is not None, "an endpoint has answered"
    rights = await token.read_rights(api, settings.api.token_id, connected.version)
    if isinstance(rights, Unknown):
        return [skipped(f"The privileges of the token could not be read: {rights.reason}")]
    results = token.check(manifests.desired, rights)
    return results + await other_daemons.check_lease(api, settings, rights, connected.version)
