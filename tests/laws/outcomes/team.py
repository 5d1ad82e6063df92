"""Do by hand what a remedy says. The team has only the keys of the manifest."""

import re
from dataclasses import replace

from pvesim.core.software import Account
from pvesim.guests import power
from pvesim.shell import system_programs
from pvesim.shell.session import Session, Streams
from tests.laws.edits.manifests import Spec, value_at
from tests.laws.edits.oracles import LawError
from tests.laws.edits.site import Site
from tests.laws.outcomes import truth

_STEPS = re.compile(r"(?i)\b(add|log in|remove|edit|replaces)\b")


def keys_of(spec: Spec) -> set[str]:
    return {*(value_at(spec, "cloudInit.sshKeys") or value_at(spec, "container.sshKeys") or ())}


def _steps(remedy: str) -> list[str]:
    return [word.lower() for word in _STEPS.findall(remedy)]


def check_order(remedy: str) -> None:
    """Fail if a remedy lets a key go before a login has proved another one."""
    for step in _steps(remedy):
        if step == "log in":
            return
        if step != "add":
            raise LawError("lockout", f"a key is removed before a login: {remedy}")


def follow(site: Site, remedy: str) -> None:
    """Take the steps of a remedy in their order. After a removal, the team must still get in."""
    world, wanted = site.scene.world, keys_of(site.spec)
    for step in _steps(remedy):
        if step == "add":
            set_keys(site, truth.logins(world, site.spec) | wanted)
        elif step == "remove":
            remove_old_keys(site)
            if not truth.logins(world, site.spec):
                raise LawError("lockout", f"the guest has no key after: {remedy}")


def remove_old_keys(site: Site) -> None:
    set_keys(site, truth.logins(site.scene.world, site.spec) & keys_of(site.spec))


def set_keys(site: Site, keys: set[str]) -> None:
    (guest,) = truth.running(site.scene.world)
    root, user = power.root_volume(site.scene.world, guest), truth.user_of(guest, site.spec)
    setup = root.software.setup
    account = replace(setup.accounts.get(user, Account()), keys=tuple(sorted(keys)))
    setup = replace(setup, accounts={**setup.accounts, user: account})
    root.software = replace(root.software, setup=setup)


def remove_netplan(site: Site) -> None:
    (guest,) = truth.running(site.scene.world)
    root = power.root_volume(site.scene.world, guest)
    root.software = replace(root.software, setup=replace(root.software.setup, has_netplan=False))


def restarts(site: Site, remedy: str) -> bool:
    """Return whether a remedy advises a restart, to a team that knows the system of its guest."""
    if "without netplan" in remedy:
        (guest,) = truth.running(site.scene.world)
        return not power.installed(site.scene.world, guest).setup.has_netplan
    return "`qlop restart " in remedy


def change_dhcp_server(site: Site) -> None:
    """Send the manifest's name servers to a container whose DHCP client has replaced PVE's."""
    for guest in truth.running(site.scene.world):
        root = power.root_volume(site.scene.world, guest)
        if "nameserver" in guest.config and not root.software.setup.name_servers:
            servers = tuple(value_at(site.spec, "dns.servers"))
            setup = replace(root.software.setup, name_servers=servers)
            root.software = replace(root.software, setup=setup)


def clean(site: Site) -> None:
    """Run ``cloud-init clean`` in the VM."""
    (guest,) = truth.running(site.scene.world)
    session = Session(world=site.scene.world, guest=guest, pid=1)
    system_programs.cloud_init(session, ["clean"], Streams())
