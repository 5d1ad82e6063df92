"""Ask the daemon to edit the manifests."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import NO_DAEMON, DaemonReply, Refusal
from qlop.cli.printing.terminal import CommandError
from qlop.model.desired.offer import WRITE_S, Offer
from qlop.model.desired.patch import Wishes
from qlop.model.ids import GuestName, VmId
from qlop.model.text.json_value import Plain
from qlop.reporting.render.offer import parse_offer


@dataclass(frozen=True, slots=True)
class DaemonEdits:
    """The client of ``model.desired.offer.Edits``. A failed request raises ``CommandError``."""

    socket: Path
    reason: str

    def refusal(self) -> str:
        """Return why the daemon writes no manifests, empty if it does."""
        match daemon_client.ask(self.socket, "keep"):
            case DaemonReply(document={"refusal": str(refusal)}):
                return refusal
            case None:
                return "No daemon runs on this machine."
            case Refusal(status=None, message=message):
                return f"{message}."
            case _:
                return "The daemon is older than this command."

    def choose(self, names: Sequence[str]) -> list[GuestName]:
        """Return the guests with these names, or all changed guests."""
        found = self._ask(choose=[*names])["guests"]
        assert isinstance(found, list), "the daemon has this version"
        return [GuestName(str(one)) for one in found]

    def keep(self, name: GuestName, wishes: Wishes, *, write: bool, seen: str = "") -> Offer:
        """Keep the changes of a guest. A removal is only written if it was ``seen``."""
        flags: Plain = [wishes.undone, wishes.everything, wishes.all_replicas]
        answer = self._ask(keep=name, wishes=flags, notes=wishes.notes, write=write, seen=seen)
        return parse_offer(answer)

    def forget(self, name: GuestName, *, seen: str = "") -> Offer:
        """Return the removal of a deleted guest's manifest, and write it if it was ``seen``."""
        return parse_offer(self._ask(forget=name, write=bool(seen), seen=seen))

    def add(self, vmid: VmId, wishes: Wishes, *, write: bool) -> Offer:
        """Give an unmanaged guest a manifest."""
        return parse_offer(self._ask(add=vmid, notes=wishes.notes, write=write, seen=""))

    def _ask(self, **request: Plain) -> Mapping[str, Plain]:
        request["reason"] = self.reason
        match daemon_client.send(self.socket, request, "keep", timeout_s=WRITE_S):
            case DaemonReply(document={"error": str(error), "remedy": str(remedy)}):
                raise CommandError(error, remedy)
            case DaemonReply(document=dict() as document):
                return document
            case Refusal(message=message):
                raise CommandError(message)
            case _:
                raise CommandError(NO_DAEMON.message)
