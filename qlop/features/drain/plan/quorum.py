"""Find out whether the other nodes keep their quorum without one node."""

from dataclasses import replace

from qlop.model.ids import NodeName
from qlop.model.messages.text import sentence
from qlop.model.observed.ha_services import CONNECTED, Votes
from qlop.model.observed.state import Observed
from qlop.model.reading import Known, Unknown

REPAIR_QDEVICE = "Start corosync-qnetd on its machine, and check `pvecm status` on each node."


def lost_without(node: NodeName, observed: Observed) -> tuple[str, str] | None:
    """Return why the quorum would end, and the remedy. Unread votes count as one for each node."""
    if len(observed.nodes) == 1:
        return "The cluster has no other node.", "Add nodes, or keep backups on another machine."
    votes, lost = _votes(observed), "the remaining nodes would have no quorum."
    if votes.are_enough(_left(node, observed), observed.nodes):
        return None
    if votes.qdevice not in {"", CONNECTED}:
        return f"The QDevice does not vote ({votes.qdevice}), so {lost}", REPAIR_QDEVICE
    if offline := ", ".join(sorted(n for n, one in observed.nodes.items() if not one.online)):
        return f"Without {offline}, {lost}", f"Bring {offline} back."
    return (
        lost.capitalize(),
        "Add a node or a QDevice, or start corosync-qdevice if you have one. `pvecm status` shows the votes.",
    )


def against_reboot(node: NodeName, observed: Observed) -> str:
    """Return why the reboot of a node may end the quorum, with the remedy. Empty if it does not."""
    if len(observed.nodes) == 1:
        return ""  # No other node is left that could lose it.
    if isinstance(observed.votes, Unknown):
        why = sentence(f"The votes could not be read: {observed.votes.reason}")
        return f"{why} Check `pvecm status`."
    return " ".join(lost_without(node, observed) or ())


def qdevice_note(node: NodeName, observed: Observed) -> str:
    """Return a note if the quorum depends on the QDevice. PVE shows it only as one node sees it."""
    votes, left = _votes(observed), _left(node, observed)
    is_needed = not replace(votes, qdevice="down").are_enough(left, observed.nodes)
    if not (votes.qdevice and is_needed) or lost_without(node, observed):
        return ""
    return (
        f"While {node} is down, the quorum needs the vote of the QDevice. Check `pvecm status` on"
        f" {', '.join(left)} before the reboot."
    )


def _votes(observed: Observed) -> Votes:
    return observed.votes.value if isinstance(observed.votes, Known) else Votes()


def _left(node: NodeName, observed: Observed) -> list[NodeName]:
    return sorted(name for name, one in observed.nodes.items() if one.online and name != node)
