"""Check what happens after the loss of the daemon, of its journal, and of all guests."""

import time

from accept import inventory
from accept.checks import backups
from accept.errors import require, require_equal
from accept.ground import Kind
from accept.site import Guest, Site

_SILENCE_S = 15 * 60
"""For this time after a backup, `qlop restore --all` assumes that the old servers still run."""


def _require_only(site: Site, guests: list[Guest]) -> None:
    site.is_managed(guests)
    site.pause()
    found = [
        one
        for one in inventory.guests(site.api, site.options.vmids[1:])
        if one.belongs_to(site.run) or not one.name
    ]
    require_equal("the list of guests", sorted(one.name for one in found), sorted(site.services))
    site.each(guests, site.is_untouched)


def _kill_during_creation(site: Site, kind: Kind) -> None:
    """Kill the daemon after a new guest has appeared, and before it runs."""
    vmids = set(site.options.vmids) - {row["vmid"] for row in inventory.listed(site.api)}
    site.change([site.add(kind)])
    for number in range(1200 * site.options.patience):
        if any(row["vmid"] in vmids for row in inventory.listed(site.api)):
            break
        if number % 25 == 10:
            site.qlop.confirm_new_guests()
        time.sleep(0.2)
    site.qlop.kill()
    found = inventory.guests(site.api, vmids)
    require(found, "no guest has appeared")
    require(not inventory.is_running(site.api, found[0]), "the kill came too late; try again")


def killed_daemon(site: Site) -> None:
    """A kill during a creation leaves one guest for each service. A later kill touches none."""
    for kind in site.kinds:
        site.step("the daemon is killed while it creates a guest, and then completes it")
        _kill_during_creation(site, kind)
        site.qlop.start()
        site.place(site.add(kind))
    guests = site.guests()
    site.step("after another kill, the same guests run on")
    site.qlop.kill()
    _require_only(site, guests)


def lost_journal(site: Site) -> None:
    """A qlop without its journal finds its guests again."""
    guests = site.guests()
    site.step("without its journal, qlop manages the same guests")
    site.qlop.lose_journal()
    _require_only(site, guests)


def lost_site(site: Site) -> None:
    """All guests come back from the manifests and the backups alone."""
    guests = backups.backed_up(site)
    possible_at = time.monotonic() + _SILENCE_S + 30
    vmids = backups.delete(site, guests)
    site.qlop.lose_journal()
    backups.require_missing(site, guests)
    site.qlop.lose_journal()
    site.step("15 minutes pass, because qlop restores a site only that long after its last backup")
    time.sleep(max(0, possible_at - time.monotonic()))
    site.step("`qlop restore --all` brings the guests back with their data")
    site.qlop.run("restore", "--all", "--yes", "--old-servers-off")
    backups.require_back(site, guests, vmids)
