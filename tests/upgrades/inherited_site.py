"""Enter the site ``inherited`` as an earlier release has left it, and see what happens there.

| File in the ``stored`` folder, such as ``written_by/2d06aac9/watcher`` | Content |
|---|---|
| ``setup.txt`` | the commands of ``qlop setup`` that give the token its privileges |
| ``pve.jsonl`` | what qlop and people did to the cluster; of the lease, only the last write |
| ``commits.txt`` | the repository, from ``git fast-export`` |
| ``state`` | the files of the stopped daemon |
| ``plan.txt``, ``history.json`` | the last output of these commands |
| ``block.txt`` | what the last command has printed for root |
"""

import contextlib
import json
import re
import shutil
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path

from pvesim.accidents import commands
from pvesim.cluster_spec import ClusterSpec
from qlop.reporting.telemetry.clock import SystemIds
from tests.e2e.served import free_port
from tests.inherited.site import InheritedSite, part, set_up
from tests.simulated import node_commands, pasted_block
from tests.upgrades.recorded_call import repeat_call

VMS = ("dc2", "erp-db", "erp-app", "files", "lis", "pacs", "mail", "cctv", "debian-12-cloud")
CONTAINERS = ("dns", "wiki", "print", "unifi")
QUIET_S = 21 * 60
"""Longer than each delay of a message, and than the first checks after a start."""
WINDOW_OPENS = datetime.fromisoformat("2026-11-30T03:00Z")
ACCEPTED_AT_BOTH = {
    ("no-recent-backup", "Set up again in an hour"),
    ("silent-agent", "The agent was removed"),
    ("token-expires", "A new token is ordered"),
}
_SHARED_QUESTION = re.compile(
    r"(?m)^  (\S.*)\n(?:   .*\n)*? +for all of them: `qlop approve (.+)`"
)


@contextlib.contextmanager
def with_old_token(root: Path, stored: Path, spec: ClusterSpec) -> Iterator[InheritedSite]:
    """Yield the site before the first start of the earlier release."""
    with set_up(root, spec, reads_only=True) as site:
        access = site.cluster.world.access
        access.acl[:] = [entry for entry in access.acl if not entry.who.startswith("qlop@")]
        access.custom_roles.clear()
        pasted = pasted_block.paste(site.cluster, (stored / "setup.txt").read_text())
        assert (pasted.status, pasted.output) == (0, "")
        site.is_watched = stored.name == "watcher"
        with (root / "qlop.yaml").open("a") as settings:
            settings.write(f"web: {{listen: '127.0.0.1:{free_port()}'}}\n")
            if not site.is_watched:
                settings.write(f"git: {{url: {root}/cluster.git, interval: 1h}}\n")
        yield site


@contextlib.contextmanager
def before_upgrade(
    root: Path, stored: Path, spec: ClusterSpec | None = None
) -> Iterator[InheritedSite]:
    """Yield the site shortly after the earlier release has stopped."""
    with with_old_token(root, stored, spec or part(*VMS, *CONTAINERS)) as site:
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
        node_commands.run(site.cluster, step["root"], step.get("node", "pve1"))
    elif "call" in step:
        repeat_call(site, step)


def guests(site: InheritedSite) -> list[tuple[str, str, bool]]:
    in_pve = site.cluster.world.guests.values()
    return [(guest.node, guest.text(), guest.is_running) for guest in in_pve]


def volumes(site: InheritedSite) -> set[str]:
    return {volume.volid for volume in site.cluster.world.volumes.values()}


def headlines(site: InheritedSite) -> list[str]:
    """Return the first line of each problem in the messages, without its time."""
    lines = re.findall(r"(?m)^\S.*", "\n".join(site.messages))
    return sorted(re.sub(r" \((since|ended) .*", "", line) for line in lines)


def accepted(site: InheritedSite) -> set[tuple[str, str]]:
    problems = json.loads(site.type("qlop status --json"))["problems"]
    return {
        (problem["risk"], problem["accepted"]["reason"])
        for problem in problems
        if problem["accepted"]
    }


def lost_history(site: InheritedSite, stored: Path) -> list[dict]:
    """Return the entries that are gone or changed. An entry may get new keys without a value."""
    before = json.loads((stored / "history.json").read_text())
    after = json.loads(site.type("qlop history --json"))
    return [entry for entry in before if not any(_is_same(entry, now) for now in after)]


def _is_same(before: dict, now: dict) -> bool:
    return dict.fromkeys(now) | before == now


def questions(plan: str) -> dict[str, str]:
    """Return the id of each guest's question. Equal questions share an item of the plan."""
    rows = re.findall(r"(?m)^  ([0-9a-f]{8})  [a-z0-9 ]+ (\S+) \(", plan)
    found = {name: id_ for id_, name in rows}
    for title, ids in _SHARED_QUESTION.findall(plan):
        names = re.findall(r"(\S+) \(\d+\)", title)
        found.update(zip(names, ids.split(), strict=True))
    return found
