"""What arrives on another node: the writes during a live migration, and an empty subvolume."""

from pvesim import cluster_spec
from pvesim.guests import files, power
from pvesim.lab import Lab


def test_live_migration_keeps_the_last_write():
    lab = Lab(cluster_spec.site("inherited"))
    world = lab.cluster.world
    guest = world.guests[104]
    options = {"target": "pve1", "online": 1, "with-local-disks": 1}

    lab.must("POST", "/nodes/pve2/qemu/104/migrate", **options)
    for second in range(120):
        files.write(world, guest, "/srv/last", b"%d" % second)
        lab.by_hand("wait 1")
        assert power.installed(world, guest).files["/srv/last"] == b"%d" % second

    assert guest.node == "pve1"


def test_subvolume_on_zfs_gets_the_given_name():
    lab = Lab(cluster_spec.site("inherited"))
    form = {"vmid": 123, "filename": "subvol-123-disk-1", "size": "1G", "format": "subvol"}

    assert lab.must("POST", "/nodes/pve1/storage/tank/content", **form) == "tank:subvol-123-disk-1"
