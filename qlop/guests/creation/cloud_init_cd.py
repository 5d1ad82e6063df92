"""Write the files of a CD from which cloud-init configures a VM (its data source NoCloud).

Everybody who may use the storage can attach such a CD. So it never has a secret.
"""

import json
import shlex
from collections.abc import Iterator, Sequence
from hashlib import sha256

from qlop.guests.creation import kept_settings
from qlop.model.desired.contact_address import ip_config
from qlop.model.desired.state import DesiredGuest
from qlop.model.desired.user_data_text import cleaned
from qlop.model.guest.apt import APT_GET, NO_RESTARTS
from qlop.model.guest.guest import Properties
from qlop.model.guest.source_file import CD_NAME, Content, DesiredImage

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
    meta = {"instance-id": sha256(repr(files).encode()).hexdigest(), "local-hostname": name}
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
