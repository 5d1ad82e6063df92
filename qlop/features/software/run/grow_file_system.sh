#!/bin/sh
# Grow the file system at the end of one disk, while it is mounted. Run as root in a VM of PVE.
#
#   grow_file_system.sh SLOT BYTES [SERIAL]
#
# Each check comes before the first change. Each step is skipped if it is done already.
set -u
export LC_ALL=C LVM_SUPPRESS_FD_WARNINGS=1
slot=$1 wanted=$2 serial=${3:-}
slack=$((32 * 1024 * 1024)) # Partition tables, LVM and file systems leave a few MiB unused.

. "$(dirname "$0")/find_disk.sh"

fail() {
    printf '%s did not grow: %s.\n' "$slot" "$*"
    exit 1
}

lvm_says() { "$@" --noheadings --nosuffix --units b | tr -d ' '; }
# LVM saves its old state in /etc first. That fails if the system disk is full.
lvm_does() { "$@" || "$@" --config 'backup { archive = 0 backup = 0 }'; }

check_size() {
    rescan=/sys/block/${disk##*/}/device/rescan
    test ! -e "$rescan" || echo 1 > "$rescan"
    test "$(bytes_of "$disk")" -ge "$wanted" || fail "the VM sees the old size of $disk"
}

# Set device to the partition that lies last, or to the disk. Set room to the bytes behind it.
find_device() {
    device=$disk number='' start=0 room=0
    for part in "/sys/block/${disk##*/}/${disk##*/}"*; do
        test -e "$part/start" && test "$(cat "$part/start")" -gt "$start" || continue
        device=/dev/${part##*/} number=$(cat "$part/partition") start=$(cat "$part/start")
    done
    test -z "$number" || room=$(($(bytes_of "$disk") - start * 512 - $(bytes_of "$device")))
}

# End without a change. This is a failure only if there may be room to grow into.
leave() {
    test "$is_full" = yes || fail "$*"
    finish "$disk has no unused space at its end"
}

check_partition() {
    need sfdisk partx
    case $(probe PTTYPE "$disk") in
    gpt) ;;
    dos)
        test "$number" -le 4 || fail "$device is a logical partition"
        test "$(bytes_of "$disk")" -le $((1 << 41)) || fail "an MBR partition table ends at 2 TiB"
        ;;
    *) fail "the partition table of $disk is neither GPT nor MBR" ;;
    esac
}

# Set volume to the only logical volume of the physical volume.
find_logical_volume() {
    need pvs lvs pvresize lvextend
    used=$(lvm_says pvs -o pv_size "$device") && test -n "$used" || fail "LVM can't read $device"
    is_full=no
    test $(($(bytes_of "$device") + room - used)) -gt $slack || is_full=yes

    group=$(lvm_says pvs -o vg_name "$device")
    test -n "$group" || leave "$device is in no volume group"
    count=$(lvm_says pvs -o lv_count "$device")
    test "$count" = 1 || leave "the volume group $group has $count logical volumes"
    layout=$(lvm_says lvs -o lv_layout "$group")
    test "$layout" = linear || leave "the logical volume in $group is $layout"
    volume=$(lvm_says lvs -o lv_path "$group")
    mapped=dm-$(lvm_says lvs -o lv_kernel_minor "$group")
    test -e "/sys/class/block/${device##*/}/holders/$mapped" ||
        leave "$volume is not active on $device"
}

# Set type and folder. Only a mounted file system grows without a check of its consistency.
check_file_system() {
    type=$(probe TYPE "$volume")
    case $type in
    ext3 | ext4) program=resize2fs ;;
    xfs) program=xfs_growfs ;;
    btrfs) program=btrfs ;;
    *) leave "$volume lies last on the disk and has ${type:-no file system}, not ext4, XFS or Btrfs" ;;
    esac
    folder=$(find_folder -O rw -S "$volume")
    test -n "$folder" || leave "$volume is not mounted for writing"
    need $program
    if test "$type" = btrfs; then
        member=$(btrfs filesystem show --raw "$folder" | awk '$1 == "devid" { print $2 }')
        test "$member" -gt 0 2> /dev/null || leave "the Btrfs on $volume has several devices"
    fi
}

file_system_bytes() {
    case $type in
    ext*) dumpe2fs -h "$volume" 2> /dev/null |
        awk '/^Block count:/ { n = $3 } /^Block size:/ { printf "%.0f", n * $3 }' ;;
    xfs) xfs_growfs -n "$folder" | awk -F '[=, ]+' '$1 == "data" { printf "%.0f", $3 * $5 }' ;;
    btrfs) btrfs filesystem show --raw "$folder" | awk '$1 == "devid" { print $4 }' ;;
    esac
}

fills_volume() {
    size=$(file_system_bytes)
    test $(($(bytes_of "$volume") - ${size:-0})) -le $slack
}

# Only the end of the partition moves. The output keeps the old table.
grow_partition() {
    sfdisk --dump "$disk" || fail "sfdisk can't read the partition table of $disk"
    echo ',+' | sfdisk --quiet --no-reread --no-tell-kernel --wipe never --wipe-partitions never \
        -N "$number" "$disk" || fail "sfdisk could not grow $device"
    partx --update --nr "$number" "$disk"
    find_device
    test $room -le $slack || fail "$device has not grown to the end of the disk"
}

grow_logical_volume() {
    test $is_full = yes || lvm_does pvresize "$device" || fail "pvresize has failed for $device"
    test "$(lvm_says pvs -o pv_free "$device")" -gt $slack || return 0
    lvm_does lvextend -l +100%PVS "$volume" "$device" || fail "lvextend has failed for $volume"
}

grow_file_system() {
    case $type in
    ext*) resize2fs "$volume" ;;
    xfs) xfs_growfs -d "$folder" ;;
    btrfs) btrfs filesystem resize "$member:max" "$folder" ;;
    esac
}

need blockdev blkid findmnt awk
find_disk
check_size
find_device
content=$(probe TYPE "$device") volume=$device is_full=no
case $number/$content in
/ | /swap) finish "$disk has no file system" ;;
/*) ;;
*) test $room -gt $slack || is_full=yes ;;
esac

test "$content" != LVM2_member || find_logical_volume
check_file_system
if test $room -gt $slack; then
    check_partition
    grow_partition
fi
test "$content" != LVM2_member || grow_logical_volume
fills_volume || grow_file_system

fills_volume || fail "the file system on $folder has not grown"
finish "$folder fills $volume, with $((size / 1024 / 1024)) MiB"
