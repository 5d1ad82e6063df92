"""A restore that a token can't make is held with the command for root."""

from dataclasses import replace

import pytest

from qlop.model.desired.state import Identity
from qlop.model.ids import Upid, VmId
from qlop.model.observed.account import TokenRights
from qlop.model.observed.state import Observed, ObservedTask
from tests import builders as b
from tests.rules.creation.restoring import CT, VM, VOLUME, action, cluster, content, restore, text

PRIVILEGED = CT.replace("unprivileged: 1\n", "")
DONGLE = content(VM + "usb0: host=0529:0001\n")


def _rights(version: tuple[int, ...] = (9, 2), **by_path: frozenset[str]) -> Observed:
    return replace(cluster(), token_rights=TokenRights(by_path=by_path, version=version))


@pytest.mark.parametrize(
    ("config", "why"),
    [
        (VM + "usb0: 1-2", "usb0 is a device of the node"),
        (VM + "hostpci0: 0000:01:00.0,pcie=1", "hostpci0 is a device of the node"),
        (VM + "usb0: mapping=key", "Mapping.Use on /mapping/usb/key for usb0"),
        (VM + "hostpci1: mapping=gpu", "Mapping.Use on /mapping/pci/gpu"),
        (VM + "virtiofs0: cache=auto,dirid=share", "Mapping.Use on /mapping/dir/share"),
        (VM + "rng0: source=/dev/hwrng", "Mapping.Use on /mapping/hwrng"),
        (VM + "scsi1: /dev/sdb,backup=0,size=9G", "' --scsi1 /dev/sdb,backup=0`"),
        (
            CT + "mp1: /srv/a b,mp=/a",
            "' --mp1 '/srv/a b,mp=/a'`",
        ),
        (CT + "lxc.idmap: u 0 1 2\nlxc.idmap = g 0 1 2", "raw lines (lxc.idmap)"),
        (PRIVILEGED, "Sys.Modify on / for a privileged container"),
    ],
)
def test_restore_is_held_with_the_reason(config: str, why: str) -> None:
    held = text(restore(content(config), _rights()))

    assert held.startswith("Only root can restore this backup: ")
    assert why in held


@pytest.mark.parametrize(
    ("config", "have"),
    [
        (
            VM + "usb0: spice\nserial0: /dev/ttyS0\nargs: -x\nhookscript: local:snippets/x",
            _rights(),
        ),
        (CT + "dev0: /dev/net/tun\nfeatures: keyctl=1\nhookscript: local:snippets/x", _rights()),
        (VM + "usb0: mapping=key", _rights((9, 2), **{"/mapping": frozenset({"Mapping.Use"})})),
        (VM + "usb0: mapping=key", cluster()),
        (PRIVILEGED, _rights((8, 4))),
    ],
)
def test_token_restores_what_pve_allows(config: str, have: Observed) -> None:
    assert action(restore(content(config), have)).volume == VOLUME


def test_command_is_for_the_node_with_the_device_if_it_is_online() -> None:
    nodes = {**cluster().nodes, b.PVE2: b.node(b.PVE2, online=False)}

    assert f"as root on pve2: `qm create 10000 --archive {VOLUME} " in text(restore(DONGLE))
    assert "as root on pve1" in text(restore(DONGLE, replace(cluster(), nodes=nodes)))


def test_no_second_command_is_shown_while_root_restores() -> None:
    task = ObservedTask(
        upid=Upid("UPID:1"),
        node=b.PVE2,
        verb="qmrestore",
        vmid=VmId(10001),
        user="root@pam",
        started_at=b.NOW,
    )

    held = text(restore(DONGLE, replace(cluster(), tasks=(task,)), identity=Identity.SUCCESSOR))

    assert held.endswith(
        "Root is restoring guest 10001. qlop continues by itself when the task has finished."
    )


def test_new_vm_does_not_get_the_disk_of_the_node() -> None:
    found = content(VM + "scsi1: /dev/sdb,backup=0,size=9G")

    assert "scsi1" not in action(restore(found, identity=Identity.NEW)).params
