"""A test gets the same site, whether or not an earlier test has adopted the same guests."""

import pytest

from tests.guides.desk import Desk
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # two daemons, with git


def test_second_adoption_runs_no_command_and_gives_the_same_site(tmp_path, monkeypatch):
    def after_adoption(root):
        with adopted(root, "erp-db", "wiki", settings="# only in this test") as site:
            site.type("git rev-parse HEAD > ../commit")
            site.do(f"guest {site.guest('wiki').vmid} crash", wait_s=60)
            world = site.cluster.world
            return {
                "time": site.now(),
                "commit": (root / "commit").read_text(),
                "guests": {vmid: guest.config for vmid, guest in world.guests.items()},
                "tasks": [*world.tasks],
                "cycle": site.view().status.cycle,
            }

    typed = after_adoption(tmp_path / "first")
    monkeypatch.delattr(Desk, "_qlop")

    assert after_adoption(tmp_path / "second") == typed
