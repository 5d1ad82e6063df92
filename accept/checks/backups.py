"""Check backups and restores."""

import re
import time
from functools import partial

from accept import inventory
from accept.api import Row
from accept.checks.guests import adopted
from accept.checks.health import web_check
from accept.errors import CheckError, require, require_equal
from accept.ground import Kind
from accept.site import Guest, Site, require_data

_CLOCKS_DIFFER_S = 10


def _backup(site: Site, schedule: str = "") -> Row:
    """Return the key `backup`. By default, no backup is due during the run."""
    day = time.gmtime(time.time() + 3 * 86400).tm_wday + 1
    return {"storage": site.options.backup_storage, "schedule": schedule or f"0 3 * * {day % 7}"}


def _archives(site: Site, guest: Guest) -> list[Row]:
    """Return the backups that qlop or its job has made of a guest, the newest one last."""
    path = f"/nodes/{site.cluster.home}/storage/{site.options.backup_storage}/content"
    rows = site.api.rows(path, content="backup", vmid=site.place(guest).vmid)
    endings = ("(qlop backup)", f"[qlop/v1 {site.run}]")
    rows = [row for row in rows if row.get("notes", "").endswith(endings)]
    return sorted(rows, key=lambda row: row["ctime"])


def backed_up(site: Site, **keys: object) -> list[Guest]:
    """Return guests whose data is in their newest backups."""
    guests = site.guests(backup=_backup(site), **keys)
    site.is_managed(guests)
    site.step("qlop makes backups")
    for guest in guests:
        site.qlop.run("backup", guest.name, "--wait")
    return guests


def _read_newest(site: Site, guest: Guest) -> None:
    """Restore the newest backup without qlop, with another address, and read its data."""
    archives, ground = _archives(site, guest), site.ground
    require(archives, f"{guest.name} has no backup")
    volume, address = archives[-1]["volid"], ground.address(6)
    source = {"archive": volume} if guest.kind is Kind.VM else {"ostemplate": volume, "restore": 1}
    options = {"storage": site.storage, **source, **ground.card(guest.kind, address)}
    copy = ground.create(guest.kind, 1, f"{site.run}-restored", options)
    site.api.do("POST", f"{copy.path}/status/start")
    site.until(lambda: require_data(guest, ground.fetch(address)))
    site.until(lambda: ground.cleanup.destroy(copy))


def backup(site: Site) -> None:
    """A backup has the data of both disks."""
    guests = backed_up(site)
    site.each(guests, site.is_untouched)
    site.step("a restore by PVE has the data")
    for guest in guests:
        _read_newest(site, guest)


def _await_scheduled(site: Site, guests: list[Guest], due: int) -> None:
    """Wait for a backup that begins at its time, and read it."""

    def is_made(guest: Guest) -> None:
        require(
            any(row["ctime"] >= due - _CLOCKS_DIFFER_S for row in _archives(site, guest)),
            f"{guest.name} has no new backup",
        )

    site.each(guests, is_made, 8)
    site.step("a restore by PVE has the data")
    site.each(guests, site.is_untouched)
    for guest in guests:
        _read_newest(site, guest)


def scheduled_backup(site: Site) -> None:
    """The daemon itself makes a backup at its time."""
    guests = backed_up(site)  # Otherwise qlop makes a first backup at once.
    site.write(guests)
    site.step("a backup is made at its time")
    schedule, due = site.soon()
    site.change(guests, backup=_backup(site, schedule))
    _await_scheduled(site, guests, due)


def backup_job(site: Site) -> None:
    """The scheduler of PVE makes the backups while qlop is off."""
    guests = site.guests()
    site.step("qlop sets up a backup job in PVE")
    schedule, due = site.soon()
    site.change(guests, backup=_backup(site, schedule))

    def is_due_soon(guest: Guest) -> None:
        jobs = [
            row for row in site.api.rows("/cluster/backup") if row["id"] == f"qlop-{guest.name}"
        ]
        require(jobs, f"{guest.name} has no job")
        require_equal(
            "the list of its guests", str(jobs[0].get("vmid")), str(site.running(guest).vmid)
        )
        require_equal("its next time", jobs[0].get("next-run"), due)

    site.each(guests, is_due_soon)
    site.step("PVE makes a backup while qlop is off")
    site.qlop.stop()
    _await_scheduled(site, guests, due)


def foreign_job(site: Site) -> None:
    """Another job that would delete kept backups is reported, and the command in the report works."""
    guests = backed_up(site)
    site.change(guests, backup=_backup(site) | {"keep": {"daily": 7, "monthly": 12}})
    name, storage = f"{site.run}-by-hand", site.options.backup_storage
    path = f"/cluster/backup/qlop-{name}"
    options = {"storage": storage, "prune-backups": "keep-last=1"}
    vmids = ",".join(str(site.place(one).vmid) for one in guests)
    day = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")[(time.gmtime().tm_wday + 3) % 7]
    # The cleanup finds the job by this id and comment. For qlop, the comment is no owner mark.
    names = {"id": f"qlop-{name}", "comment": f"[qlop/v1 {site.run} by-hand]"}
    site.step("qlop reports another job before it deletes backups")
    site.api.do("POST", "/cluster/backup", schedule=f"{day} 03:00", vmid=vmids, **names, **options)
    before = site.api.get(path)

    def remedy() -> re.Match[str] | None:
        _, text = site.qlop.ask("status", "--json")
        return re.search(rf"`pvesh set {path} --(\S+) (\S+)`", text)

    def command() -> dict[str, str]:
        found = remedy()
        if found is None:
            raise CheckError("qlop does not report the job")
        return {found[1]: found[2]}

    change = site.until(command, 6)
    require('"good"' not in site.qlop.ask("backups", "--json")[1], "the backups count as good")
    require_equal("the other job", site.api.get(path), before)
    site.step("PVE deletes backups with the retention of this job")
    first = site.place(guests[0])
    site.api.do("POST", f"/nodes/{site.cluster.home}/vzdump", vmid=first.vmid, **options)
    require(not _archives(site, guests[0]), "PVE has kept the backup of qlop")
    site.step("the command in the report ends it")
    site.api.do("PUT", path, **change)
    site.until(lambda: require(remedy() is None, "qlop still reports the job"), 6)
    site.api.do("DELETE", path)


def _starts(site: Site, vmids: range) -> set[str]:
    """Return the tasks that have started these guests."""
    path = f"/nodes/{site.cluster.home}/tasks"
    tasks = [task for vmid in vmids for task in site.api.rows(path, vmid=vmid, source="all")]
    return {
        task["upid"]
        for task in tasks
        if task["type"].endswith("start") and task.get("status", "").startswith(("OK", "WARN"))
    }


def restore_test(site: Site) -> None:
    """A copy on the closed network has the data of the backup, and the guest in use goes on."""
    bridge, vmids, ground = site.options.test_bridge or "", site.options.for_copies, site.ground
    site.step("a runner starts on the closed network")
    runner = ground.start_witness(1, bridge)
    site.settings["testNetwork"] = {
        "bridge": bridge,
        "storage": site.storage,
        "vmids": f"{vmids[0]}-{vmids[-1]}",
        "runner": runner.vmid,
    }
    guests = backed_up(site, health=[web_check(site)])
    later = site.overwrite(guests)

    def no_copy_is_left() -> None:
        require(not inventory.guests(site.api, vmids), "a copy still exists")

    site.step("a restore test passes, protects its backup, and leaves no copy")
    for guest in guests:
        before = _starts(site, vmids)
        site.qlop.run("restore-test", guest.name, "--wait")
        require(_starts(site, vmids) - before, "the test has started no copy")
    site.each(
        guests,
        lambda one: require(
            _archives(site, one)[-1].get("protected"), "the backup is not protected"
        ),
    )
    site.until(no_copy_is_left)
    site.step("a copy on the closed network has the data of the backup")
    for guest in guests:
        site.qlop.run("test-copy", guest.name, "--for", "2h", "--wait")
    site.each(guests, lambda one: require_data(one, ground.fetch(one.address, witness=runner)))
    site.each(later, site.is_untouched)


def swap(site: Site) -> None:
    """A swap brings the data of the backup back, and its undo the newer data."""
    guests = backed_up(site)
    later = site.overwrite(guests)
    site.step("after a swap, the guest has the data of the newest backup")
    for guest in guests:
        site.qlop.run("restore", guest.name, "--swap", "--yes", "--wait")
    site.each(guests, site.has_rebooted)
    site.step("after the undo, the guest has the newer data again")
    for guest in guests:
        site.qlop.run("restore", guest.name, "--undo", "--yes", "--wait")
    site.each(later, site.has_rebooted)


def adopted_swap(site: Site) -> None:
    """After a swap, qlop protects the backup, and names the job that has the old VMID."""
    guests, before = adopted(site)
    storage, job = site.options.backup_storage or "", f"qlop-{site.run}-older"
    site.step("a job that qlop does not manage lists the guests")
    site.api.do(
        "POST",
        "/cluster/backup",
        id=job,
        comment=f"[qlop/v1 {site.run} none]",  # The mark of no job: only the cleanup accepts it.
        schedule=time.strftime("%a 03:00", time.gmtime(time.time() + 3 * 86400)).lower(),
        storage=storage,
        vmid=",".join(str(one.vmid) for one in before),
    )
    for guest in guests:
        site.qlop.run("backup", guest.name, "--storage", storage, "--wait")
    restored = {_archives(site, guest)[-1]["volid"] for guest in guests}
    site.overwrite(guests)

    def has_protected(volumes: set[str]) -> None:
        path = f"/nodes/{site.cluster.home}/storage/{storage}/content"
        lists = (site.api.rows(path, content="backup", vmid=one.vmid) for one in before)
        found = {row["volid"] for rows in lists for row in rows if row.get("protected")}
        require_equal("the list of protected backups", sorted(found), sorted(volumes))

    site.step("the swap names the job, and protects its backup")
    for guest in guests:
        said = site.qlop.run("restore", guest.name, "--swap", "--yes", "--wait")
        require(job in said, "the swap has not named the job")
    site.each(guests, site.has_rebooted)
    site.until(lambda: has_protected(restored))
    site.step("the command in the status, and a backup, end the problem and the protection")
    vmids = ",".join(str(site.place(guest).vmid) for guest in guests)
    command = f"pvesh set /cluster/backup/{job} --vmid {vmids}"
    site.until(lambda: require(command in _status(site), f"the status lacks `{command}`"))
    site.api.do("PUT", f"/cluster/backup/{job}", vmid=vmids)
    for guest in guests:
        site.qlop.run("backup", guest.name, "--storage", storage, "--wait")
    site.until(lambda: require("backups-left-behind" not in _status(site), "the problem stays"), 4)
    site.until(lambda: has_protected(set()))
    site.api.do("DELETE", f"/cluster/backup/{job}")


def _status(site: Site) -> str:
    return site.qlop.ask("status", "--json")[1]


def delete(site: Site, guests: list[Guest]) -> dict[str, int]:
    """Stop qlop, delete guests, and return their VMIDs."""
    site.qlop.stop()
    found = [site.place(one) for one in guests]
    for one in found:
        site.until(partial(site.ground.cleanup.destroy, one))
    return {one.name: one.vmid for one in found}


def require_missing(site: Site, guests: list[Guest]) -> None:
    """Check that a running qlop creates no empty guests in the place of deleted ones."""
    site.step("qlop creates no empty guest in the place of a deleted one")
    site.qlop.start()
    site.pause()
    site.qlop.confirm_new_guests()  # Otherwise a doubt about the journal could hide a fault.
    site.pause(60)
    for guest in guests:
        require(not site.named(guest), f"{guest.name} was created again")


def require_back(site: Site, guests: list[Guest], vmids: dict[str, int]) -> None:
    """Check that guests run with their data and their old VMIDs, and that qlop manages them."""
    site.each(guests, site.has_rebooted)
    require_equal("the list of VMIDs", {one.name: site.place(one).vmid for one in guests}, vmids)
    site.is_managed(guests)


def restore(site: Site) -> None:
    """A deleted guest stays missing until it is restored."""
    guests = backed_up(site)
    vmids = delete(site, guests)
    require_missing(site, guests)
    site.step("the restored guest has its data and its VMID")
    for guest in guests:
        site.qlop.run("restore", guest.name, "--yes", "--wait")
    require_back(site, guests, vmids)
