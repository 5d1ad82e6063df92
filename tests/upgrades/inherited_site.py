"""Enter the site ``inherited`` as 1.3.0 has left it, as a ``watcher`` or ``managing``.

| File in ``written_by/2d06aac9`` | Content |
|---|---|
| ``setup.txt`` | the commands of ``qlop setup`` that give the token its privileges |
| ``pve.jsonl`` | what qlop and people did to the cluster; of the lease, only the last write |
| ``commits.txt`` | the repository, from ``git fast-export`` |
| ``state`` | the files of the stopped daemon |
| ``plan.txt``, ``history.json`` | the last output of these commands |
"""

import contextlib
import json
import shutil
from collections.abc import Iterator
from pathlib import Path

from pvesim.accidents import commands
from qlop.telemetry.clock import SystemIds
from tests.e2e.served import free_port
from tests.inherited.site import InheritedSite, part, set_up
from tests.simulated import node_commands, pasted_block
from tests.upgrades import WRITTEN_BY
from tests.upgrades.recorded_call import repeat_call

STORED = WRITTEN_BY / "2d06aac9"
VMS = ("dc2", "erp-db", "erp-app", "files", "lis", "pacs", "mail", "cctv", "debian-12-cloud")
CONTAINERS = ("dns", "wiki", "print", "unifi")


@contextlib.contextmanager
def with_old_token(root: Path, role: str) -> Iterator[InheritedSite]:
    """Yield the site before the first start of 1.3.0."""
    with set_up(root, part(*VMS, *CONTAINERS), reads_only=True) as site:
        access = site.cluster.world.access
        access.acl[:] = [entry for entry in access.acl if not entry.who.startswith("qlop@")]
        access.custom_roles.clear()
        pasted = pasted_block.paste(site.cluster, (STORED / role / "setup.txt").read_text())
        assert (pasted.status, pasted.output) == (0, "")
        site.is_watched = role == "watcher"
        with (root / "qlop.yaml").open("a") as settings:
            settings.write(f"web: {{listen: '127.0.0.1:{free_port()}'}}\n")
            if not site.is_watched:
                settings.write(f"git: {{url: {root}/cluster.git, interval: 1h}}\n")
        yield site


@contextlib.contextmanager
def before_upgrade(root: Path, role: str) -> Iterator[InheritedSite]:
    """Yield the site shortly after 1.3.0 has stopped."""
    stored = STORED / role
    with with_old_token(root, role) as site:
        for line in (stored / "pve.jsonl").read_text().splitlines():
            step = json.loads(line)
            site.sleep_through(step["at"] - site.now().timestamp())
            repeat(site, step)
        shutil.copytree(stored / "state", root / "state", dirs_exist_ok=True)
        if not site.is_watched:
            site.type(f"git fast-import --quiet < '{stored}/commits.txt'")
            site.type("git reset -q --hard && git push -qu origin HEAD")
        for _ in range(100):  # Each takes the next seed, and the stored ids come from the first.
            SystemIds()
        site.wait(10)
        yield site


def repeat(site: InheritedSite, step: dict) -> None:
    site.cluster.world.random.seed(step["at"])  # New guests get the same hardware as then.
    if "do" in step:
        commands.do(site.cluster, step["do"], step["at"])
    elif "root" in step:
        node_commands.run(site.cluster, step["root"])
    elif "call" in step:
        repeat_call(site, step)
