#!/bin/sh
# Mount one disk, now and at each boot. Run as root in a VM of PVE.
#
#   mount_disk.sh SLOT SERIAL PATH [ext4|xfs]
#
# Only with the last argument, a blank disk is formatted. Each check comes before the first change.
# Each step is skipped if it is done already.
set -u
umask 022
export LC_ALL=C
slot=$1 serial=$2 path=$3 new_type=${4:-}
edge=$((8 * 1024 * 1024)) # So many bytes at the start and at the end of a blank disk are zeros.

. "$(dirname "$0")/find_disk.sh"

fail() {
    printf '%s is not mounted: %s.\n' "$slot" "$*"
    exit 1
}

# Print the first folder at which the device is mounted. With --fstab, look into that file.
folder_of_device() { find_folder -S "$device" "$@" 2> /dev/null; }
has_path() { findmnt -M "$path" "$@" > /dev/null 2>&1; }
is_empty() { test -d "$path" && names=$(ls -A "$path") && test -z "$names"; }

# udev and multipathd only read.
is_open_for_writing() {
    ls -l /proc/[0-9]*/fd 2> /dev/null | grep -q -E "^l.w.* -> ($disk|$device)\$"
}

# A read error gives another checksum.
has_zeros_at() {
    found=$(dd if="$disk" bs=1M iflag=skip_bytes,count_bytes skip="$1" count=$edge 2> /dev/null | sha256sum)
    test "$found" = "$(head -c $edge /dev/zero | sha256sum)"
}

# Set device to the disk or its only partition. Set type to its content, or to nothing if it is blank.
find_content() {
    device=$disk
    for part in "/sys/block/${disk##*/}/${disk##*/}"*; do
        test -e "$part/partition" || continue
        test "$device" = "$disk" || fail "$disk has several partitions"
        device=/dev/${part##*/}
    done
    test -z "$(ls "/sys/class/block/${device##*/}/holders")" ||
        fail "$device is in use by LVM, RAID or encryption"
    type=$(probe TYPE "$device")
    test "$device" = "$disk" || test -z "$(probe TYPE "$disk")" ||
        fail "$disk has both a partition and a signature of its own"
    case $type in
    ext2 | ext3 | ext4 | xfs | btrfs) ;;
    '')
        blkid -p "$disk" > /dev/null 2>&1
        test $? = 2 && test "$device" = "$disk" ||
            fail "$disk has a partition table or unclear signatures, and no file system"
        ;;
    *) fail "$device has $type, not ext4, XFS or Btrfs" ;;
    esac
}

# The path and the device must be free, or belong to each other already.
check_path() {
    test "$(readlink -m "$path")" = "$path" || fail "$path has a symbolic link in it"
    if ! has_path --fstab -S "$device"; then
        ! has_path --fstab || fail "/etc/fstab has another device for $path"
        other=$(folder_of_device --fstab) && fail "/etc/fstab has $device at $other"
    fi
    ! has_path -S "$device" || return 0
    ! has_path || fail "another file system is mounted at $path"
    other=$(folder_of_device) && fail "$device is in use at $other, and qlop never unmounts"
    check_unused
    test ! -e "$path" || is_empty || fail "$path is not an empty folder"
}

# A second mount would destroy a file system that the VM gives to another machine, as with iSCSI.
# Only ext3 and ext4 show on the disk that they are mounted.
check_unused() {
    test -z "$type" || ! is_open_for_writing ||
        fail "a program has $device open for writing, as an iSCSI server has. Stop it, or remove the path"
    dumpe2fs -h "$device" 2> /dev/null | grep -q '^Filesystem features:.*needs_recovery' || return 0
    fail "another machine has mounted $device, or has crashed with it. If none uses it, run: e2fsck $device"
}

# The folder below the mount stays locked. What a program wrote there would be hidden later.
mount_on_locked_folder() {
    mkdir -p "$path" || fail "the folder $path can't be created"
    chattr +i "$path" 2> /dev/null
    is_empty && mount -t "$type" "$device" "$path" && return 0
    chattr -i "$path" 2> /dev/null
    is_empty || fail "$path is not an empty folder"
    fail "mount has failed for $device"
}

format() {
    by_hand="If it has no data, run: mkfs.${new_type:-ext4} $disk"
    test -n "$new_type" ||
        fail "$disk has no file system, and qlop formats only its own new disks. $by_hand"
    ! has_path --fstab || fail "$disk has no file system, but /etc/fstab has a line for it"
    has_zeros_at 0 && has_zeros_at $(($(bytes_of "$disk") - edge)) ||
        fail "$disk has no file system, but it is not blank. $by_hand"
    need "mkfs.$new_type"
    mkdir -p "$path" || fail "the folder $path can't be created"
    "mkfs.$new_type" -q "$disk" || fail "mkfs.$new_type has failed for $disk"
    type=$new_type is_new=yes
}

# The file is replaced as a whole, so a full disk or a crash leaves no half line.
add_to_fstab() {
    field=$(printf %s "$path" | sed 's/\\/\\134/g; s/ /\\040/g')
    case $type in ext*) pass=2 ;; *) pass=0 ;; esac
    options=defaults,nofail # With nofail alone, systemd starts services before the mount.
    test ! -d /run/systemd/system ||
        options=$options,x-systemd.before=local-fs.target,x-systemd.device-timeout=30s
    fstab=$(readlink -m /etc/fstab)
    touch "$fstab" && cp -p "$fstab" "$fstab.qlop" &&
        { test -z "$(tail -c 1 "$fstab")" || echo >> "$fstab.qlop"; } &&
        printf 'UUID=%s %s %s %s 0 %s\n' "$uuid" "$field" "$type" $options $pass >> "$fstab.qlop" &&
        sync "$fstab.qlop" && mv "$fstab.qlop" "$fstab" || fail "/etc/fstab can't be written"
    test ! -d /run/systemd/system || systemctl daemon-reload
}

need blockdev blkid findmnt mount sha256sum sed
find_disk
find_content
check_path
is_new=no
test -n "$type" || format

uuid=$(probe UUID "$device")
test -n "$uuid" && test "$(blkid -c /dev/null -o device -t "UUID=$uuid")" = "$device" ||
    fail "the file system on $device has no UUID, or another disk has the same"
has_path -S "$device" || mount_on_locked_folder
test $is_new = no || restorecon "$path" 2> /dev/null # SELinux locks programs out without a label.
has_path --fstab || add_to_fstab
finish "$device ($type) is mounted"
