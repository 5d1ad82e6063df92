"""The default layouts of installers grow, by qlop's script or by the steps that qlop links."""

import json
import re
from base64 import b64decode, b64encode
from collections.abc import Iterator
from dataclasses import replace
from importlib.resources import files

import pytest

from pvesim.guests import layouts
from qlop.adapters.pve.calls import software
from qlop.adapters.pve.parsers.parse_usage import parse_file_systems
from qlop.features.software.run.run_archive import archive
from qlop.features.software.run.run_records import parse_records
from qlop.model.guest.guest_run import GuestRun, RunKind, RunState
from qlop.model.guest.refused_layout import RefusedLayout
from qlop.model.observed import file_system_sizes
from qlop.model.observed.file_systems import by_hand
from qlop.model.observed.usage import FileSystem
from qlop.model.units import GIB, MIB
from tests import builders as b
from tests.guides.guide import Guide
from tests.real_guests.disk_vm import Disk, DiskVm, booted
from tests.real_guests.test_grow_file_system import (
    CLOUD,
    EXT4,
    LV,
    NEW,
    OLD,
    RUN,
    XFS,
    checksum,
    fill,
    grow,
    mounted,
    mounted_bytes,
    table,
    table_bytes,
)

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(600)]

ROOT = "/dev/g/root"
SWAP = f"{LV} -L 24M -n swap_1 g; mkswap -q /dev/g/swap_1"
LUKS = "--key-file /init --disable-keyring"
LUKS_FORMAT = "cryptsetup luksFormat -q --pbkdf pbkdf2 --pbkdf-force-iterations 1000"


def beside(number: int, path: str) -> str:
    """Mount a small partition. The VM has no vfat, so the EFI partition has ext4."""
    return (
        f"mkdir -p {path}; mke2fs -qF -t ext4 ${{d}}{number}; mount -t ext4 ${{d}}{number} {path}"
    )


def swap_on(device: str) -> str:
    return f"mkswap -q {device}; swapon {device}"


# Debian's extended partition begins only two sectors before the logical one.
_DEBIAN_LVM = table("dos", "2048,40960,83,*", "45054,,5", "${d}5: start=45056, type=8e")
_THREE = table("gpt", ",20M,U", ",20M", ",,V")
_ALMA = f"{_THREE}; {beside(2, '/boot')}; {beside(1, '/boot/efi')}; vgcreate g ${{d}}3"
_DEBIAN = table("dos", "2048,700416,83,*", "704510,,5", "${d}5: start=704512, type=82")


def of_debian_13(layout: str) -> str:
    """Give the extended partition the type f, as parted 3.6 does."""
    assert ",,5" in layout
    return layout.replace(",,5", ",,f")


INSTALLED = {
    "ubuntu-lvm": f"{_THREE}; {beside(2, '/boot')}; vgcreate g ${{d}}3; {LV} -l 50%FREE -n root g; {mounted(EXT4, ROOT)}",
    "debian-lvm": f"{_DEBIAN_LVM}; {beside(1, '/boot')}; vgcreate g ${{d}}5; {LV} -L 340M -n root g; {SWAP}; swapon /dev/g/swap_1; {mounted(EXT4, ROOT)}",
    "almalinux": f"{_ALMA}; {SWAP}; swapon /dev/g/swap_1; {LV} -l 100%FREE -n root g; {mounted(XFS, ROOT)}",
    "debian": f"{_DEBIAN}; {swap_on('${d}5')}; {mounted(EXT4, '${d}1')}",
    "debian-uefi": f"{table('gpt', ',20M,U', ',330M', ',,S')}; {beside(1, '/boot/efi')}; {swap_on('${d}3')}; {mounted(EXT4, '${d}2')}",
    "almalinux-home": f"{_ALMA}; {SWAP}; {LV} -L 16M -n home g; mkdir -p /home; mke2fs -q -t ext4 /dev/g/home; mount -t ext4 /dev/g/home /home; {LV} -l 100%FREE -n root g; {mounted(XFS, ROOT)}",
    "cloud-image": f"{table('gpt', '${d}14: start=2048, size=6144', '${d}15: start=8192, size=40960', '${d}1: start=49152')}; {beside(15, '/boot/efi')}; {mounted(EXT4, '${d}1')}",
}  # fmt: skip
GROWN = {
    **{name: INSTALLED[name] for name in ("ubuntu-lvm", "debian-lvm", "almalinux")},
    "debian-13-lvm": of_debian_13(INSTALLED["debian-lvm"]),
    "swap-is-off": f"{INSTALLED['debian-lvm']}; swapoff /dev/g/swap_1",
    "swap-is-not-active": f"{INSTALLED['almalinux']}; swapoff /dev/g/swap_1; lvm lvchange -an g/swap_1",
    "second-logical": f"{table('dos', ',20M', ',,E', ',20M,S', ',')}; {swap_on('${d}5')}; {mounted(EXT4, '${d}6')}",
}  # fmt: skip


@pytest.fixture(scope="module")
def vm(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DiskVm]:
    folder = files("qlop.features.software.run")
    added = {name: (folder / name).read_bytes() for name in software.DISK_SCRIPTS}
    added["start"] = software.upload_command(is_first=True, is_last=True)[-1].encode()
    with booted(tmp_path_factory.mktemp("vm"), added) as vm:
        yield vm


@pytest.fixture
def disk(vm: DiskVm) -> Iterator[Disk]:
    with vm.disk(OLD) as disk:
        yield disk
        vm.run("for one in $(awk '/^\\// { print $1 }' /proc/swaps); do swapoff $one; done")
        vm.run("umount /boot/efi; umount /boot; umount /home; umount /mnt; vgchange -an")
        vm.run("cryptsetup close sda5_crypt")


def send(vm: DiskVm, path: str, text: str) -> None:
    data = b64encode(text.encode()).decode()
    vm.sh(f": > {path}.64")
    for at in range(0, len(data), 3000):
        vm.sh(f"echo {data[at : at + 3000]} >> {path}.64")
    vm.sh(f"base64 -d {path}.64 > {path}")


def reported(vm: DiskVm) -> tuple[FileSystem, ...]:
    """Return what the real guest agent reports. The root of the VM is in memory, so /mnt is /."""
    ask = """echo '{"execute": "guest-get-fsinfo"}'"""
    output = vm.sh(
        "mkdir -p /var/run; test -e /tmp/agent || qemu-ga -d -m unix-listen -p /tmp/agent;"
        f" until test -e /tmp/agent; do sleep 0.1; done; {ask} | socat -t 20 - unix:/tmp/agent"
    )
    rows = json.loads(output.replace('"/mnt"', '"/"'))["return"]
    return parse_file_systems({"result": rows}).value.file_systems


def whole_run(vm: DiskVm, disk: Disk, shell: str = "sh") -> GuestRun:
    sizes = file_system_sizes.of(reported(vm))
    action = replace(RUN, disks=((disk.slot, NEW, ""),), sizes=sizes)
    send(vm, "/tmp/archive", archive(action, b.intended(), {}))
    vm.sh(f"rm -f {software.RECORDS}; {shell} /start < /tmp/archive")
    ended = f"grep -qsE ' (succeeded|failed) ' {software.RECORDS}"
    vm.sh(f"for second in $(seq 120); do {ended} && break; sleep 1; done")
    records = vm.sh(f"flock {software.HOME}/lock base64 {software.RECORDS}")  # With its spaces.
    return parse_records(b64decode(records).decode())[RunKind.GROW]


def identity(vm: DiskVm, disk: Disk) -> tuple[list[dict], str]:
    """Return the partitions without their sizes, and the place and size of each swap volume."""
    output = vm.sh(f"sfdisk --json {disk.device} 2> /dev/null")
    found = json.loads(output[output.index("{") :])["partitiontable"]["partitions"]
    swap = vm.sh("lvs -S 'lv_name =~ swap' -o lv_size,seg_pe_ranges; cat /proc/swaps")
    return [one | {"size": 0} for one in found], swap


@pytest.mark.parametrize("layout", GROWN.values(), ids=GROWN)
def test_only_volume_that_is_no_swap_grows(vm: DiskVm, disk: Disk, layout: str) -> None:
    data = fill(vm, disk, layout)
    before = identity(vm, disk)
    vm.resize(disk, NEW)

    status, output = grow(vm, disk, NEW)

    assert status == 0, output
    assert 0.83 * NEW < mounted_bytes(vm) <= NEW
    assert (checksum(vm), identity(vm, disk)) == (data, before)
    assert "No errors detected" in vm.sh(f"sfdisk --verify {disk.device}")
    grown = table_bytes(disk)
    assert (grow(vm, disk, NEW)[0], table_bytes(disk)) == (0, grown)


@pytest.mark.parametrize("name", INSTALLED)
def test_pvesim_reports_what_the_real_agent_reports(vm: DiskVm, disk: Disk, name: str) -> None:
    fill(vm, disk, INSTALLED[name])
    vm.resize(disk, NEW)
    found, layout = reported(vm), layouts.LAYOUTS[name]

    def kind(device: str) -> str:
        return re.sub(r"^sd[a-z]|(?<=dm)-\d+", "", device)

    simulated = {one.path: kind(one.name) for one in layout.mounts}
    assert {one.mountpoint: kind(one.device) for one in found} == simulated
    commands = re.findall("`(.*?)`", by_hand(found, [disk.slot]))
    assert bool(commands) == (name == "cloud-image")
    for command in commands:
        assert "NOCHANGE" not in vm.sh(command)
        assert mounted_bytes(vm) > 0.83 * NEW
    assert grow(vm, disk, NEW)[0] == layout.status


def follow_manual(
    vm: DiskVm, disk: Disk, layout: str, refused: RefusedLayout, *blocks: str
) -> None:
    """Let qlop refuse a layout, run the steps, and check that qlop sees the end."""
    data = fill(vm, disk, layout)
    vm.resize(disk, NEW)
    before = table_bytes(disk)

    run = whole_run(vm, disk)

    assert run.refused == ((disk.slot, refused),), run
    assert table_bytes(disk) == before
    assert not file_system_sizes.has_grown(run.sizes, reported(vm))

    steps = "".join(blocks).replace("/dev/sda", disk.device).replace("GROUP", "g")
    send(vm, "/tmp/steps", steps.replace("VOLUME", "root"))
    vm.sh("sh -e /tmp/steps")

    assert 0.8 * NEW < mounted_bytes(vm) <= NEW
    assert checksum(vm) == data
    assert file_system_sizes.has_grown(run.sizes, reported(vm))
    status, output = grow(vm, disk, NEW)
    assert status == 0, output


@pytest.mark.guide("grow-by-hand.md#swap-behind-the-root")
@pytest.mark.parametrize(
    ("layout", "old"),
    [
        (INSTALLED["debian"], 5),
        (of_debian_13(INSTALLED["debian"]), 5),
        (INSTALLED["debian-uefi"], 3),
    ],
    ids=["debian-12", "debian-13", "debian-uefi"],
)
def test_swap_partition_is_made_again_at_the_end(
    vm: DiskVm, disk: Disk, guide: Guide, layout: str, old: int
) -> None:
    new = {5: 2, 3: 3}[old]
    numbers = {5: guide.take("swap=5"), 3: guide.take("swap=3")}[old]
    remember = f"blkid -p -o value -s UUID ${{d}}{old} > /tmp/uuid"
    layout = f"{layout}; {remember}"

    follow_manual(vm, disk, layout, RefusedLayout.SWAP_LAST, numbers, guide.take("mkswap"))

    swap = f"{disk.device}{new}"
    assert vm.sh(f"blkid -p -o value -s UUID {swap}") == vm.sh("cat /tmp/uuid")
    assert swap in vm.sh("cat /proc/swaps")
    assert 45 * MIB < int(vm.sh(f"blockdev --getsize64 {swap}")) < 60 * MIB
    assert "No errors detected" in vm.sh(f"sfdisk --verify {disk.device}")


@pytest.mark.guide("grow-by-hand.md#swap-behind-the-root")
@pytest.mark.parametrize(
    "layout",
    [
        f"{table('dos', ',300M', ',,E', ',20M,S', ',')}; mkswap ${{d}}5",
        table("dos", ",300M", ",,E", ","),
    ],
    ids=["another-logical-partition", "no-swap"],
)
def test_steps_for_swap_delete_no_other_partition(
    vm: DiskVm, disk: Disk, guide: Guide, layout: str
) -> None:
    fill(vm, disk, f"{layout}; {mounted(EXT4, '${d}1')}")
    vm.resize(disk, NEW)
    before = table_bytes(disk)

    for numbers in (guide.take("swap=5"), guide.take("swap=3"), ""):
        steps = numbers + guide.remaining[0].script
        send(vm, "/tmp/steps", steps.replace("/dev/sda", disk.device))
        assert vm.run("sh /tmp/steps")[0] != 0
    guide.take()

    assert table_bytes(disk) == before


@pytest.mark.guide("grow-by-hand.md#swap-behind-the-root")
@pytest.mark.parametrize(
    ("layout", "size"),
    [
        (INSTALLED["debian"], 2560 * GIB),
        (f"{table('dos', ',330M', ',,E', ',,S')}; {swap_on('${d}5')}; {mounted(EXT4, '${d}1')}", OLD),
    ],
    ids=["mbr-beyond-its-limit", "not-grown"],
)  # fmt: skip
def test_steps_for_swap_change_nothing_without_a_new_place_for_it(
    vm: DiskVm, disk: Disk, guide: Guide, layout: str, size: int
) -> None:
    fill(vm, disk, layout)
    vm.resize(disk, size)
    grow(vm, disk, size)
    state = f"sfdisk --dump {disk.device}; cat /proc/swaps"
    before = vm.sh(state)
    steps = guide.take("swap=5") + guide.take("mkswap")
    guide.take("swap=3")
    send(vm, "/tmp/steps", steps.replace("/dev/sda", disk.device))

    assert vm.run("sh /tmp/steps")[0] != 0
    assert vm.sh(state) == before


@pytest.mark.parametrize(
    "layout",
    [
        INSTALLED["debian"],
        f"{_DEBIAN_LVM}; {LUKS_FORMAT} {LUKS} ${{d}}5; cryptsetup open {LUKS} ${{d}}5 sda5_crypt",
    ],
    ids=["swap-last", "encrypted"],
)
def test_limit_of_mbr_is_named_before_the_layout(vm: DiskVm, disk: Disk, layout: str) -> None:
    vm.sh(f"d={disk.device}; {layout}")
    vm.resize(disk, 2560 * GIB)

    status, output = grow(vm, disk, 2560 * GIB)

    assert (status, "ends at 2 TiB" in output) == (RefusedLayout.OTHER.value, True), output


def partition_steps(guide: Guide, number: int) -> str:
    return guide.take("sfdisk") + guide.take("-N 3").replace("3", str(number))


@pytest.mark.guide("grow-by-hand.md", "The last partition", "Several logical volumes")
def test_person_chooses_among_several_volumes(vm: DiskVm, disk: Disk, guide: Guide) -> None:
    steps = partition_steps(guide, 3), guide.take("pvresize")

    follow_manual(vm, disk, INSTALLED["almalinux-home"], RefusedLayout.SEVERAL_VOLUMES, *steps)


@pytest.mark.guide("grow-by-hand.md", "The last partition", "A thin pool")
def test_thin_pool_grows_by_hand(vm: DiskVm, disk: Disk, guide: Guide) -> None:
    thin = f"{LV} -L 300M -T g/pool; lvcreate -q -V 300M -T g/pool -n root"
    layout = f"{_THREE}; vgcreate g ${{d}}3; {thin}; {mounted(EXT4, ROOT)}"
    steps = guide.take("pvresize").replace("POOL", "pool").replace("+10G", "+600M")

    follow_manual(vm, disk, layout, RefusedLayout.THIN_POOL, partition_steps(guide, 3), steps)


@pytest.mark.guide("grow-by-hand.md", "The last partition", "The file system", "Encryption")
@pytest.mark.parametrize(
    ("partitions", "number"),
    [(_DEBIAN_LVM, "5"), (of_debian_13(_DEBIAN_LVM), "5"), ("true", "")],
    ids=["debian-12", "debian-13", "whole-disk"],
)
def test_encrypted_disk_grows_by_hand(
    vm: DiskVm, disk: Disk, guide: Guide, partitions: str, number: str
) -> None:
    device, opened = f"${{d}}{number}", "/dev/mapper/sda5_crypt"
    encrypt = f"{LUKS_FORMAT} {LUKS} {device}; cryptsetup open {LUKS} {device} sda5_crypt"
    layout = f"{partitions}; {encrypt}; {mounted(EXT4, opened)}"
    partition = partition_steps(guide, 5)
    resize = guide.take("resize2fs").replace("/dev/sda3", opened)
    steps = partition if number else "", guide.take("cryptsetup"), resize

    follow_manual(vm, disk, layout, RefusedLayout.ENCRYPTED, *steps)


@pytest.mark.guide("grow-by-hand.md", "The last partition", "The file system", "RAID")
@pytest.mark.parametrize(("number", "metadata"), [("3", "1.2"), ("", "1.0")])
def test_raid_grows_by_hand(
    vm: DiskVm, disk: Disk, guide: Guide, number: str, metadata: str
) -> None:
    create = f"mdadm -q --create /dev/md0 --run -l 1 -n 2 -e {metadata} ${{d}}{number} missing"
    layout = f"{_THREE if number else 'true'}; {create}; {mounted(EXT4, '/dev/md0')}"
    partition = partition_steps(guide, 3)
    resize = guide.take("resize2fs").replace("/dev/sda3", "/dev/md0")
    steps = partition if number else "", guide.take("mdadm"), resize

    follow_manual(vm, disk, layout, RefusedLayout.RAID, *steps)


def test_encrypted_disk_is_not_complete_before_its_file_system(vm: DiskVm, disk: Disk) -> None:
    encrypt = f"{LUKS_FORMAT} {LUKS} $d; cryptsetup open {LUKS} $d sda5_crypt"
    fill(vm, disk, f"{encrypt}; {mounted(EXT4, '/dev/mapper/sda5_crypt')}")
    assert grow(vm, disk, OLD)[0] == 0
    vm.resize(disk, NEW)
    grow(vm, disk, NEW)
    vm.sh("cryptsetup resize sda5_crypt")  # A boot does the same.

    assert grow(vm, disk, NEW)[0] == RefusedLayout.ENCRYPTED.value


def test_snapshot_is_a_failed_attempt_and_no_refused_layout(vm: DiskVm, disk: Disk) -> None:
    data = fill(vm, disk, INSTALLED["ubuntu-lvm"])
    vm.sh("lvcreate -q -s -L 32M -n before g/root")
    vm.resize(disk, NEW)

    run = whole_run(vm, disk)

    assert (run.state, run.refused) == (RunState.FAILED, ())
    assert run.error.endswith("has a snapshot.")
    vm.sh("lvm lvremove -y g/before")
    assert (grow(vm, disk, NEW)[0], checksum(vm)) == (0, data)


def test_run_works_with_the_programs_of_busybox(vm: DiskVm, disk: Disk) -> None:
    """Debian builds BusyBox without flock. So a wrapper refuses the options that it would lack."""
    fill(vm, disk, f"{CLOUD}; {mounted(EXT4, '${d}1')}")
    vm.resize(disk, NEW)
    applets = "sh awk grep sed tr tail readlink dd timeout sync setsid"
    vm.sh("mkdir -p /usr/local/bin")
    vm.sh(f"for name in {applets}; do ln -s /bin/busybox /usr/local/bin/$name; done")
    refuse = 'case $word in -[sxun]) ;; -*) exit 1 ;; *) exec /bin/flock "$@" ;; esac'
    send(vm, "/usr/local/bin/flock", f"#!/bin/sh\nfor word; do {refuse}; done\n")
    vm.sh("chmod +x /usr/local/bin/flock")
    try:
        run = whole_run(vm, disk, "PATH=/usr/local/bin:$PATH sh")
    finally:
        vm.sh("rm -r /usr/local")

    assert run.state is RunState.SUCCEEDED, run.error
    assert mounted_bytes(vm) > 0.9 * NEW
