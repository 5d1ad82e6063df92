"""Call the PVE API in a way that can change nothing, whatever the token may do."""

from typing import override

from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.ports import ErrorKind, Json, Method, PortError, PveCall


class GetOnlyApi(ProxmoxerApi):
    """A client that refuses all methods but GET, also for calls that claim to only read."""

    @override
    async def call(self, call: PveCall) -> Json:
        if call.method is not Method.GET:
            message = f"{call.method.value} {call.route} was not sent: this qlop only watches"
            raise PortError(ErrorKind.DENIED, message)
        return await super().call(call)
