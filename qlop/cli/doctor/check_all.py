"""Run all checks of ``qlop doctor`` at the same time."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterable, Sequence

from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.settings.settings import Settings
from qlop.cli.doctor import (
    backups,
    bugs,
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
    status_reads,
    token,
)
from qlop.cli.doctor.connection import Connection
from qlop.cli.own_reads import read_cluster
from qlop.cli.own_reads.own_bugs import OwnBugs
from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.daemon.wiring import manifest_sources
from qlop.model.bugs import Part, PartKind, WorkerError, attempt, contained, handled_by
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
from qlop.model.text.json_value import Document
from qlop.ports import PortError
from qlop.reporting.render.shown_parts import not_checked_text
from qlop.sources import tree_process
from qlop.upkeep.lease import lease_setup


async def check_all(settings: Settings) -> tuple[CheckedArea, ...]:
    """Return the results of all areas. Nothing is changed. A bug ends only its own check."""
    own = OwnBugs()
    with handled_by(own):
        areas, connected, manifests = await _areas(settings)
        daemon: Document = await _in_thread("the daemon", {}, bugs.of_daemon, settings)
        state = str(daemon.get("state", ""))
        if own.bugs() and not state:
            state = await _in_thread(
                "the orders", "", bugs.stored_state, settings, manifests.commit
            )
    if found := bugs.results(daemon, own.bugs(), state, connected.version):
        areas.append(CheckedArea(name="for bugs", results=tuple(found)))
    return tuple(areas)


async def _check[T](name: str, otherwise: T, work: Callable[[], Awaitable[T]]) -> T:
    """Return the result of a check, or ``otherwise`` if a bug ends it."""
    with contained(Part(PartKind.READ, f"the check of {name}")):
        return await work()
    return otherwise


async def _in_thread[T](name: str, otherwise: T, work: Callable[..., T], *values: object) -> T:
    return await _check(name, otherwise, lambda: asyncio.to_thread(work, *values))


async def _results(
    name: str, work: Callable[[], Awaitable[Sequence[CheckResult]]]
) -> list[CheckResult]:
    otherwise: Sequence[CheckResult] = _not_checked(name)
    return [*await _check(name, otherwise, work)]


def _results_now(name: str, work: Callable[[], Iterable[CheckResult]]) -> list[CheckResult]:
    part = Part(PartKind.READ, f"the check of {name}")
    return attempt(part, lambda: [*work()], _not_checked(name))


def _not_checked(name: str) -> list[CheckResult]:
    return [skipped(not_checked_text([name]))]


async def _areas(settings: Settings) -> tuple[list[CheckedArea], Connection, ActiveManifests]:
    """Return the areas, with the connection and the manifests that they have used."""
    no_lease: tuple[list[CheckResult], bool] = _not_checked("the lease"), False
    about_lease, is_standby = await _check(
        "the lease", no_lease, lambda: other_daemons.check_options(settings)
    )
    api = (lease_setup.api_settings(settings) if is_standby else settings).api
    no_connection = Connection(answers=(), results=tuple(_not_checked("the connection")))
    no_manifests = ActiveManifests(desired=None, findings=(), is_current=False)
    connected, manifests, ssh, notify = await asyncio.gather(
        _check("the connection", no_connection, lambda: connection.check(api)),
        _check("the manifests", no_manifests, lambda: _read_manifests(settings)),
        _results("SSH", lambda: machine.check_ssh(settings)),
        _results("the notifications", lambda: reporting.check_notifications(settings)),
    )
    with contextlib.suppress(WorkerError):  # The other checks go on without manifests.
        manifests.report_bug()
    desired = manifests.desired
    areas = [CheckedArea(name="the connection", results=connected.results)]
    observed = None
    if about_lease:
        areas.append(CheckedArea(name="the lease", results=tuple(about_lease)))
    if connected.version is None or is_standby:
        reason = "This machine is the standby" if is_standby else "No endpoint can be used"
        skip = skipped(f"{reason}, so the cluster is not checked.")
        areas.append(CheckedArea(name="the cluster", results=(skip,)))
    else:
        unread = CheckedArea(name="the cluster", results=tuple(_not_checked("the cluster")))
        no_cluster: tuple[list[CheckedArea], Observed | None] = [unread], None
        found, observed = await _check(
            "the cluster", no_cluster, lambda: _cluster_areas(settings, connected, manifests)
        )
        areas += found
    if connected.version is not None:
        usable = connected.only_usable(api)
        if early := await _results(
            "future problems", lambda: early_warnings.check(usable, settings, desired, observed)
        ):
            areas.append(CheckedArea(name="future problems", results=tuple(early)))
    ssh += await _results("drains", lambda: drain.check(settings, observed))
    ssh += _results_now("logins to guests", lambda: guest_logins.check(settings, desired))
    local = await asyncio.to_thread(_machine_results, settings)
    about_manifests = await _manifest_results(settings, manifests, observed)
    areas.append(CheckedArea(name="the manifests", results=tuple(about_manifests)))
    areas.append(CheckedArea(name="this machine", results=(*local, *ssh, *notify)))
    return areas, connected, manifests


async def _manifest_results(
    settings: Settings, manifests: ActiveManifests, observed: Observed | None
) -> list[CheckResult]:
    desired = manifests.desired
    results = _results_now(
        "the content of the manifests",
        lambda: cluster.check_manifests(desired, manifests.findings, observed),
    )
    results += _results_now(
        "the secrets", lambda: machine.check_secrets(settings.secrets, desired)
    )
    results += await _results("the fleet", lambda: other_daemons.check_fleet(settings))
    if settings.git is not None:
        if manifests.commit is not None:
            text = f"{settings.git.url} can be fetched. The newest commit is {manifests.commit.id[:12]}."
            results.append(passed(text))
    elif not any(finding.code == tree_process.HANGS for finding in manifests.findings):
        root = settings.desired_state
        results += await _results(
            "the repository", lambda: asyncio.to_thread(machine.check_repository, root)
        )
    if desired is not None:
        name = "changes by hand"
        results.append(
            await _check(name, _not_checked(name)[0], lambda: keeping.check(settings, desired))
        )
    return results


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
        *_results_now("the service", lambda: machine.check_service(settings)),
        *_results_now("the page", lambda: page.check(settings)),
        *_results_now("the disk space", lambda: machine.check_space(settings)),
        *_results_now("the discovery", lambda: discovery.check(settings)),
        *_results_now("the outside monitor", lambda: [reporting.check_outside_monitor(settings)]),
        *_results_now("the audit trail", lambda: reporting.check_trail(settings.log.audit_socket)),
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
    desired = manifests.desired
    version = connected.version
    reads = await _results("the status", lambda: status_reads.check(settings, manifests))
    with contextlib.closing(ProxmoxerApi(api_settings)) as api:
        privileges = await _results(
            "the API token", lambda: _privilege_results(api, settings, connected, manifests)
        )
        rules = await _results("the firewall", lambda: firewall.check(api, settings, desired))
        keys = await _results("the keys of backups", lambda: backups.check(api))
        agents: list[CheckResult] = []
        servers: list[CheckResult] = []
        if desired is not None:
            agents, servers = await asyncio.gather(
                _results("guest agents", lambda: guest_agents.check(api, desired, observed)),
                _results("database dumps", lambda: dumps.check(api, settings, desired, observed)),
            )
    areas = [
        CheckedArea(
            name="the cluster",
            results=(
                *_results_now("the nodes", lambda: cluster.check_cluster(observed)),
                *_endpoint_results(connected, observed),
                *reads,
                *keys,
            ),
        ),
        CheckedArea(name="the API token", results=tuple(privileges)),
    ]
    if desired is not None and version is not None:
        results = _results_now("images", lambda: images.check(desired, observed, version))
        if results:
            areas.append(CheckedArea(name="images", results=tuple(results)))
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
