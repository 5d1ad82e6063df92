"""Turn the answers of the ports into proposals, and say why a guest gets none."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from qlop.model.features.discovery import Proposal, Remark, Target
from qlop.model.guest.health import Answer, NetworkCheck, Reply, TcpCheck, check_text
from qlop.model.guest.protocols import MYSQL_PORT
from qlop.model.messages.text import sentence, short

_TEXT_MAX = 200


@dataclass(frozen=True, slots=True, kw_only=True)
class Tried:
    """A check, and the answer of each replica."""

    check: NetworkCheck
    answers: tuple[Answer, ...]

    @property
    def passes(self) -> bool:
        """Return whether all replicas pass the check."""
        return all(answer.reply is Reply.GOOD for answer in self.answers)


def judged(target: Target, results: Sequence[Tried]) -> tuple[Proposal, list[Remark]]:
    """Return one check for each port that passes. ``results`` begin with the default address."""
    passed: dict[object, NetworkCheck] = {}
    for one in results:
        if one.passes and not isinstance(one.check, TcpCheck):
            passed.setdefault(
                one.check if one.check in target.carried else one.check.port, one.check
            )
    checks = tuple(sorted(passed.values(), key=lambda check: check.port))
    ports = {check.port for check in checks}
    failed = (one for one in results if one.check.port not in ports)
    remarks = [remark for one in failed if (remark := _of_port(target, one))]

    has_network_checks = any(isinstance(check, NetworkCheck) for check in target.existing)
    if results and not (checks or remarks or has_network_checks):
        remarks.append(_of_silent_guest(target, [a for one in results for a in one.answers]))
    if not (checks or has_network_checks):  # No check would use the address.
        target = replace(target, stated=None)
    return Proposal(target=target, checks=checks), remarks


def _of_port(target: Target, tried: Tried) -> Remark | None:
    """Return why a port that is open gets no check."""
    if tried.check.port == MYSQL_PORT and isinstance(tried.check, TcpCheck):
        return _of_mysql(target) if tried.passes else None
    name = check_text(tried.check)
    for answer in tried.answers:
        if answer.reply in {Reply.WRONG, Reply.DECLINED} or answer.has_connected:
            reason = sentence(f"The check {name} fails now: {short(answer.text, _TEXT_MAX)}")
            remedy = f"When the server works, run: qlop discover {target.word}"
            return Remark(label=target.label, reason=reason, remedy=remedy)
    if any(answer.reply is Reply.GOOD for answer in tried.answers):
        return Remark(label=target.label, reason=f"The check {name} passes on some replicas only.")
    return None


def _of_mysql(target: Target) -> Remark:
    reason = f"Port {MYSQL_PORT} is open. MariaDB and MySQL would block a check without a login."
    where = "Add" if target.service else "Adopt the guest, and add"
    remedy = (
        f"{where} `query: SELECT 1` to `health` in its manifest. It needs the setting guest_ssh."
    )
    return Remark(label=target.label, reason=reason, remedy=remedy)


def _of_silent_guest(target: Target, answers: Sequence[Answer]) -> Remark:
    addresses = ", ".join(place.address for place in target.places)
    if any(answer.has_arrived for answer in answers):
        reason = f"None of the ports is open at {addresses}."
        remedy = "Write a check for the port of its application: see docs/discover.md."
    elif all(answer.reply is Reply.NOT_SENT for answer in answers):
        reason = sentence(f"qlop can't send to {addresses}: {short(answers[0].text, _TEXT_MAX)}")
        remedy = "Check the routes of qlop's machine."
    else:
        reason = f"Nothing answers at {addresses}."
        remedy = "Let qlop's machine through the firewalls, and check its route to this network."
    return Remark(label=target.label, reason=reason, remedy=remedy)
