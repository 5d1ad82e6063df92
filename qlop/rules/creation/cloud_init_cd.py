"""Write the files of a CD from which cloud-init configures a VM (its data source NoCloud).

Everybody who may use the storage can attach such a CD. So it never has a secret.
"""

import json
import shlex
from collections.abc import Iterator, Sequence
from hashlib import sha256

from qlop.model.desired.contact_address import ip_config
from qlop.model.desired.state import DesiredGuest
from qlop.model.desired.user_data_text import cleaned
from qlop.model.formats.stored_text import stored_text
from qlop.model.guest.apt import APT_GET, NO_RESTARTS
from qlop.model.guest.guest import Properties
from qlop.model.guest.source_file import CD_NAME, Content, DesiredImage
from qlop.rules.creation import kept_settings

_NO_USER_DATA = "#cloud-config\nusers: []\n"
"""Without the default user of the image, the user of a clone is the first and gets the id 1000."""


def cd(want: DesiredGuest, user_data: str, vendor_data: str) -> DesiredImage:
    """Return the CD of a VM. Each of its NICs must have a MAC."""
    name = str(want.options.get("name", want.name))
    files = (
        ("user-data", cleaned(user_data) or _NO_USER_DATA),
        ("vendor-data", vendor_data),
        ("network-config", json.dumps({"version": 1, "config": [*_network(want)]})),
    )
    meta = {"instance-id": sha256(stored_text(files).encode()).hexdigest(), "local-hostname": name}
    return DesiredImage(
        content=Content.ISO, name=CD_NAME, cd_files=(*files, ("meta-data", json.dumps(meta)))
    )


def install_script(packages: Sequence[str], user_data: str = "") -> str:
    """Return the vendor data that keeps settings, and installs the guest agent and ``packages``.

    A script does not collide with the keys of the user data. Without an agent, the VM can report
    a failure only by switching itself off.
    """
    names = shlex.join(packages)
    return f"""#!/bin/sh
{kept_settings.in_template(user_data)}export DEBIAN_FRONTEND=noninteractive {NO_RESTARTS}
if which apt-get > /dev/null; then
  {APT_GET} -q update
  {APT_GET} -q -y install qemu-guest-agent || poweroff
  systemctl start qemu-guest-agent
  {f"{APT_GET} -q -y install {names}" if packages else "true"}
else
  dnf -y install qemu-guest-agent || poweroff
  sed -i -E '/^(FILTER_RPC_ARGS|BLOCK_RPCS|BLACKLIST_RPC)=/d' /etc/sysconfig/qemu-ga
  echo '(typepermissive virt_qemu_ga_t)' > /run/qlop-agent.cil && semodule -i /run/qlop-agent.cil
  systemctl enable qemu-guest-agent && systemctl restart qemu-guest-agent
  {f"dnf -y install {names}" if packages else "true"}
fi
"""


def _network(want: DesiredGuest) -> Iterator[dict[str, object]]:
    for nic in want.nics:
        yield {
            "type": "physical",
            "name": nic.slot.replace("net", "eth"),
            "mac_address": (nic.mac or "").lower(),
            "subnets": [*_subnets(ip_config(want, nic))],
        }
    servers, search = (str(want.options.get(key, "")) for key in ("nameserver", "searchdomain"))
    if servers:
        yield {"type": "nameserver", "address": servers.split(), "search": search.split()}


def _subnets(found: Properties) -> Iterator[dict[str, str]]:
    for ip, gw, static, dhcp in (
        ("ip", "gw", "static", "dhcp4"),
        ("ip6", "gw6", "static6", "dhcp6"),
    ):
        address = found.get(ip, "")
        if "/" in address:
            gateway = {"gateway": found[gw]} if found.get(gw) else {}
            yield {"type": static, "address": address, **gateway}
        elif address:
            yield {"type": "ipv6_slaac" if address == "auto" else dhcp}


# Write the CD for the first boot of a VM with user data.
#
# qlop adds nothing to the user data. Its part is vendor data, whose keys the user data overrides.
# So that part uses no ``runcmd``, ``bootcmd`` or ``write_files``.
#
# The VM switches itself off if cloud-init has ended without errors in the boot in which it began,
# and at each later boot with this CD. After an interruption, cloud-init skips the unfinished
# module and reports no error. Then the VM keeps running, as after a failure.

_BEGUN, _DONE = "/var/lib/cloud/instance/qlop-begun", "/var/lib/cloud/instance/qlop-done"
_FIRST_BOOT = "/run/qlop-first-boot"

_AT_EACH_BOOT = f"""#!/bin/sh
if test -e {_DONE}; then poweroff; fi
if ! test -e {_BEGUN}; then touch {_FIRST_BOOT} {_BEGUN}; sync; fi
"""
_HAS_SUCCEEDED = (
    f"test -e {_FIRST_BOOT} && grep -qF '\"errors\": []' /run/cloud-init/result.json"
    f" && sync && touch {_DONE} && sync"
)


def user_data_cd(vm: DesiredGuest, text: str) -> DesiredImage:
    """Return the CD with the name, the user, the keys and the network of a VM."""
    options = {key: str(vm.options.get(key, "")) for key in ("name", "ciuser", "sshkeys")}
    config = {
        "hostname": options["name"].partition(".")[0],
        "manage_etc_hosts": True,
        "user": kept_settings.default_user(text, options["ciuser"]),
        "ssh_authorized_keys": options["sshkeys"].splitlines(),
        "power_state": {"mode": "poweroff", "condition": _HAS_SUCCEEDED},
    }
    written = json.dumps({key: one for key, one in config.items() if one}, ensure_ascii=False)
    parts = [
        {"type": "text/cloud-boothook", "content": _AT_EACH_BOOT},
        {"type": "text/cloud-config", "content": f"#cloud-config\n{written}\n"},
    ]
    if commands := kept_settings.in_vm(text, options["ciuser"]):
        parts.append({"type": "text/x-shellscript", "content": f"#!/bin/sh\n{commands}"})
    archive = json.dumps(parts, ensure_ascii=False)
    return cd(vm, text, f"#cloud-config-archive\n{archive}\n")
