"""Give the daemon its keeper, which writes changes from PVE into the manifests."""

import asyncio
from collections.abc import Awaitable, Callable

from qlop.adapters.settings.settings import Settings
from qlop.adapters.system import progress
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.planner import planner
from qlop.model.desired.manifest_edit import ManifestEdit
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.own_branch import OwnBranch, Written, commit_in
from qlop.model.desired.patch import Patch, Wishes
from qlop.reporting.audit_trail.writer import Trail
from qlop.sources.write.git_writer import GitWriter
from qlop.sources.writers import writer_for
from qlop.write_back.keep import process
from qlop.write_back.keep.edited_guest import EditedGuest
from qlop.write_back.keep.keeper import Keeper, SlowWork
from qlop.write_back.keep.tidying import Tidying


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

    def record(edit: ManifestEdit, written: Written, by: str) -> None:
        facts = {"file": edit.file, "summary": edit.subject, "by": by or "qlop"}
        if isinstance(written, OwnBranch):
            facts["branch"] = written.name
        trail.write("manifest-written", {**facts, "commit": commit_in(written) or None})

    writer = writer_for(settings)
    return Keeper(
        writer=writer,
        tidying=Tidying(writer) if isinstance(writer, GitWriter) else None,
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
