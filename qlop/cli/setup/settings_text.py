"""Write the settings file of a new installation, and keep the other settings of an existing one."""

from pathlib import Path

import yaml

from qlop.cli.settings import settings_yaml
from qlop.cli.setup.join_cluster import Cluster
from qlop.model.desired.manifest_files import SourceFile
from qlop.system import paths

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
