"""Write the CD for the first boot of a VM with user data.

qlop adds nothing to the user data. Its part is vendor data, whose keys the user data overrides.
So that part uses no ``runcmd``, ``bootcmd`` or ``write_files``.

The VM switches itself off if cloud-init has ended without errors in the boot in which it began,
and at each later boot with this CD. After an interruption, cloud-init skips the unfinished module
and reports no error. Then the VM keeps running, as after a failure.
"""

import json

from qlop.guests.creation import cloud_init_cd, kept_settings
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.source_file import DesiredImage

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
    return cloud_init_cd.cd(vm, text, f"#cloud-config-archive\n{archive}\n")
