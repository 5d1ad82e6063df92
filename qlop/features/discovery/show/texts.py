"""Show the results of ``qlop discover`` to people."""

from collections.abc import Iterator, Sequence

from qlop.model.features.discovery import Probed, Proposal, Remark, Scope, Written
from qlop.model.guest.added_checks import EditedManifest
from qlop.model.guest.checks_file import CHECKS_FILE
from qlop.model.guest.health import (
    HttpCheck,
    NetworkCheck,
    TcpCheck,
    check_text,
    shows_only_web_server,
)
from qlop.model.messages.text import first_names
from qlop.model.units import counted
from qlop.text.line import Line, Span, Tone, line, table

_INDENT = "  "
_GUARDED_PORTS = frozenset({22, 25, 143, 993})
"""fail2ban and sshguard can ban an address that connects to them and does not log in."""
_ONLY_WEB_SERVER = "With status 200-499, only the web server is checked: / is a redirect, an error or a default page."
_BETTER = (
    "To check its application, run `qlop discover NAME --host HOSTNAME`."
    " Or give the check the `path` of a page, and remove its `status`."
)
_BANS = "Allow qlop's address in fail2ban and sshguard. They can ban it for checks of SSH, SMTP and IMAP."


def of_scope(scope: Scope, *, dry_run: bool) -> list[Line]:
    """Return the addresses and ports, and the guests that are not probed."""
    lines = []
    if scope.left_out:
        names = ", ".join(guest.label for guest in scope.left_out)
        how_long = (
            "in this run" if dry_run else f"from now on (`discover: false` in {CHECKS_FILE})"
        )
        lines.append(line(f"Left out {how_long}: {names}."))
    lines += _remark_lines("Not probed:", scope.skipped)
    rows = [
        (Span(place.guest.label), Span(place.address), Span(place.card, Tone.DIM))
        for target in scope.targets
        for place in target.places
    ]
    if not rows:
        return [*lines, line("There is no address to probe.")]
    return [
        *lines,
        line(Span("qlop would connect to these addresses:", Tone.STRONG)),
        *table(rows, indent=_INDENT),
        line(Span("Ports: ", Tone.STRONG), ", ".join(map(str, scope.ports))),
        line("qlop sends no password, and skips each port that has a check."),
    ]


def of_probed(probed: Probed) -> list[Line]:
    """Return the proposals, and what has got none."""
    lines = _remark_lines("No check is proposed for:", probed.remarks)
    rows = [
        (Span(one.target.label), Span(", ".join(_changes(one)), Tone.ADD))
        for one in probed.proposals
        if one.is_new
    ]
    if rows:
        lines += [line(Span("These checks pass now:", Tone.STRONG)), *table(rows, indent=_INDENT)]
    else:
        lines.append(line("qlop has found no new check."))
    if names := [one.target.label for one in probed.proposals if one.proves_only_system]:
        text = f"Only the system answers, so no application is checked: {', '.join(names)}."
        lines.append(line(Span(text, Tone.WARN)))
    checks = [check for one in probed.proposals for check in one.checks]
    if any(map(shows_only_web_server, checks)):
        lines += [line(Span(_ONLY_WEB_SERVER, Tone.WARN)), line(_INDENT, _BETTER)]
    if any(check.port in _GUARDED_PORTS for check in checks):
        lines.append(line(Span(_BANS, Tone.WARN)))
    return lines


def of_written(written: Written) -> list[Line]:
    """Return where the checks are now."""
    lines = []
    if written.listed:
        text = f"qlop has written the checks of {counted(len(written.listed), 'guest')}"
        lines.append(line(Span(f"{text} to {written.file}.", Tone.GOOD)))
    return lines + of_patches(written.patches)


def of_patches(patches: Sequence[EditedManifest]) -> list[Line]:
    """Return the edits of manifests."""
    lines = [
        line(Span(f"{one.service}: {one.problem}", Tone.BAD)) for one in patches if one.problem
    ]
    lines += [line(Span(note, Tone.WARN)) for one in patches for note in one.notes]
    if not (edits := [one for one in patches if one.diff]):
        return lines
    files = first_names([*dict.fromkeys(one.file for one in edits)], 5)
    commit = f", and has pushed the commit {edits[0].commit:.10}" if edits[0].commit else ""
    return [
        *lines,
        line(Span(f"qlop has edited {files}{commit}.", Tone.GOOD)),
        line("The new checks only report. To let one decide, remove its `reportOnly: true`."),
    ]


def proposed_text(check: NetworkCheck) -> str:
    """Return a check, with its host, and all that makes it more tolerant than usual."""
    notes = [check.host] if not isinstance(check, TcpCheck) and check.host else []
    if isinstance(check, HttpCheck) and check.highest != HttpCheck(port=check.port).highest:
        notes.append(f"status {check.lowest}-{check.highest}")
    if not isinstance(check, TcpCheck) and not check.verify:
        notes.append("unverified")
    return f"{check_text(check)} ({'; '.join(notes)})" if notes else check_text(check)


def _changes(proposal: Proposal) -> Iterator[str]:
    yield from map(proposed_text, proposal.checks)
    if proposal.target.stated:
        yield f"the address {proposal.target.stated.address}"
    if proposal.target.replaces:
        yield f"without the old entry of {proposal.target.replaces}"


def _remark_lines(title: str, remarks: Sequence[Remark]) -> list[Line]:
    lines = [line(Span(title, Tone.STRONG))] if remarks else []
    for one in remarks:
        tone = Tone.DIM if one.is_expected else Tone.WARN
        lines.append(line(_INDENT, Span(f"{one.label}: {one.reason}", tone)))
        if one.remedy:
            lines.append(line(2 * _INDENT, one.remedy))
    return lines
