"""Give the daemon its keeper, which writes changes from PVE into the manifests."""

import asyncio
from collections.abc import Awaitable, Callable

from qlop.adapters.settings.settings import Settings
from qlop.adapters.system import progress
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.controller.keep import process
from qlop.cycle.controller.keep.edited_guest import EditedGuest
from qlop.cycle.controller.keep.keeper import Keeper, SlowWork
from qlop.cycle.planner import planner
from qlop.model.desired.manifest_edit import ManifestEdit
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.patch import Patch, Wishes
from qlop.reporting.audit_trail.writer import Trail
from qlop.sources.writers import writer_for


def keeper_for(
    settings: Settings,
    trail: Trail,
    last: Callable[[], CycleResult | None],
    manifests_at: Callable[[str], Awaitable[SourceTree]],
    trigger: Callable[[], None],
) -> Keeper:
    """Return a keeper that reads manifests in other processes, one patch at a time."""
    git = settings.git
    patching = progress.Turns()

    async def patch(tree: SourceTree | None, live: EditedGuest, wishes: Wishes) -> Patch:
        async with patching:
            source = tree or (await manifests_at("") if git else settings.desired_state)
            return await process.patch_of(source, live, wishes, (git.path or "") if git else "")

    def record(edit: ManifestEdit, commit: str, by: str) -> None:
        facts = {"file": edit.file, "summary": edit.subject, "by": by or "qlop"}
        trail.write("manifest-written", {**facts, "commit": commit or None})

    return Keeper(
        writer=writer_for(settings),
        wait=settings.keep.wait,
        work=SlowWork(
            load=process.desired_in,
            patch=patch,
            plan=lambda inputs: asyncio.to_thread(planner.what_if, inputs),
        ),
        last=last,
        on_written=record,
        on_attempt=trigger,
    )
