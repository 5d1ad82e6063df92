"""Write the settings file of a new installation, and keep the other settings of an existing one."""

import os
from datetime import datetime
from pathlib import Path

import yaml

from qlop.adapters.system import paths
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.settings import settings_yaml
from qlop.cli.setup import (
    files,
)
from qlop.cli.setup.join_cluster import Cluster
from qlop.model.desired.manifest_files import SourceFile

SECRET_NAME = "api-token"  # noqa: S105 - the name of a file
CA_NAME = "pve-root-ca.pem"
_HEAD = "# All settings: docs/settings.md. The secret of the API token is in the file api-token.\n"


def existing_settings(config: Path) -> dict[str, object]:
    """Return the settings in ``config``, empty if there are none or the file is invalid."""
    try:
        content = config.read_bytes()
    except FileNotFoundError:
        return {}
    source = SourceFile(path=str(config), content=content, size_bytes=len(content))
    return {**settings_yaml.parse(source).values}


def is_system_file(config: Path) -> bool:
    """Return whether the settings are for the whole machine, and not for one user."""
    return config.is_relative_to(paths.SETTINGS.parents[1])


def desired_state(config: Path) -> Path:
    """Return the directory of the manifests: the one in the settings, or one beside them."""
    found = existing_settings(config).get("desired_state")
    return Path(str(found)) if found else config.with_name(paths.DESIRED_STATE.name)


def git_url(config: Path) -> str:
    """Return the repository of the manifests, empty if they are in a directory."""
    section = existing_settings(config).get("git")
    return str(section.get("url") or "") if isinstance(section, dict) else ""


def settings_text(config: Path, cluster: Cluster, token_id: str) -> str:
    """Return the new content of ``config``. Only the connection to the cluster changes."""
    before = existing_settings(config)
    section = before.get("api")
    replaced = {"endpoints", "token_id", "token_secret_file", "ca_file", "fingerprints"}
    others = section if isinstance(section, dict) else {}
    api: dict[str, object] = {
        "endpoints": [server.url for server in cluster.endpoints],
        "token_id": token_id,
    }
    if cluster.ca:
        api["ca_file"] = str(config.with_name(CA_NAME))
    elif cluster.fingerprints:
        api["fingerprints"] = [*cluster.fingerprints]
    api |= {name: value for name, value in others.items() if name not in replaced}
    document = {**before, "api": api, "desired_state": str(desired_state(config))}
    if not is_system_file(config):
        document.setdefault("journal", str(config.with_name("state") / paths.JOURNAL.name))
    return _HEAD + yaml.safe_dump(document, sort_keys=False, allow_unicode=True)


def has_manifests(config: Path) -> bool:
    """Return whether the site has a git repository, or files with manifests."""
    return bool(git_url(config)) or any(desired_state(config).rglob("*.y*ml"))


def check_writable(config: Path) -> None:
    """Check before all questions that the settings can be written."""
    directory = config.parent
    while not directory.exists():
        directory = directory.parent
    if not os.access(directory, os.W_OK | os.X_OK):
        raise CommandError(
            f"{config} can't be written by this user.",
            "Use sudo. Or keep the settings in your home directory: --config ~/qlop/qlop.yaml",
        )


def write(config: Path, cluster: Cluster, token_id: str) -> None:
    """Write the settings and the cluster's CA. Keep a copy of settings that change."""
    text = settings_text(config, cluster, token_id)
    if cluster.ca:
        files.write(config.with_name(CA_NAME), cluster.ca, files.PUBLIC_MODE)
    if not config.exists() or config.read_text(encoding="utf-8") != text:
        if config.exists() and config.stat().st_size:
            copy = files.keep_copy(config, datetime.now().astimezone())
            terminal.say(f"The old settings are in {copy}.")
        files.write(config, text, files.PUBLIC_MODE)
    desired_state(config).mkdir(mode=0o755, parents=True, exist_ok=True)
    terminal.say(f"The settings are in {config}.")
    for node in cluster.left_out:
        terminal.show_note(
            f"{node} is not in api.endpoints: this machine can't reach it, or can't verify its"
            " certificate."
        )
