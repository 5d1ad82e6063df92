"""Read everything in the cluster that manifests name."""

from qlop.model.desired.state import BackupSource, Desired
from qlop.model.guest import node_device
from qlop.model.ids import ClusterName
from qlop.model.observed.state import Observed
from qlop.model.plan.questions import Questions
from qlop.pve.reads.limits import WantedReads
from qlop.settings.settings import Settings
from qlop.wiring import for_commands


async def read_site(settings: Settings, desired: Desired | None) -> Observed:
    """Return the cluster with its bridges and pools, and with the files that ``desired`` names.

    Raises:
        PortError: if the journal exists and can't be read.
    """
    guests = desired.guests.values() if desired is not None else ()
    sources = (guest.source for guest in guests if not isinstance(guest.source, BackupSource))
    files = {getattr(source, "volume", None) for source in sources}
    kinds = frozenset(one.kind for guest in guests for one in node_device.mappings(guest.options))
    wanted = WantedReads(
        cluster=desired.cluster.name if desired is not None else ClusterName(""),
        snapshots_of=frozenset(),
        questions=Questions(site=True, files=frozenset(filter(None, files)), mappings=kinds),
    )
    # The manifests are known, so their git server is not needed.
    async with for_commands.read_only(settings.model_copy(update={"git": None})) as parts:
        return await parts.observer.observe(wanted)
