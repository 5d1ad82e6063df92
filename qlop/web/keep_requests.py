"""Let ``qlop keep`` and ``qlop adopt`` ask for edits of the manifests, on the Unix socket only."""

from aiohttp import web

from qlop.model.desired.offer import Consent, Edits
from qlop.model.desired.patch import Wishes
from qlop.model.ids import GuestName, VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.status.view import Control
from qlop.render.offer import offer_document
from qlop.text.json_value import Document
from qlop.web.authorization import Caller
from qlop.web.bodies import document_answer, sent_json, text_answer
from qlop.web.page import FindCaller
from qlop.web.page_orders import reason_in


def routes(control: Control, find_caller: FindCaller) -> list[web.RouteDef]:
    """Return the routes. A request names guests, and has no text for a file."""

    async def state(request: web.Request) -> web.Response:
        return document_answer(request, {"refusal": control.edits.refusal}, [])

    async def edit(request: web.Request) -> web.Response:
        caller = await find_caller(request)
        assert isinstance(caller, Caller), "the socket refuses nobody"
        try:
            answer = await _answer(control.edits, await sent_json(request), caller.name)
        except ValueError as error:
            return text_answer(f"This request is not valid: {error}\n", 400)
        except CommandError as error:
            answer = {"error": str(error), "remedy": error.remedy}
        return document_answer(request, answer, [])

    return [web.get("/keep", state), web.post("/keep", edit)]


async def _answer(edits: Edits, sent: object, by: str) -> Document:
    consent = None
    match sent:
        case {"write": True, "reason": str(reason), "seen": str(seen)}:
            reason = reason_in({"reason": reason}, is_required=False)
            consent = Consent(by=by, reason=reason, seen=seen)
        case _:
            pass
    match sent:
        case {"choose": list(names)}:
            return {"guests": [*await edits.choose([*map(str, names)])]}
        case {"add": int(vmid)}:
            return offer_document(await edits.add(VmId(vmid), consent))
        case {"keep": str(name), "wishes": [bool(undone), bool(everything), bool(replicas)]}:
            login = isinstance(sent, dict) and sent.get("login") is True
            wishes = Wishes(
                undone=undone, everything=everything, all_replicas=replicas, login=login
            )
            return offer_document(await edits.keep(GuestName(name), wishes, consent))
        case _:
            raise ValueError("it names no guest")
