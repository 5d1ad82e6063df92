"""Each option of PVE is judged, and an unknown one is a doubt."""

import pytest

from pvesim.schema.device_formats import KEYS
from pvesim.schema.schema import table
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import base_of, canonical
from qlop.model.guest.portability import DOUBTS, WITHOUT_DOUBT, doubts

NOT_STORED = {"node", "vmid", "delete", "revert", "digest", "force", "skiplock", "cdrom"}


@pytest.mark.parametrize("kind", ["qemu", "lxc"])
def test_each_option_and_property_of_pve_is_judged(kind):
    route = table().route("PUT", f"/nodes/pve1/{kind}/100/config")
    formats = {**table().formats, **KEYS, "pve-startup-order": {"order": route.params["startup"]}}
    names = set()
    for key, spec in [
        *route.params.items(),
        *((key, one[1]) for key, one in route.counted.items()),
    ]:
        if key not in NOT_STORED | DOUBTS.keys():
            parts = formats.get(spec.format, {}).items()
            names |= {f"{base_of(key)}.{name}" for name, one in parts if not one.key_alias} or {
                key
            }

    assert "net.bridge" in names
    assert names - WITHOUT_DOUBT - DOUBTS.keys() == set()
    assert WITHOUT_DOUBT.isdisjoint(DOUBTS)


@pytest.mark.parametrize(
    ("key", "portable", "doubtful", "name"),
    [
        ("vga", "virtio,memory=32", "virtio-gl", "vga.type"),
        ("rng0", "/dev/urandom", "/dev/hwrng", "rng0.source"),
        ("numa0", "cpus=0-1,memory=512", "cpus=0,hostnodes=1,policy=bind", "numa0.hostnodes"),
        ("hostpci0", "mapping=gpu,pcie=1", "mapping=gpu,mdev=nvidia-1", "hostpci0.mdev"),
        ("amd-sev", "", "std", "amd-sev"),
        ("args", "", "-cpu host", "args"),
        ("future", "", "1", "future"),
        ("agent", "1", "1,future=1", "agent.future"),
        ("lxc", "lxc.init.cwd: /\nlxc.cap.drop:", "lxc.init.cwd: /\nlxc.hook.mount: /a", "lxc"),
        ("lxc", "lxc.mount.entry: /dev/net/tun a none bind", "lxc.mount.entry: /tank a", "lxc"),
    ],
)
def test_value_decides_about_the_doubt(key, portable, doubtful, name):
    kind = GuestKind.CONTAINER if key == "lxc" else GuestKind.VM

    assert [*doubts({key: canonical(kind, key, portable)})] == []
    assert [*doubts({key: canonical(kind, key, doubtful)})] == [name]
