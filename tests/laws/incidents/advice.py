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
_THROUGH_QLOP = re.compile(r"`(qlop (?:undo|approve|revoke|claim|restart) [\w -]+)`")
"""These commands start a managed guest that is off."""


def newest_messages(site: InheritedSite) -> list[str]:
    """Return the newest entry about each subject."""
    newest = {}
    for message, sent_at in zip(site.sent, site.sent_at, strict=True):
        for claim in claims.claims_in(message.body, sent_at.timestamp()):
            newest[claim.title] = claim.text
    return [*newest.values()]


def status_items(site: InheritedSite) -> list[str]:
    """Return each item of the status as one line."""
    items = re.split(r"\n(?= {0,2}\S)", site.type("qlop status").partition("SAFE?")[0])
    return [" ".join(item.split()) for item in items]


def follow_starts(site: InheritedSite) -> list[str]:
    """Run the starts in the messages and in the status, and return them."""
    followed = []
    for text in (*newest_messages(site), *status_items(site)):
        if WARNING in text:
            continue
        for line, *vmids in _START.findall(text):
            guest = site.cluster.world.guests[int("".join(vmids))]
            if line not in followed and (guest.run is None or guest.run.paused):
                site.as_root(line, guest.node, wait_s=0)
                followed.append(line)
        for line in _THROUGH_QLOP.findall(text):
            if line not in followed:
                site.type(line, "y")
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


def clone_is_off_over_a_restart(site: InheritedSite, original: Guest) -> None:
    """A clone has another name and another MAC address. Only its last report tells of the twin."""
    start_clone(site, original)
    site.do(f"guest {COPY} crash", wait_s=300)
    site.stop_daemon()
    site.start_daemon()
    site.sleep_through(300)


def original_is_turned_off_beside_its_clone(site: InheritedSite, original: Guest) -> None:
    """A person ends the alarm from inside, which PVE can't tell from a crash."""
    start_clone(site, original)
    assert site.told("run with the same IP address")
    site.do(f"guest {original.vmid} crash", wait_s=300)


def original_is_turned_off_while_its_clone_boots(site: InheritedSite, original: Guest) -> None:
    """qlop has not read the address of the clone yet."""
    site.in_gui(original.config["name"], "POST", "/clone", newid=str(COPY), name="test", full="1")
    site.sleep_through(200)
    site.in_gui("test", "POST", "/status/start")
    site.sleep_through(20)
    site.do(f"guest {original.vmid} crash", wait_s=300)


def original_of_a_clone_is_turned_off_in_a_gap(site: InheritedSite, original: Guest) -> None:
    """The new daemon has never seen both of them run. `qlop apply` is tried meanwhile."""
    start_clone(site, original)
    site.stop_daemon()
    site.do(f"guest {original.vmid} crash", wait_s=30)
    site.type("qlop apply", "y")
    site.start_daemon()
    site.sleep_through(300)


def start_clone(site: InheritedSite, original: Guest) -> None:
    site.in_gui(original.config["name"], "POST", "/clone", newid=str(COPY), name="test", full="1")
    site.sleep_through(600)
    site.as_root(f"qm start {COPY}", original.node, wait_s=400)


def _shut_down(site: InheritedSite, original: Guest, wait_s: int = 60) -> None:
    site.in_api("POST", f"/nodes/{original.node}/qemu/{original.vmid}/status/shutdown")
    site.sleep_through(wait_s)


def stopped_guest_is_restored(site: InheritedSite, original: Guest) -> None:
    """The question whether to start the guest was right when it was sent."""
    _shut_down(site, original, wait_s=1200)
    assert site.told("qlop undo")
    _restore(site, original, "--unique 1")


def suspended_guest_crashes_and_is_restored(
    site: InheritedSite, original: Guest, span: str = "4h"
) -> None:
    site.type(f"qlop suspend {original.config['name']} --for {span}")
    site.do(f"guest {original.vmid} crash", wait_s=240)
    _restore(site, original, "--unique 1")


def frozen_guest_crashes_and_is_restored(site: InheritedSite, original: Guest) -> None:
    site.type("qlop suspend --all --for 4h")
    site.do(f"guest {original.vmid} crash", wait_s=240)
    _restore(site, original, "--unique 1")


def suspended_guest_is_stopped_and_restored(site: InheritedSite, original: Guest) -> None:
    """That is no outage, so only the order has a remedy."""
    site.type(f"qlop suspend {original.config['name']} --for 4h")
    _shut_down(site, original)
    _restore(site, original, "--unique 1")


def guest_without_its_mark_has_a_clone(site: InheritedSite, original: Guest) -> None:
    """Nothing but the address shows that the guest to claim has a twin."""
    site.in_gui(original.config["name"], "PUT", "/config", delete="description,tags")
    start_clone(site, original)
    site.forget_messages()  # The claim of a running guest starts nothing.
    site.do(f"guest {original.vmid} crash", wait_s=1200)


Play = Callable[[InheritedSite, Guest], None]
