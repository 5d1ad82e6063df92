"""Check snapshots, rollbacks and healing."""

from accept.api import Row
from accept.checks.guests import edit_for_reboot, require_edit
from accept.errors import require
from accept.ground import Kind
from accept.site import Guest, Site


def web_check(site: Site, port: int = 80) -> Row:
    """Return a health check of the web server in a tiny guest."""
    return {
        "http": {"port": port},
        "interval": "5s",
        "startPeriod": f"{45 * site.options.patience}s",
    }


def snapshot(site: Site) -> None:
    """A snapshot of qlop has the data of its time."""
    guests = site.guests()
    site.step("qlop takes a snapshot")
    site.change(guests, snapshots={"keep": ["before"]})

    def exists(guest: Guest) -> None:
        rows = site.api.rows(f"{site.running(guest).path}/snapshot")
        require(
            any(row["name"] == "before" and not row.get("snapstate") for row in rows),
            "the snapshot is missing",
        )

    site.each(guests, exists)
    site.step("a rollback in PVE brings the data of the snapshot back")
    site.overwrite(guests)
    site.qlop.stop()
    for guest in guests:
        site.api.do("POST", f"{site.place(guest).path}/snapshot/before/rollback")
    site.qlop.start()
    site.each(guests, site.has_rebooted)


def rollback(site: Site) -> None:
    """A guest that fails after a change gets its settings back, and its disks after an approval."""
    watch = f"{10 * site.options.patience}m"
    guests = site.guests(
        health=[web_check(site)], rollback={"mode": "auto", "disks": True, "watch": watch}
    )
    site.is_managed(guests)
    site.step("qlop makes an approved change")
    edit_for_reboot(site, guests)
    site.each(guests, lambda one: require_edit(site, one, is_seen=True), approves=True)
    site.step("the application fails, and qlop restores the old settings, but keeps the data")
    with_new_data = site.overwrite(guests)
    site.each(guests, lambda one: site.state(one, "fail"))
    site.each(with_new_data, lambda one: require_edit(site, one, is_seen=False), 6)
    site.step("qlop rolls the disks back after an approval")
    for guest in guests:
        site.each([guest], lambda one: _approve_rollback(site, one), 6)
        site.each([guest], lambda one: require_edit(site, one, is_seen=False))


def _approve_rollback(site: Site, guest: Guest) -> None:
    """Approve only this question. A later one would try the bad change again."""
    questions = site.questions(guest.name)
    require(questions, f"qlop does not ask about the disks of {guest.name}")
    site.qlop.ask("approve", *questions)


def healing(site: Site) -> None:
    """A guest whose application has failed is restarted. The VM is checked from inside."""
    heal = {"heal": {"mode": "act", "restart": True}}
    for guest in map(site.add, site.kinds):
        check = web_check(site) | heal
        if guest.kind is Kind.VM:
            del check["http"]
            check["command"] = f"curl -fs http://{guest.address.ip}/"
        # The second check shows qlop that the network works.
        guest.spec["health"] = [check, web_check(site, 81)]
    guests = site.guests()
    site.is_managed(guests)
    site.pause()
    site.step(
        "the application fails, and qlop restarts its guest; it waits 5 minutes after its start"
    )
    for guest in guests:
        site.each([guest], site.is_untouched)
        site.each([guest], lambda one: site.state(one, "fail"))
        site.each([guest], site.has_rebooted, 12)
