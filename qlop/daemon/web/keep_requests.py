"""Answer ``/keep``, where commands and buttons accept what people have done in PVE.

A request names guests, and has no text for a file. Without ``write``, it is only a preview.
"""

from aiohttp import web

from qlop.daemon.web import health
from qlop.daemon.web.authorization import Caller
from qlop.daemon.web.bodies import document_answer, sent_json, text_answer
from qlop.daemon.web.page import FindCaller, wishes_of_button
from qlop.model.desired.offer import Consent
from qlop.model.desired.patch import Wishes
from qlop.model.ids import GuestName, VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.orders import limits
from qlop.model.status.ownership_answer import OwnershipOffer
from qlop.model.status.status import ONLY_WATCHES
from qlop.model.status.view import Control
from qlop.model.text.json_value import Document, json_value
from qlop.model.value_class import value_class
from qlop.ports import PortError
from qlop.reporting.render.offer import offer_document
from qlop.reporting.render.page import answers
from qlop.reporting.render.status.situation import situation_of


@value_class
class KeepRequests:
    """The handlers for the port, or for the Unix socket."""

    control: Control
    find_caller: FindCaller
    is_local: bool
    """Only a command on this machine may write what nobody saw, or the notes of a guest."""

    def routes(self) -> list[web.RouteDef]:
        """Return the routes with their handlers."""
        routes = [web.post("/keep", self._edit)]
        if self.is_local:
            routes.append(web.get("/keep", self._state))
        return routes

    async def _state(self, request: web.Request) -> web.Response:
        return document_answer(request, {"refusal": self.control.edits.refusal}, [])

    async def _edit(self, request: web.Request) -> web.Response:
        caller = await self.find_caller(request)
        if not isinstance(caller, Caller) or not caller.name:
            return text_answer("This requires a token with a name: `qlop token`.\n", 403)
        view = self.control.view()
        if view.status is None or health.why_not_alive(view):
            return text_answer(f"qlop can't do this now: {health.why_not_ready(view)}.\n", 409)
        if view.status.only_watches:
            return text_answer(ONLY_WATCHES, 403)
        try:
            sent = await sent_json(request)
            answer = await self._answer(sent, self._consent_in(sent, caller.name))
        except ValueError as error:
            return text_answer(f"This request is not valid: {error}\n", 400)
        except CommandError as error:
            answer = {"error": view.local(str(error)), "remedy": error.remedy}
        except PortError as error:
            return text_answer(f"{error}\n", 409)
        if isinstance(notes := answer.get("notes"), list):
            answer["notes"] = [view.local(str(note)) for note in notes]
        return document_answer(request, answer, [])

    def _consent_in(self, sent: object, by: str) -> Consent | None:
        match sent:
            case {"write": True, "reason": str(reason), "seen": str(seen)} if (
                seen or self.is_local
            ):
                limits.check_reason(reason.strip())  # A commit comes before the order.
                return Consent(by=by, reason=reason.strip(), seen=seen)
            case {"write": True}:
                raise ValueError("it does not say which edit was confirmed")
            case _:
                return None

    async def _answer(self, sent: object, consent: Consent | None) -> Document:
        edits = self.control.edits
        match sent:
            case {"choose": list(names)} if self.is_local:
                return {"guests": [*await edits.choose([*map(str, names)])]}
            case {"add": int(vmid), **rest} if self.is_local:
                wishes = Wishes(notes=rest.get("notes") is True)
                return offer_document(await edits.add(VmId(vmid), wishes, consent))
            case {"keep": str(name)}:
                wishes = self._wishes_in(sent, name)
                return offer_document(await edits.keep(GuestName(name), wishes, consent))
            case {"forget": str(name)}:
                return offer_document(await edits.forget(GuestName(name), consent))
            case _:
                return self._document(await self._of_ownership(sent, consent))

    def _wishes_in(self, sent: object, name: str) -> Wishes:
        assert isinstance(sent, dict), "the request names a guest"
        match sent.get("wishes"):
            case [bool(undone), bool(everything), bool(replicas)] if self.is_local:
                notes = sent.get("notes") is True
                return Wishes(
                    undone=undone, everything=everything, all_replicas=replicas, notes=notes
                )
            case _:
                return wishes_of_button(
                    self.control.view(), name, undone=sent.get("undone") is True
                )

    async def _of_ownership(self, sent: object, consent: Consent | None) -> OwnershipOffer:
        match sent:
            case {"adopt": int(vmid)}:
                return await self.control.ownership.adopt(VmId(vmid), consent)
            case {"claim": int(vmid), "name": str(name)}:
                return await self.control.ownership.claim(GuestName(name), VmId(vmid), consent)
            case {"not-ours": int(vmid)}:
                return await self.control.ownership.exclude(VmId(vmid), consent)
            case _:
                raise ValueError("it names no guest")

    def _document(self, offer: OwnershipOffer) -> Document:
        document = offer_document(offer.edit)
        document["version"] = offer.version
        document["is_ordered"] = offer.is_ordered
        if offer.waits_for:
            view = self.control.view()
            situation = situation_of(view.status, view.inputs, now=view.now, is_old=False)
            document["answers"] = json_value(answers.of_names(situation, [offer.waits_for]))
        return document
