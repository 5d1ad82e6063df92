"""Check downloads, user data and Templates with a real cloud image."""

import secrets

from accept.api import Row
from accept.errors import require, require_equal
from accept.ground import DISK_MIB, Kind
from accept.site import Guest, Site

_DATA_DISK = "/dev/disk/by-id/virtio-accept"


def _image(site: Site) -> Row:
    return {"url": site.options.image, "checksum": site.options.checksum}


def _network(site: Site, number: int) -> list[Row]:
    return [site.network(site.ground.address(number) if site.options.address else "dhcp")]


def _service(site: Site, **keys: object) -> Guest:
    spec = {
        "type": "vm",
        "memory": "1GiB",
        "agent": True,
        "tablet": False,
        "networks": _network(site, 1),
        "placement": {"nodes": [site.cluster.home]},
        **keys,
    }
    guest = Guest(f"{site.run}-cloud", Kind.VM, site.ground.address(1), spec)
    return site.services.setdefault(guest.name, guest)


def _shell(site: Site, guest: Guest, script: str) -> str:
    return site.ground.execute(site.running(guest), "/bin/sh", "-c", script)


def _from_url(site: Site) -> Guest:
    """Return a VM from the image, after the boots for its user data."""
    site.step("the node downloads the image, and a VM boots from it")
    text = (
        f"#cloud-config\npackages: [qemu-guest-agent]\nruncmd:\n- echo {site.run} >>/root/runs\n"
    )
    guest = _service(
        site,
        source={"image": _image(site)},
        disks=[{"slot": "scsi0", "storage": site.storage, "size": "4GiB"}],
        cloudInit={"storage": site.storage, "user": "accept", "upgrade": False, "userData": text},
    )
    site.declare()

    def is_in_use() -> None:
        drives = str(site.running(guest).config)
        require(
            "-cloudinit" in drives and ":iso/" not in drives, "the VM still has the CD of qlop"
        )
        _shell(site, guest, "cat /run/cloud-init/result.json")

    site.until(is_in_use, 30)
    return guest


def image_url(site: Site) -> None:
    """A VM from a downloaded image has its name, and keeps data."""
    guest, value = _from_url(site), secrets.token_hex(16)
    site.until(lambda: _shell(site, guest, f"echo {value} >/root/value && sync"))
    seen = site.until(lambda: _shell(site, guest, "cat /etc/hostname /root/value"))
    require_equal("the name and the data", seen.split(), [guest.name, value])


def user_data(site: Site) -> None:
    """User data runs exactly once."""
    guest = _from_url(site)
    site.step("the user data has run exactly once")
    require_equal(
        "the list of runs",
        site.until(lambda: _shell(site, guest, "cat /root/runs")).split(),
        [site.run],
    )


def _build_of(site: Site, guest: Guest) -> str:
    """Return the random id that the build of the guest's template has written."""
    name, _, build = _shell(site, guest, "cat /etc/hostname /etc/build").partition("\n")
    require_equal("the host name", name, guest.name)
    require(len(build) == 36, f"the build has written {build!r}")
    return build


def _follower(site: Site) -> tuple[Guest, str]:
    """Return a VM that follows a Template, and the id of its build."""
    site.step("qlop builds and tests a Template, and its clone has what the build has written")
    site.templates[site.run] = {
        "image": _image(site),
        "storage": site.storage,
        "networks": _network(site, 2),
        "cpu": {"cores": 1},
        "userData": "#cloud-config\nruncmd:\n- cat /proc/sys/kernel/random/uuid >/etc/build\n",
    }
    disk = {"storage": site.storage, "size": f"{DISK_MIB}MiB", "persistent": True}
    guest = _service(
        site,
        source={"clone": {"template": site.run, "follow": True}},
        whenMissing="recreate",
        disks=[{"slot": "scsi0"}, {"slot": "virtio1", "serial": "accept", **disk}],
        cloudInit={"user": "accept", "upgrade": False},
    )
    site.declare()
    return guest, site.until(lambda: _build_of(site, guest), 40)


def template(site: Site) -> None:
    """A clone of a Template has what the build has written, and its own name."""
    _follower(site)


def renewal(site: Site) -> None:
    """A follower gets the next version, and keeps its persistent disk."""
    (guest, old), value = _follower(site), secrets.token_hex(16)
    site.until(
        lambda: _shell(site, guest, f"test -e {_DATA_DISK} && echo {value} >{_DATA_DISK} && sync")
    )
    site.step("after the renewal, the follower has the new build, and the data of its disk")
    site.templates[site.run]["renew"] = site.soon()[0]
    site.declare()
    site.until(lambda: require(_build_of(site, guest) != old, "the guest has the old build"), 40)
    require_equal(
        "the persistent disk",
        site.until(lambda: _shell(site, guest, f"head -c 32 {_DATA_DISK}")),
        value,
    )
