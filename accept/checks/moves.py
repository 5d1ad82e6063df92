"""Check migration and replication."""

from accept.errors import require, require_equal
from accept.ground import Kind
from accept.site import Guest, Site


def has_moved(site: Site, guest: Guest) -> None:
    """Check that a VM has moved live, and a container with a restart."""
    (site.is_untouched if guest.kind is Kind.VM else site.has_rebooted)(guest)


def require_on(site: Site, guests: list[Guest], node: str) -> None:
    """Wait until the guests run on a node."""
    site.each(
        guests,
        lambda one: require_equal("the node", site.running(one).node, node),
        8,
        approves=True,
    )


def migration(site: Site) -> None:
    """The guests move to another node and back."""
    guests = site.guests()
    site.step("the guests move with their data: a VM live, a container with a restart")
    for node in (site.cluster.others(site.storage)[0], site.cluster.home):
        site.change(guests, placement={"nodes": [node]})
        require_on(site, guests, node)
        site.each(guests, lambda one: has_moved(site, one))
        site.write(guests)


def await_copies(site: Site, guests: list[Guest]) -> None:
    """Wait until all replication jobs of the guests have copied their present data."""
    now = site.clock()["time"]

    def is_copied(guest: Guest) -> None:
        found = site.running(guest)
        jobs = site.api.rows(f"/nodes/{found.node}/replication", guest=found.vmid)
        require(jobs, f"{guest.name} has no replication job")
        for job in jobs:
            require(
                job.get("last_sync", 0) > now and not job.get("error"), f"the copy is old: {job}"
            )
            path = f"/nodes/{job['target']}/storage/{site.storage}/content"
            require(len(site.api.rows(path, vmid=found.vmid)) >= 2, "the target lacks a disk")

    site.each(guests, is_copied, 8, approves=True)


def replication(site: Site) -> None:
    """Another node gets copies of the disks, and the guests run from them after a move."""
    guests, home = site.guests(), site.cluster.home
    nodes = [home, site.cluster.others(site.storage)[0]]
    site.step("another node gets copies of the disks")
    site.change(guests, placement={"nodes": nodes}, replication={"every": "1m", "nodes": nodes})
    await_copies(site, guests)
    site.step("after a move in PVE, the guests run from the copies")
    site.qlop.stop()
    for guest in guests:
        how = {"online": 1, "with-local-disks": 1} if guest.kind is Kind.VM else {"restart": 1}
        site.api.do("POST", f"{site.place(guest).path}/migrate", target=nodes[1], **how)
    site.qlop.start()
    require_on(site, guests, nodes[1])
    site.each(guests, lambda one: has_moved(site, one))
    await_copies(site, guests)
