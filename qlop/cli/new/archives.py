"""Name the container archives that the cluster has, because they need no download."""

import asyncio
import contextlib

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.parsers import parse_site
from qlop.adapters.pve.reads import api_reads
from qlop.adapters.pve.reads.node_offers import TIMEOUT_S
from qlop.adapters.settings.settings import Settings
from qlop.cli.printing import terminal
from qlop.model.desired.state import ArchiveSource, DesiredGuest
from qlop.model.guest.source_file import Content
from qlop.model.observed.state import Observed
from qlop.model.reading import Known

NAMED_MAX = 3


def show_present(settings: Settings, want: DesiredGuest, observed: Observed) -> None:
    """Name the archives that could replace the download for a container."""
    if not isinstance(want.source, ArchiveSource) or want.source.image is None:
        return
    if fitting := best(asyncio.run(_read(settings, observed)), want.source.image.appliance):
        terminal.show_note(
            f"qlop downloads the archive of {want.name}. To use one that the cluster already has,"
            f" give it to --image, or write it as source.archive: {', '.join(fitting)}"
        )


def best(volumes: set[str], appliance: str) -> list[str]:
    """Return the archives of the same distribution first. qlop may delete its own downloads."""
    files = {one: one.rpartition("/")[2] for one in volumes}
    lasting = [one for one, file in files.items() if not file.startswith("qlop-")]
    family = appliance.partition("-")[0]
    lasting.sort(key=lambda one: (files[one].startswith(family), files[one], one), reverse=True)
    return lasting[:NAMED_MAX]


async def _read(settings: Settings, observed: Observed) -> set[str]:
    content = Content.ARCHIVE.value
    calls = {
        (one.storage, one.is_same_everywhere or one.node): read_calls.storage_volumes(
            one.node, one.storage, content
        )
        for one in observed.storages.values()
        if one.active and content in one.content and observed.is_online(one.node)
    }
    with contextlib.closing(ProxmoxerApi(settings.api)) as api:
        answers = await asyncio.gather(
            *(api_reads.ask(api, one, parse_site.parse_files, TIMEOUT_S) for one in calls.values())
        )
    return {volume for one in answers if isinstance(one, Known) for volume in one.value}
