"""Let the daemon write the manifests that ``qlop adopt`` needs."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from qlop.cli.client import fresh_manifests
from qlop.cli.ownership.daemon_edits import DaemonEdits
from qlop.cli.ownership.import_changes import patch_lines
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model.desired.patch import Wishes
from qlop.model.ids import VmId
from qlop.model.messages.remedy import Remedy, command


def write(
    socket: Path, guests: Mapping[VmId, str], wishes: Wishes, reason: str, *, dry_run: bool
) -> set[VmId]:
    """Commit a manifest for each guest, and wait until the daemon uses them.

    Return the guests whose manifests wait for a merge instead.

    Raises:
        CommandError: if a guest gets no manifest.
    """
    daemon = DaemonEdits(socket, reason)
    if refusal := daemon.refusal():
        raise _by_hand(guests, refusal)
    unmerged = set()
    for vmid in guests:
        offer = daemon.add(vmid, wishes, write=not dry_run)
        if offer.refusal:
            raise _by_hand(guests, offer.refusal)
        if offer.patch.problem:
            raise CommandError(f"{offer.patch.problem} No guest was adopted.")
        terminal.show_on_stderr(
            patch_lines(offer.patch if dry_run else replace(offer.patch, diff=""))
        )
        if offer.patch.next_step:
            unmerged.add(vmid)
    if dry_run:
        terminal.show_note("Nothing was written, because of --dry-run.")
    else:
        fresh_manifests.refresh(socket)
    return unmerged


def _by_hand(guests: Mapping[VmId, str], refusal: str) -> CommandError:
    names = guests.values()
    steps = (
        Remedy(
            f"{one} has no manifest yet. Write one first: ", command("qlop", "import", one), "\n"
        )
        for one in names
    )
    return CommandError(
        f"nothing to adopt has the name {', '.join(names)}",
        Remedy(*steps, f"qlop can't write it for you. {refusal}"),
    )
