"""Check that an edit does only what it says, and that a revert undoes it."""

from accept.api import Row
from accept.checks.guests import edit_for_reboot, require_edit, require_question
from accept.errors import HarmError, require, require_equal
from accept.ground import DISK_MIB, MEMORY_MIB, Kind
from accept.site import Guest, Site


def _options(site: Site, guest: Guest) -> Row:
    """Return the options of a running guest, with pending values, and without its notes."""
    config = site.running(guest).config
    return {key: config[key] for key in sorted(config.keys() - {"description", "digest"})}


def _all_options(site: Site, guests: list[Guest]) -> dict[str, Row]:
    return site.until(lambda: {one.name: _options(site, one) for one in guests})


def _require_unchanged(site: Site, guest: Guest, before: Row) -> None:
    now = _options(site, guest)
    if changed := [key for key in before | now if before.get(key) != now.get(key)]:
        raise HarmError(f"{guest.name} was changed: {', '.join(changed)}")


def list_edit(site: Site) -> None:
    """A mount point at the top of a list covers no data, and moves none."""
    [guest] = site.guests()
    before = site.until(lambda: _options(site, guest))
    site.step("a new first mount point without a slot changes nothing, and qlop names the slots")
    old, new = guest.data_disk, guest.data_disk | {"path": "/cache"}
    site.change([guest], mountPoints=[new, old])

    def is_held() -> None:
        _require_unchanged(site, guest, before)
        site.is_untouched(guest)
        _, text = site.qlop.ask("explain", guest.name, "--json")
        require("slot: mp0" in text, "qlop does not name the slot to write")

    site.until(is_held)
    site.pause()
    site.until(is_held)
    site.step("with slots, the volume is added, and the data stays at its path")
    site.change([guest], mountPoints=[new | {"slot": "mp1"}, old | {"slot": "mp0"}])

    def is_added() -> None:
        now = _options(site, guest)
        require("mp=/cache" in now.pop("mp1", "").split(","), "mp1 is not at /cache")
        require_equal("the rest of the configuration", now, before)
        require_equal("the list of pending options", site.pending(guest), [])
        site.is_untouched(guest)

    site.until(is_added)


def revert(site: Site) -> None:
    """A revert undoes added keys, with and without a reboot."""
    guests = site.guests(changes={"removed": "restore"})
    before, specs = _all_options(site, guests), {one.name: dict(one.spec) for one in guests}

    def has_options(guest: Guest, added: Row) -> None:
        site.has_rebooted(guest)
        require_equal("the configuration", _options(site, guest), before[guest.name] | added)
        require_equal("the list of pending options", site.pending(guest), [])

    site.step("added keys take effect")
    keys: dict[Kind, Row] = {
        Kind.VM: {"cpu": {"cores": 2}},
        Kind.CONTAINER: {"dns": {"search": ["added.test"]}},
    }
    options: dict[Kind, Row] = {
        Kind.VM: {"onboot": 1, "cores": 2},
        Kind.CONTAINER: {"onboot": 1, "searchdomain": "added.test"},
    }
    for guest in guests:
        guest.spec |= keys[guest.kind]
    site.change(guests, onBoot=True)
    site.each(guests, lambda one: has_options(one, options[one.kind]), approves=True)
    site.write(guests)
    site.step("the keys are removed, and the reboot waits for its approval")
    for guest in guests:
        guest.spec = specs[guest.name]
    site.declare()
    require_question(site, guests)
    site.step("after the approval, the guests have their first configuration and their data")
    site.each(guests, lambda one: has_options(one, {}), approves=True)


def crash(site: Site) -> None:
    """A crash applies no change that waits for its approval."""
    guests = site.guests()
    before = _all_options(site, guests)
    site.step("a change waits for its approval, and PVE holds nothing of it")
    edit_for_reboot(site, guests)
    require_question(site, guests)
    site.step("the guests crash, and come back as they were")
    site.each(guests, lambda one: site.state(one, "crash"))
    site.each(guests, site.has_rebooted)
    site.each(guests, lambda one: _require_unchanged(site, one, before[one.name]))
    site.each(guests, lambda one: require_edit(site, one, is_seen=False))
    site.step("the change still waits, and the approval applies it")
    site.write(guests)
    require_question(site, guests)
    site.each(guests, lambda one: require_edit(site, one, is_seen=True), approves=True)


def keep(site: Site) -> None:
    """More memory and a new disk from PVE's interface are kept with one command."""
    guests, memory = site.guests(changes={"byHand": "ask"}), MEMORY_MIB + 128
    site.step("qlop names a change in PVE, and does not undo it")
    for guest in guests:
        path, disk = site.place(guest).path, f"{site.storage}:{DISK_MIB / 1024}"
        if guest.kind is Kind.VM:
            site.api.do("PUT", f"{path}/config", memory=memory, scsi3=disk)
            site.api.do("POST", f"{path}/status/reboot")
            site.each([guest], site.has_rebooted)
        else:
            site.api.do("PUT", f"{path}/config", memory=memory, mp1=f"{disk},mp=/more")
    site.write(guests)
    before = _all_options(site, guests)

    def is_named(guest: Guest) -> None:
        _require_unchanged(site, guest, before[guest.name])
        _, text = site.qlop.ask("status")
        require(f"qlop keep {guest.name}" in text, f"the status does not name {guest.name}")

    site.each(guests, is_named, 12)
    site.step("qlop keep writes both into the manifest, and no guest changes")
    for guest in guests:
        text = site.qlop.run("keep", guest.name)
        disk = "disk scsi3" if guest.kind is Kind.VM else "volume mp1"
        summary = f"site.yaml: memory: {memory}MiB, and the {disk}. The guest does not change."
        require(summary in " ".join(text.split()), f"qlop keep {guest.name} says: {text}")
    site.until(lambda: require(not site.questions(), "qlop still asks"))
    site.pause()
    for guest in guests:
        _require_unchanged(site, guest, before[guest.name])
        require_equal("the list of pending options", site.pending(guest), [])
    site.each(guests, site.is_untouched)
