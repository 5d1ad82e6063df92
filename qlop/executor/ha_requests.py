"""Find out what the manager of PVE HA has done with a request.

Its task only stores the request. The manager reports no result, so its state for the guest must
show whether it is still working (``PVE/HA/Manager.pm``).
"""

from datetime import timedelta

from qlop.model.ids import VmId
from qlop.ports import ErrorKind, PortError, PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers.parse_resources import vmid_in
from qlop.pve.parsers.payload import FormatError, rows_of, text

HA_BEGIN = timedelta(minutes=2)
"""The manager and the local manager each run every ten seconds. A node may be busy for longer."""

HA_MOVING = frozenset({"migrate", "relocate", "request_start_balance"})
HA_WORKING = HA_MOVING | {"request_start", "request_stop"}
HA_FAILED = frozenset({"error", "fence", "recovery"})


async def ha_state_of(api: PveApi, vmid: VmId) -> tuple[str, str]:
    """Return the state of a guest in PVE HA, and its node. Both are empty if it is not listed.

    Raises:
        PortError: as the port does; ``INVALID`` if the answer can't be read.
    """
    try:
        for row in rows_of(await api.call(read_calls.resources())):
            if vmid_in(row) == vmid:
                return text(row, "hastate"), text(row, "node")
    except FormatError as error:
        raise PortError(ErrorKind.INVALID, f"the list of guests is invalid: {error}") from error
    return "", ""
