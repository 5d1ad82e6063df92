"""Save the settings of user data in the VM, so that later runs of cloud-init don't undo them.

PVE's drive has another instance id than qlop's CD. So cloud-init runs its modules again, without
the user data. Most modules then do nothing. The others apply their default, or that of the image.
"""

import re
from base64 import b64encode
from collections.abc import Mapping

import yaml

from qlop.model.desired.user_data_text import CONFIG, cleaned, parsed, parts

_REPEATED = re.compile(
    r"apt|apt_(\w*proxy|mirror\w*|\w+_sources_list)|disable_(root|root_opts|ec2_metadata)"
    r"|grub[_-]dpkg|ssh_genkeytypes|updates|prefer_fqdn_over_hostname|create_hostname_file"
)
_NOT_FOR_CLONES = ("preserve_hostname", "ssh_deletekeys", "growpart", "resize_rootfs")
"""A clone needs its own name and host keys, and must grow its disk."""
_SWITCHED_OFF: Mapping[str, tuple[object, str]] = {
    "locale": (False, r"set-locale|update-locale|/etc/locale\.conf"),
    "timezone": ("", r"set-timezone|/etc/localtime"),
    "ssh_pwauth": (None, r"PasswordAuthentication"),
}
"""For each key, the value with which cloud-init changes nothing, and how a script sets the same."""
_OWN_SOURCES = re.compile(r"/etc/apt/sources\.list(?![.\w])|\b(debian|ubuntu)\.sources")
_FREE_MOUNTS = "sed -i s/,comment=cloudconfig// /etc/fstab\n"
"""cloud-init removes the lines with this option if a clone has ``mounts`` or ``swap`` too."""


def in_template(user_data: str) -> str:
    """Return the shell commands for the build of a template, empty if it needs none."""
    config = _config(user_data)
    mounts = _FREE_MOUNTS if config.get("mounts") or config.get("swap") else ""
    return mounts + _save("template", _kept(config, user_data))


def in_vm(user_data: str, user: str) -> str:
    """Return the shell commands for a VM whose default user is ``user``, empty if it needs none."""
    config = _config(user_data)
    kept = _kept(config, user_data) | {
        key: config[key] for key in _NOT_FOR_CLONES if key in config
    }
    if own := _of_user(config, user, ("sudo", "lock_passwd")):
        kept["system_info"] = {"default_user": own}
    return _save("vm", kept)


def default_user(user_data: str, user: str) -> object:
    """Return ``user`` for the first boot. In cloud-init 22, the image overrides ``users``.

    The groups of the image would give sudo too.
    """
    own = _of_user(_config(user_data), user, ("sudo", "lock_passwd", "shell", "gecos"))
    groups = {"groups": ""} if "sudo" in own else {}
    return {"name": user, **own, **groups} if user and own else user


def _of_user(config: Mapping[str, object], user: str, keys: tuple[str, ...]) -> dict[str, object]:
    """Return the valid values that the text has for these keys of the default user."""
    users = config.get("users")
    listed = [users.get(user)] if isinstance(users, dict) else users
    return {
        key: value
        for one in (config.get("user"), *(listed if isinstance(listed, list) else ()))
        if isinstance(one, dict) and one.get("name", user) == user
        for written, value in one.items()
        if (key := str(written).replace("-", "_")) in keys and _is_plain(value)
    }


def _is_plain(value: object) -> bool:
    values = value if isinstance(value, list) else [value]
    return all(isinstance(one, str | int | None) for one in values)


def _config(user_data: str) -> dict[str, object]:
    found = (parsed(text) for form, text in parts(cleaned(user_data)) if form == CONFIG)
    return {str(key): one[key] for one in found if isinstance(one, dict) for key in one}


def _kept(config: Mapping[str, object], user_data: str) -> dict[str, object]:
    kept = {key: value for key, value in config.items() if _REPEATED.fullmatch(key)}
    commands = re.sub(r"(?m)^[ \t]*#.*", "", user_data)
    for key, (value, in_script) in _SWITCHED_OFF.items():
        if key in config or re.search(in_script, commands):
            kept[key] = value
    apt = found if isinstance(found := kept.pop("apt", None), dict) else {}
    # These stay anyway, and repeating them would need the network.
    apt = {key: one for key, one in apt.items() if key not in {"sources", "debconf_selections"}}
    if _OWN_SOURCES.search(commands):
        if apt or not any(key.startswith("apt_") for key in kept):
            apt["preserve_sources_list"] = True
        else:  # Beside `apt`, cloud-init ignores the keys of its old format.
            kept["apt_preserve_sources_list"] = True
    return kept | ({"apt": apt} if apt else {})


def _save(name: str, kept: Mapping[str, object]) -> str:
    """Return the command that writes the file. The file with the later name has priority."""
    if not kept:
        return ""
    data, folder = b64encode(yaml.safe_dump(kept).encode()).decode(), "/etc/cloud/cloud.cfg.d"
    return f"mkdir -p {folder} && echo {data} | base64 -d > {folder}/99_qlop_{name}.cfg || exit\n"
