"""A move with a restart applies the pending changes of a guest, so a person must know them."""

import pytest

from tests.laws.recovery.clinic import Clinic

pytestmark = pytest.mark.slow  # runs commands

CONTAINER = """---
apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: container
  source: {archive: debian-13}
  memory: 1GiB
  rootfs: {storage: local-lvm, size: 2GiB}
  networks: [{bridge: vmbr0, address: dhcp}]
  placement: {preferred: [pve2]}
  container: {tty: 2}
"""


@pytest.fixture
def site(tmp_path):
    site = Clinic(tmp_path, CONTAINER)
    site.edit("tty: 2", "tty: 3"), site.wait(120), site.qlop("apply", 3)
    return site


def test_question_names_the_changes_that_the_move_applies(site):
    site.qlop("drain pve2 --no-wait", None)
    asked = site.qlop("apply", 3) + site.qlop("status", None)

    assert "The restart also applies pending changes of tty" in asked
    site.call("POST", "/nodes/pve2/lxc/10000/migrate", target="pve3", restart="1"), site.wait(60)
    assert [(one.node, one.config["tty"]) for one in site.guests()] == [("pve3", "3")]


def test_refused_change_holds_the_move_until_it_is_undone(site):
    site.qlop("approve db --refuse")

    assert "changes of tty, which were refused" in site.qlop("drain pve2 --dry-run", None)
    site.edit("tty: 3", "tty: 2"), site.qlop("apply")
    assert "refused" not in site.qlop("drain pve2 --dry-run", None)
