"""Let a person run each start that a message advises without a warning, and count who runs twice."""

import re
from collections.abc import Callable
from itertools import combinations

from pvesim.core.state import Guest, Kind
from pvesim.guests.applications import addresses
from tests.inherited.restores import backups_of
from tests.inherited.site import InheritedSite
from tests.laws.incidents import claims

COPY = 140
WARNING = "Do not start it yet."
_START = re.compile(
    r"`((?:qm|pct) (?:start|resume) (\d+)|ha-manager set \w+:(\d+) --state started)`"
)


def follow_starts(site: InheritedSite) -> list[str]:
    """Run the starts in the newest entry about each subject, and return them."""
    newest = {}
    for message, sent_at in zip(site.sent, site.sent_at, strict=True):
        for claim in claims.claims_in(message.body, sent_at.timestamp()):
            newest[claim.title] = claim
    followed = []
    for claim in newest.values():
        if WARNING in claim.text:
            continue
        for line, *vmids in _START.findall(claim.text):
            guest = site.cluster.world.guests[int("".join(vmids))]
            if guest.run is None or guest.run.paused:
                site.as_root(line, guest.node, wait_s=0)
                followed.append(line)
    site.sleep_through(90)
    return followed


def running_twice(site: InheritedSite) -> list[tuple[int, int]]:
    """Return the pairs of running guests that have one address."""
    world = site.cluster.world
    used = {
        guest.vmid: {address for _, address, _ in addresses(guest)}
        for guest in world.guests.values()
        if guest.run is not None and not guest.run.paused
    }
    return [pair for pair in combinations(sorted(used), 2) if used[pair[0]] & used[pair[1]]]


def _restore(site: InheritedSite, original: Guest, options: str = "") -> None:
    backup = backups_of(site, original.vmid)[-1].volid
    line = f"qmrestore {backup} {COPY}"
    if original.kind is not Kind.QEMU:
        line = f"pct restore {COPY} {backup} --storage local-lvm"
    site.as_root(f"{line} --start 1 {options}", original.node, wait_s=420)


def copy_is_powered_off(site: InheritedSite, original: Guest, options: str = "") -> None:
    _restore(site, original, options)
    site.do(f"guest {COPY} crash", wait_s=240)


def unique_copy_is_powered_off(site: InheritedSite, original: Guest) -> None:
    """The copy has another MAC address, and keeps its IP address."""
    copy_is_powered_off(site, original, "--unique 1")


def copy_is_off_over_a_restart(site: InheritedSite, original: Guest) -> None:
    """The new daemon has never heard the address of the copy."""
    _restore(site, original, "--unique 1")
    site.stop_daemon()
    site.do(f"guest {COPY} crash")
    site.start_daemon()
    site.sleep_through(300)


def both_crash(site: InheritedSite, original: Guest) -> None:
    """Nothing would start either of them, so each has its own alarm."""
    _restore(site, original)
    tool = "qm" if original.kind is Kind.QEMU else "pct"
    for vmid in (original.vmid, COPY):
        site.as_root(f"{tool} set {vmid} --onboot 0", original.node, wait_s=0)
        site.do(f"guest {vmid} crash")
    site.sleep_through(240)


def crashed_guest_is_restored(site: InheritedSite, original: Guest) -> None:
    """The first alarm was right when it was sent."""
    site.do(f"guest {original.vmid} crash", wait_s=240)
    _restore(site, original)


def paused_guest_is_restored(site: InheritedSite, original: Guest) -> None:
    site.do(f"guest {original.vmid} pause", wait_s=240)
    _restore(site, original)


Play = Callable[[InheritedSite, Guest], None]
