"""Check the creation and the changes of guests."""

from accept.errors import HarmError, require, require_equal
from accept.ground import DISK_MIB, MEMORY_MIB, Kind
from accept.inventory import Found
from accept.site import Guest, Site


def create(site: Site) -> None:
    """The guests boot with their addresses, on the named storage."""
    for guest in site.guests():
        config = site.place(guest).config
        require_equal("the memory", int(config["memory"]), MEMORY_MIB)
        slots = ("scsi0", "scsi1") if guest.kind is Kind.VM else ("rootfs", "mp0")
        for slot in slots:
            require_equal(f"the storage of {slot}", config[slot].partition(":")[0], site.storage)
        require_equal("the number of guests", len(site.named(guest)), 1)


def vlan(site: Site) -> None:
    """The guests have the tag, and answer the witness in this VLAN."""
    for guest in site.guests():
        card = site.place(guest).config["net0"]
        require(f"tag={site.options.vlan}" in card.split(","), f"the VLAN is missing: {card}")


def _starts_with_node(site: Site, guest: Guest) -> None:
    require_equal("onboot", site.running(guest).config.get("onboot"), 1)


def change(site: Site) -> None:
    """New options arrive without a restart."""
    guests = site.guests()
    site.step("new options arrive without a restart")
    text = "Caf\u00e9 & 100% = text"
    site.change(guests, onBoot=True, description=text)
    site.each(guests, lambda one: _starts_with_node(site, one))
    site.each(
        guests,
        lambda one: require(text in site.running(one).config["description"], "the notes differ"),
    )
    site.each(guests, site.is_untouched)


def drift(site: Site) -> None:
    """A change and a stop by hand are undone."""
    guests = site.guests(onBoot=True)
    site.each(guests, lambda one: _starts_with_node(site, one))
    site.step("qlop undoes a change and a stop by hand")
    for guest in guests:
        path = site.place(guest).path
        site.api.do("PUT", f"{path}/config", onboot=0)
        site.api.do("POST", f"{path}/status/stop")
    site.each(guests, site.has_rebooted)
    site.each(guests, lambda one: _starts_with_node(site, one), 12)


def edit_for_reboot(site: Site, guests: list[Guest]) -> None:
    """Make a change that needs a reboot, and that the guests can see."""
    for guest in guests:
        if guest.kind is Kind.VM:
            guest.spec["memory"] = f"{MEMORY_MIB + 128}MiB"
        else:
            guest.spec["dns"] = {"search": ["new.test"]}
    site.declare()


def require_edit(site: Site, guest: Guest, *, is_seen: bool) -> None:
    """Check whether a guest has its data, and sees the change of `edit_for_reboot`."""
    state = site.has_data(guest)
    seen = (
        state.memory_kib > 1024 * MEMORY_MIB
        if guest.kind is Kind.VM
        else state.search == "new.test"
    )
    require(seen == is_seen, f"{guest.name} runs with the {'new' if seen else 'old'} settings")


def require_question(site: Site, guests: list[Guest]) -> None:
    """Check that qlop asks about each guest, and leaves it running without pending values."""

    def waits(guest: Guest) -> None:
        site.is_untouched(guest)
        require(site.questions(guest.name), f"qlop does not ask about {guest.name}")

    def has_nothing_pending(guest: Guest) -> None:
        if options := site.pending(guest):
            raise HarmError(f"{guest.name} has unapproved pending values: {', '.join(options)}")

    site.each(guests, waits)
    site.pause()
    site.each(guests, site.is_untouched)
    site.each(guests, has_nothing_pending)


def reboot(site: Site) -> None:
    """A reboot waits for its approval."""
    guests = site.guests()
    site.step("a reboot waits for its approval")
    edit_for_reboot(site, guests)
    require_question(site, guests)
    site.step("after the approval, the guests have the new settings and their data")
    site.each(guests, lambda one: require_edit(site, one, is_seen=True), approves=True)
    site.each(guests, site.has_rebooted)


def growth(site: Site) -> None:
    """A disk grows in the running guest."""
    guests = site.guests()
    site.step("a disk grows, and keeps its data")
    for guest in guests:
        guest.data_disk["size"] = f"{5 * DISK_MIB}MiB"
    site.declare()

    def has_grown(guest: Guest) -> None:
        mib = site.is_untouched(guest).data_kib // 1024
        require(4 * DISK_MIB < mib <= 5 * DISK_MIB, f"{guest.name} sees {mib} MiB")

    site.each(guests, has_grown)


def replacement(site: Site) -> None:
    """A guest from another source takes over the persistent disk."""
    for kind in site.kinds:
        site.add(kind).data_disk["persistent"] = True
    guests = site.guests()
    old = {one.name: site.place(one).vmid for one in guests}
    site.step("a replacement waits for its approval")
    for guest in guests:
        guest.spec["source"] = site.source(guest.kind, 2)
    site.declare()
    require_question(site, guests)
    site.step("the new guest has the persistent disk, and the old guest is kept")

    def is_replaced(guest: Guest) -> None:
        require(site.running(guest).vmid != old[guest.name], "the old guest still runs")
        state = site.state(guest)
        require(state.data_kib, "the persistent disk is missing")
        require_equal("the persistent disk", state.data, guest.value)
        require_equal("the new system disk", state.system, "")
        require_equal("the number of guests", len(site.named(guest)), 2)

    site.each(guests, is_replaced, approves=True)


def _by_hand(site: Site, suffix: str) -> list[Guest]:
    """Return running guests with data, which qlop has not created."""
    site.step("guests that were made by hand take data")
    guests, ground = [], site.ground
    for number, kind in enumerate(site.kinds, 1):
        guest = Guest(f"{site.run}-{kind}{suffix}", kind, ground.address(5 + number), {})
        options = ground.hardware(kind, site.storage) | ground.card(kind, guest.address)
        site.api.do(
            "POST", f"{ground.create(kind, number, guest.name, options).path}/status/start"
        )
        guests.append(guest)
    site.write(guests)
    return guests


def clone(site: Site) -> None:
    """A clone has the data of its template."""
    clones = []
    for original in _by_hand(site, "-template"):
        found = site.place(original)
        site.api.do("POST", f"{found.path}/status/stop")
        site.api.do("POST", f"{found.path}/template")
        clones.append(site.add(original.kind))
        clones[-1].spec["source"] = {"clone": {"template": found.vmid, "storage": site.storage}}
        clones[-1].value = original.value
    site.step("clones have their own addresses, and the data of their templates")
    site.declare()
    site.each(clones, site.has_data)


def adopted(site: Site) -> tuple[list[Guest], list[Found]]:
    """Return guests that were made by hand and then adopted, and their state before that."""
    guests = _by_hand(site, "-old")
    before = [site.place(one) for one in guests]
    site.step("import and adoption change only the notes")
    site.declare()
    site.pause()  # The import reads PVE's list of guests, which is some seconds old.
    chosen = [f"--vmid={one.vmid}" for one in before]
    site.until(lambda: site.qlop.run("import", *chosen, "--out", "manifests", "--force"), 1)
    site.until(lambda: site.qlop.run("adopt", *(str(one.vmid) for one in before)), 1)
    mark = f"qlop/v1 cluster={site.run} "
    site.each(
        guests,
        lambda one: require(
            mark in site.running(one).config["description"], "the owner mark is missing"
        ),
    )
    return guests, before


def adoption(site: Site) -> None:
    """Import and adoption change only the notes. Then qlop manages the guests."""
    guests, before = adopted(site)
    site.pause()
    for guest, old in zip(guests, before, strict=True):
        new = site.place(guest).config
        same = {key: new[key] for key in ("description", "digest")}
        require_equal("the configuration", new, old.config | same)
        require(old.config["description"].strip() in new["description"], "the old notes are gone")
    site.each(guests, site.is_untouched)
    site.step("qlop starts the adopted guests after a stop")
    for old in before:
        site.api.do("POST", f"{old.path}/status/stop")
    site.each(guests, site.has_rebooted)
