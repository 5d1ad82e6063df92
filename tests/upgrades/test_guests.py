"""qlop takes over the guests, the manifests and the saved plan of an earlier release."""

import contextlib
import re
import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from pvesim.cluster_spec import GuestSpec
from tests.e2e import served
from tests.e2e.served import Site
from tests.upgrades import WRITTEN_BY

pytestmark = [pytest.mark.real, pytest.mark.slow]  # runs commands against a served cluster
MARKS = ["PUT /nodes/{node}/qemu/{vmid}/config"] * 2
"""The old and the new guest of the replaced service ``lab`` get the word ``line``."""


@contextlib.contextmanager
def left_by(release: str, home: Path) -> Iterator[Site]:
    """Serve the cluster, with the manifests, the journal and the orders of this release."""
    stored = WRITTEN_BY / release
    pve = yaml.safe_load((stored / "pve.yaml").read_text())
    spec = served.spec(*(GuestSpec(**guest) for guest in pve["guests"]))
    with served.serve_site(home, replace(spec, pools=[*pve["pools"]])) as site:
        for name, comment in pve["pools"].items():
            site.cluster.world.pools[name].comment = comment
        site.cluster.world.jobs.update(pve["backup_jobs"])
        shutil.copytree(stored / "manifests", site.desired)
        site.journal.parent.mkdir()
        for file in stored.glob("*.sqlite3"):
            shutil.copy(file, site.journal.parent)
        yield site


def guests(site: Site) -> dict[int, tuple[str, str, bool]]:
    """Return all guests, without the word that qlop adds to the marks of a replaced guest."""
    return {
        vmid: (node, re.sub(r" line=\S+", "", text), is_running)
        for vmid, (node, text, is_running) in site.cluster.files().items()
    }


@pytest.mark.parametrize("release", ["f4ffbc83", "a26d0037"])
def test_upgrade_changes_nothing(release: str, tmp_path: Path) -> None:
    with left_by(release, tmp_path) as site:
        applied = site.qlop("apply")

        assert applied.returncode == 0, applied.stdout
        assert "2/2 guests" in applied.stdout
        assert site.cluster.changes == []


@pytest.mark.parametrize(
    ("release", "writes"),
    [("cdb9d628", MARKS), ("a71be8c5", ["PUT /cluster/backup/{id}", *MARKS])],
)
def test_upgrade_changes_no_guest_and_saved_plan_is_applied(
    release: str, writes: list[str], tmp_path: Path
) -> None:
    with left_by(release, tmp_path) as site:
        before = guests(site)

        applied = site.qlop("apply")

        assert "8/8 guests" in applied.stdout
        assert "lab@10002: The guest was replaced by guest 10006" in applied.stdout
        assert sorted(change.route for change in site.cluster.changes) == writes
        assert guests(site) == before

        shutil.copytree(WRITTEN_BY / release / "planned", site.desired, dirs_exist_ok=True)
        applied = site.qlop("apply", "--plan", str(WRITTEN_BY / release / "plan.json"))

        assert "9/9 guests" in applied.stdout
        changed = [one for vmid, one in guests(site).items() if one != before.get(vmid)]
        names = [re.findall(r"name: (\S+)", text)[0] for _, text, _ in changed]
        assert sorted(names) == ["dns", "print", "web-1", "web-2"]
