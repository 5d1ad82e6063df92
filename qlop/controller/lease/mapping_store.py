"""Keep the lease in the comment of a directory mapping of PVE."""

from contextlib import suppress
from dataclasses import dataclass

from qlop.ports import ErrorKind, LeaseEntry, PortError, PveApi
from qlop.pve.calls import lease_calls, read_calls


@dataclass(frozen=True, slots=True)
class MappingStore:
    """A ``LeaseStore`` in the cluster that the lease protects."""

    api: PveApi
    mapping: str

    async def read(self) -> LeaseEntry:
        """Return the lease. A node without quorum answers with an old one."""
        return lease_calls.parse_entry(await self.api.call(lease_calls.read(self.mapping)))

    async def write(self, text: str, digest: str) -> bool:
        """Write a text. Return False if the digest is not the current one."""
        try:
            await self.api.call(lease_calls.write(self.mapping, text, digest))
        except PortError as error:
            if error.kind is not ErrorKind.CONFLICT:
                raise
            return False
        return True

    def why_unavailable(self, error: PortError) -> str:
        """Return why this installation has no lease, empty if the error does not show that."""
        return lease_calls.why_unavailable(error, self.mapping)

    async def choose_server(self) -> None:
        """Ask for the quorum. With this answer the client leaves an endpoint that has none."""
        with suppress(PortError):
            await self.api.call(read_calls.cluster_status())
