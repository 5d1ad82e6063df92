"""Create the steps of ``qlop discover``, for the daemon or for the command."""

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial

from qlop.adapters.settings.settings import Settings
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.observer.health.confined import network_prober
from qlop.daemon.wiring import reading
from qlop.daemon.wiring.components import Components
from qlop.features.discovery.run.listed import ListedChecks
from qlop.features.discovery.run.steps import Site, Steps
from qlop.model.desired.manifest_edit import ManifestEdit
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.own_branch import Purpose, commit_in, next_step_after
from qlop.model.guest.added_checks import AddedChecks, EditedManifest
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.text import first_names
from qlop.ports import Clock, Prober, PveApi
from qlop.reporting.audit_trail.writer import Trail
from qlop.reporting.telemetry.clock import SystemClock
from qlop.sources.write import file_swap
from qlop.write_back.keep import process
from qlop.write_back.keep.keeper import Keeper
from qlop.write_back.keep.requests import Requests


def in_daemon(
    settings: Settings, trail: Trail, edits: Requests, components: Callable[[], Components | None]
) -> Steps:
    """Return steps that use the last cycle of the daemon, and its way to write manifests."""
    keeper = edits.keeper

    @asynccontextmanager
    async def site() -> AsyncIterator[Site]:
        parts, last = components(), keeper.last()
        if parts is None or last is None:
            raise CommandError(
                "This daemon has not read the cluster, or is a standby.", "qlop status"
            )
        yield _site(last, parts.api, parts.prober, parts.clock)

    def request_cycle() -> None:
        if (parts := components()) is not None:
            parts.triggers.request_cycle("checks written")

    folder = (settings.git.path or "") if settings.git else ""
    return Steps(
        site=site,
        file=ListedChecks(path=settings.checks_file, store=file_swap.store),
        look=edits.look,
        add_to_manifests=partial(_commit, keeper, folder),
        record=trail.write,
        on_written=request_cycle,
    )


def for_command(settings: Settings, seen: CycleResult) -> Steps:
    """Return steps that use the cluster as the command has read it, and edit no manifest."""
    prober = network_prober(settings)

    @asynccontextmanager
    async def site() -> AsyncIterator[Site]:
        with reading.open_api(settings, None, only_get=True) as api:
            api.on_simulator = prober.note_simulator
            yield _site(seen, api, prober, SystemClock())
        await prober.close()

    return Steps(
        site=site,
        file=ListedChecks(path=settings.checks_file, store=file_swap.store),
        add_to_manifests=None,
        record=Trail(settings.log.audit_socket).write,
        on_written=lambda: None,
    )


def _site(seen: CycleResult, api: PveApi, prober: Prober, clock: Clock) -> Site:
    if seen.inputs is None or not seen.status.is_read:
        why = seen.status.stalled or "it has no valid manifests"
        raise CommandError(f"qlop has not read the guests: {why}.", "qlop status")
    return Site(inputs=seen.inputs, plan=seen.plan, api=api, prober=prober, clock=clock)


async def _commit(
    keeper: Keeper, folder: str, added: Sequence[AddedChecks], by: str
) -> list[EditedManifest]:
    """Store the checks of all services with one commit."""
    patches: list[EditedManifest] = []

    async def editor(tree: SourceTree) -> list[ManifestEdit]:
        patches[:] = await process.patches_of(tree, added, folder)
        edited = [one for one in patches if one.diff]
        services = [patch.service for patch in edited]
        subject = f"Add health checks to {first_names(services, 3)}"
        purpose = Purpose(topic="_".join([*services[:3], "checks"]))  # No service has such a name.
        contents = {one.file: one.content for one in edited}
        return [
            ManifestEdit(file=file, content=content, author=by, subject=subject, purpose=purpose)
            for file, content in contents.items()
        ]

    written = await keeper.write_all(editor, by)
    commit = commit_in(written) or ""
    next_step = next_step_after(written)
    return [
        replace(patch, commit=commit, next_step=next_step) if patch.diff else patch
        for patch in patches
    ]
