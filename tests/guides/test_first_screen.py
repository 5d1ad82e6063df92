"""The page of an emergency is short, and its first screen has the commands and the warning."""

import re
import textwrap

import pytest

from tests.guides.blocks import DOCS, PAGES

SCREEN_LINES = 25
SCREEN_COLUMNS = 132
PAGE_WORDS_MAX = 900

FIRST_SCREENS = {
    # The beginning of the warning in bold, and then the commands.
    "attack": ("Isolate the guest", "qlop suspend app", "--swap --no-wait", "qlop revoke ID"),
    "back-in-time": ("Repeat the lost commits", "qlop plan", "qlop approve"),
    "bug-in-qlop": ("qlop starts no guest", "qlop status", "qlop revoke ID", "qlop doctor"),
    "damaged-database": ("Users are disconnected", "qlop restore-dump", "--replace"),
    "damaged-guest": ("If the newest backup has the damage", "app --swap", "app --undo"),
    "dead-node": ("Pull the power", "qlop restore --node pve3", "pve3 is off"),
    "deleted-guest": ("For a database server", "qlop restore app", "--dumps"),
    "earlier-day": ("A date without a time", "qlop backups app", "--swap"),
    "failed-migration": ("Do not end the process yet", "pkill -F", "zfs rollback", "qlop revoke"),
    "failover": ("The old disks", "pvesr disable", "zfs send", "pvesr enable"),
    "hung-guest": ("A reset loses", "qlop restart app --reset"),
    "install-again": ("Do not change the name", "qlop setup", "qlop doctor"),
    "leaked-token": ("The old secret stops", "--regenerate", "token remove", "qlop secret reload"),
    "locked-guest": ("Never remove the lock", "qm unlock"),
    "lost-file": ("Use `--at` only", "qlop restore app --file"),
    "lost-qlop": ("If a guest is missing", "qlop restore app", "qlop confirm-missing"),
    "lost-rows": ("The triggers", "qlop restore-dump simrs-db --table"),
    "lost-site": ("Turn the old servers off", "qlop restore --all"),
    "node-returns": ("The old disks have the last data", "qlop failback pve3"),
    "only-a-dump": ("Do not use the databases", "restore.sh /root/offline.key"),
    "qlop-on-dead-node": ("Pull the power", "mv /etc/pve", "qm start", "qlop restore --node"),
    "remove-node": ("Check the name", "pvecm delnode", "pvecm qdevice remove"),
    "replica-or-leftover": ("Do not start the guest", "zfs list", "zfs rollback"),
    "standby-waits": ("If you can, start the other machine", "qlop take-over"),
    "stuck-restore": ("The restore stays ordered", "qlop explain", "qlop revoke"),
    "unpack-backup": ("Do not mount", "tar --numeric-owner", "vma extract", "umount"),
    "wrong-commit": ("wait two minutes", "qlop suspend --all", "git revert", "qlop revoke freeze"),
    "../power-outage": ("Begin with the node", "Bulk Shutdown", "set noout", "unset noout"),
}


def first_screen(text: str) -> str:
    """Return the first lines as one line. The targets of links take no room."""
    lines = []
    for line in re.sub(r"\]\([^)]+\)", "]", text).splitlines():
        lines += textwrap.wrap(line.strip(), SCREEN_COLUMNS, break_on_hyphens=False) or [""]
    return " ".join(lines[:SCREEN_LINES])


@pytest.mark.parametrize("name", FIRST_SCREENS)
def test_page_is_short_and_begins_with_its_commands_and_warning(name: str) -> None:
    warning, *commands = FIRST_SCREENS[name]
    text = (DOCS / "emergencies" / f"{name}.md").read_text()

    screen = first_screen(text)

    assert f"**{warning}" in screen
    assert [command for command in commands if command not in screen] == []
    assert len(text.split()) <= PAGE_WORDS_MAX


def test_each_emergency_is_in_the_index_and_in_the_table() -> None:
    pages = [page for page in PAGES if page.startswith("emergencies/")]

    listed = re.findall(r"\n- \[.+\]\((emergencies/.+)\)", (DOCS / "emergencies.md").read_text())

    assert sorted(listed) == pages
    assert [page for page in pages if (DOCS / page).stem not in FIRST_SCREENS] == []
