"""Convert the settings of qlop to those of git and ssh."""

import os
import shlex
from pathlib import Path

from qlop.settings.git import GitSettings


def configuration_text(settings: GitSettings, credentials: Path) -> str:
    """Return git's settings. They are in a file, because git also runs other programs."""
    values = {
        "core.hooksPath": os.devnull,
        "credential.helper": "",
        "gc.autoDetach": "false",
        "maintenance.autoDetach": "false",
        "gpg.format": "ssh",
        "gpg.program": "false",
        "gpg.x509.program": "false",
        "http.followRedirects": "false",
        "http.lowSpeedLimit": "100",
        "http.lowSpeedTime": "30",
        "pack.threads": "1",
        "protocol.allow": "never",
    }
    protocol = "file" if settings.url.startswith("/") else "ssh" if settings.is_ssh else "https"
    values[f"protocol.{protocol}.allow"] = "always"
    if protocol == "file":
        values["safe.directory"] = "*"
    if settings.ca_file is not None:
        values["http.sslCAInfo"] = str(settings.ca_file)
    if settings.signers is not None:
        values["gpg.ssh.allowedSignersFile"] = str(settings.signers)
    if settings.token is not None:
        file = shlex.quote(str(credentials))
        values["credential.helper"] = f"store --file={file}"
    return "".join(map(_configuration_line, values.items()))


def ssh_variables(settings: GitSettings) -> dict[str, str]:
    """Return the variables for git's connections over SSH."""
    key, known = settings.key_file, settings.known_hosts
    if key is None or known is None:
        return {}
    options = {
        "BatchMode": "yes",
        "ConnectTimeout": "15",
        "GlobalKnownHostsFile": os.devnull,
        "IdentitiesOnly": "yes",
        "IdentityAgent": "none",
        "PasswordAuthentication": "no",
        "ServerAliveInterval": "15",
        "StrictHostKeyChecking": "yes",
        "UpdateHostKeys": "no",
        # ssh separates the files in this option by spaces.
        "UserKnownHostsFile": f'"{known.absolute()}"',
    }
    command = ["ssh", "-F", os.devnull, "-i", str(key.absolute())]
    for name, value in options.items():
        command += ["-o", f"{name}={value}"]
    return {"GIT_SSH_COMMAND": shlex.join(command), "GIT_SSH_VARIANT": "ssh"}


def _configuration_line(item: tuple[str, str]) -> str:
    """Return a setting in the format of git."""
    (section, _, name), value = item[0].rpartition("."), item[1]
    section, _, subsection = section.partition(".")
    head = f'{section} "{subsection}"' if subsection else section
    escaped = value.replace("\\", "\\\\").replace('"', '\\"')
    return f'[{head}]\n\t{name} = "{escaped}"\n'
