"""Find the time zone of the site: ask the daemon, or read the manifests."""

import functools
import os
from collections.abc import Callable
from pathlib import Path

from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.printing.site_zone import SITE_ZONE


def with_site_zone(command: Callable[..., int]) -> Callable[..., int]:
    """Return a command whose times are in the zone of the site that its settings name."""

    @functools.wraps(command)
    def call(**values: object) -> int:
        if "config" in values:
            directory, config, overrides = map(values.get, ("directory", "config", "overrides"))
            SITE_ZONE.look_up_with(
                lambda: _find(
                    directory if isinstance(directory, Path) else None,
                    config if isinstance(config, Path) else None,
                    overrides if isinstance(overrides, list) else None,
                )
            )
        return command(**values)

    return call


def _find(directory: Path | None, config: Path | None, overrides: list[str] | None) -> str | None:
    """Return the name of the zone, None if neither a daemon nor the manifests have it."""
    match daemon_client.ask(options.socket_of(config, overrides), "time-zone"):
        case DaemonReply(document={"zone": str() as zone, **rest}):
            SITE_ZONE.of_nodes = str(rest.get("zone_of_nodes", ""))
            return zone
        case _:
            return _in_manifests(directory, config, overrides)


def _in_manifests(
    directory: Path | None, config: Path | None, overrides: list[str] | None
) -> str | None:
    import asyncio
    from concurrent.futures import ThreadPoolExecutor

    from qlop.cli.client import usable_manifests
    from qlop.cli.settings import settings_file
    from qlop.manifest.load import load
    from qlop.sources import tree_process

    if directory is not None or options.git_url_of(config, overrides) is None:
        return load(tree_process.load(options.manifests_of(directory, config, overrides))).zone
    settings = settings_file.load(
        file=config, environ=os.environ, overrides=options.overrides_of(overrides)
    ).settings
    with ThreadPoolExecutor() as thread:  # The command may have an event loop of its own.
        tree = thread.submit(asyncio.run, usable_manifests.find(settings)).result()
    assert tree is not None, "git.url is set"
    return load(tree).zone
