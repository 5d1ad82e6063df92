"""Record each call that may change the cluster, before it is sent, and its answer."""

from typing import override

import structlog

from qlop.model.guest import variables
from qlop.model.plan.plan import NOTES
from qlop.model.secrets.masking import without_queries
from qlop.model.text.json_value import Document, json_value
from qlop.model.value_class import value_class
from qlop.ports import Json, PortError, PveApi, PveCall
from qlop.reporting.audit_trail.writer import Trail
from qlop.reporting.descriptions import own_lines

_CONTENT = "input-data"
"""The input of a program in a guest, such as a file. It is not recorded."""


@value_class
class RecordedApi(PveApi):
    """The API for the executor. The executor binds the id of each action to its task."""

    api: PveApi
    trail: Trail
    token_id: str

    @override
    async def call(self, call: PveCall) -> Json:
        if not call.is_mutation:
            return await self.api.call(call)
        facts: Document = {
            "action": structlog.contextvars.get_contextvars().get("action"),
            "method": call.method.value,
            "path": call.path,
        }
        params = {name: value for name, value in call.params.items() if name != _CONTENT}
        if "url" in params:
            params["url"] = without_queries(str(params["url"]))
        if variables.OPTION in params:
            params[variables.OPTION] = variables.public(str(params[variables.OPTION]))
        if NOTES in params and _is_about_guest(call):
            params[NOTES] = own_lines.of_notes(str(params[NOTES]))
        sent = json_value({**params, **call.arrays})
        self.trail.write("api-call", {**facts, "token_id": self.token_id, "params": sent})
        try:
            answer = await self.api.call(call)
        except PortError as error:
            failure = {"result": error.kind.value, "message": str(error)}
            self.trail.write("api-answer", {**facts, **failure})
            raise
        upid = answer if isinstance(answer, str) else None
        self.trail.write("api-answer", {**facts, "result": "accepted", "upid": upid})
        return answer


def _is_about_guest(call: PveCall) -> bool:
    """Return whether the description in a call is a guest's notes. A snapshot's is from qlop."""
    return call.path.startswith("/nodes/") and not call.path.endswith("/snapshot")
