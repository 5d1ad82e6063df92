#!/bin/sh
# Mount one disk, now and at each boot. Run as root in a VM of PVE.
#
#   mount_disk.sh SLOT SERIAL PATH [ext4|xfs]
#
# Only with a type, a blank disk is formatted.
# Each check comes before the first change. Each step is skipped if it is done already.
set -u
umask 022
export LC_ALL=C
slot=$1 serial=$2 path=$3 new_type=${4:-}
edge=$((8 * 1024 * 1024)) # So many bytes at the start and at the end of a blank disk are zeros.
new_folders=/var/lib/qlop-runs/new # Has a file for each new file system until it has its owner.
# With nofail alone, systemd starts services before the mount.
with_systemd=defaults,nofail,x-systemd.before=local-fs.target
short_wait=,x-systemd.device-timeout=30s # Version 1.5.0 added this. A slow boot needs longer.

. "$(dirname "$0")/find_disk.sh"

fail() {
    printf '%s is not mounted: %s.\n' "$slot" "$*"
    exit 1
}

# Print the first folder at which the device is mounted. With --fstab, look into that file.
folder_of_device() { find_folder -S "$device" "$@" 2> /dev/null; }
has_path() { findmnt -M "$path" "$@" > /dev/null 2>&1; }
is_empty() { test -d "$path" && names=$(ls -A "$path") && test -z "$names"; }
superblock_has() { dumpe2fs -h "$device" 2> /dev/null | grep -q "^Filesystem $1:.*$2"; }
reload_fstab() { test ! -d /run/systemd/system || systemctl daemon-reload; }

# Succeed for a line of fstab that qlop has written for the path, and that nobody has edited.
is_own_line() {
    case $1 in
    UUID=*" $field "*" $with_systemd 0 "[02] | UUID=*" $field "*" $with_systemd$short_wait 0 "[02]) ;;
    *) return 1 ;;
    esac
}

# Print the source of the line for the path, if it is the only one and is from qlop.
own_source() {
    test "$(findmnt --fstab -n -M "$path" 2> /dev/null | wc -l)" = 1 || return
    while IFS= read -r line || test -n "$line"; do
        ! is_own_line "$line" || { echo "${line%% *}" && return; }
    done < /etc/fstab
    return 1
}

# No disk has the file system of qlop's line, as after a restore that has left the disk out.
has_dead_line() {
    source=$(own_source) || return
    blkid -c /dev/null -t "$source" > /dev/null
    test $? = 2
}

# Print a file in which the kernel says that it gives the disk to others. These drivers have no
# process, and most of them don't lock the disk: LIO, the NVMe target, SCST, and loop devices.
find_server() {
    numbers=$(stat -L -c %t:%T "$disk" "$device")
    for file in /sys/kernel/config/target/core/*/*/info \
        /sys/kernel/config/target/core/*/*/udev_path \
        /sys/kernel/config/nvmet/subsystems/*/namespaces/*/device_path \
        /sys/kernel/scst_tgt/devices/*/filename /sys/block/loop*/loop/backing_file; do
        test -f "$file" || continue
        names=$(grep '^/' "$file"; grep -o '/[^ ]*' "$file")
        printf '%s\n' "$names" | while IFS= read -r name; do
            test ! -b "$name" || stat -L -c %t:%T "$name"
        done | grep -q -x -F "$numbers" && echo "$file" && return
    done
    return 1
}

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
        ! has_path --fstab || has_dead_line || fail "/etc/fstab has another device for $path"
        other=$(folder_of_device --fstab) && fail "/etc/fstab has $device at $other"
    fi
    ! has_path -S "$device" || return 0
    ! has_path || fail "another file system is mounted at $path"
    other=$(folder_of_device) && fail "$device is in use at $other, and qlop never unmounts"
    check_unused
    # The kernel would mount it. e2fsck leaves this mark when it gives up at a boot.
    ! superblock_has state 'with errors' ||
        fail "the file system on $device has errors. Take a snapshot or a backup, then run: e2fsck $device"
    test ! -e "$path" || is_empty || fail "$path is not an empty folder"
}

# A second mount would destroy a file system that the VM gives to another machine, as with iSCSI.
# Only ext3 and ext4 show on the disk that they are mounted.
check_unused() {
    server=$(find_server) &&
        fail "the kernel gives $disk to another machine or device, see $server. End that, or remove the path"
    ! is_open_for_writing ||
        fail "a program has $device open for writing, as an iSCSI server has. Stop it, or remove the path"
    # After a crash of this VM, its own disk has the same mark. A boot would mount it too.
    ! own_source > /dev/null || ! has_path --fstab -S "$device" || return 0
    superblock_has features needs_recovery || return 0
    fail "another machine has mounted $device, or has crashed with it. If none uses it, run: e2fsck $device"
}

# A person may have added options to the line. The status of mount says little: with nofail,
# it may succeed without mounting, and it fails if systemd was faster.
mount_device() {
    if has_path --fstab -S "$device"; then mount "$path"; else mount -t "$type" "$device" "$path"; fi
    has_path -S "$device"
}

# The folder below the mount stays locked. What a program wrote there would be hidden later.
mount_on_locked_folder() {
    mkdir -p "$path" || fail "the folder $path can't be created"
    chattr +i "$path" 2> /dev/null
    is_empty || { chattr -i "$path" 2> /dev/null; fail "$path is not an empty folder"; }

    # An older systemd unmounts a folder at once if the line that it has loaded names a lost disk.
    ! has_dead_line || write_fstab
    reload_fstab
    mount_device && return 0
    has_path --fstab || chattr -i "$path" 2> /dev/null
    fail "mount has failed for $device"
}

format() {
    by_hand="If it has no data, run: mkfs.${new_type:-ext4} $disk"
    test -n "$new_type" ||
        fail "$disk has no file system, and qlop formats only its own new disks. $by_hand"
    ! has_path --fstab || has_dead_line ||
        fail "$disk has no file system, but /etc/fstab has a line for it"
    has_zeros_at 0 && has_zeros_at $(($(bytes_of "$disk") - edge)) ||
        fail "$disk has no file system, but it is not blank. $by_hand"
    need "mkfs.$new_type"
    rights=$(stat -c '%u:%g %a' "$path" 2> /dev/null)
    mkdir -p "$path" || fail "the folder $path can't be created"

    # The note comes first, so that the next run finds it if this one is interrupted.
    uuid=$(cat /proc/sys/kernel/random/uuid)
    mkdir -p $new_folders && echo "$rights" > "$new_folders/$uuid" && sync "$new_folders/$uuid" ||
        fail "$new_folders can't be written"
    case $new_type in xfs) set -- -m "uuid=$uuid" ;; *) set -- -U "$uuid" ;; esac
    "mkfs.$new_type" -q "$@" "$disk" || fail "mkfs.$new_type has failed for $disk"
    type=$new_type
}

# A new file system gets the owner and mode of the folder that it hides, unless a person was faster.
finish_new_file_system() {
    test -f "$new_folders/$uuid" || return 0
    read -r owner mode < "$new_folders/$uuid"
    case $(stat -c '%u:%g %a' "$path") in
    '0:0 755' | "$owner 755")
        test -z "$owner" || { chown "$owner" "$path" && chmod "$mode" "$path"; } ||
            fail "$path has not got the owner $owner and the mode $mode"
        ;;
    esac
    restorecon "$path" 2> /dev/null # SELinux locks programs out without a label.
    sync "$path" && rm "$new_folders/$uuid"
}

# Print fstab as it should be. Only qlop's own line for the path changes.
new_fstab() {
    while IFS= read -r line || test -n "$line"; do
        if is_own_line "$line"; then
            case $line in
            "UUID=$uuid "*"$short_wait "*) line=${line%"$short_wait "*}${line##*"$short_wait"} ;;
            "UUID=$uuid "*) ;;
            *) line="# $line" ;;
            esac
        fi
        printf '%s\n' "$line" || return
    done < "$fstab"
    ! has_path --fstab -S "$device" || return 0
    case $type in ext*) pass=2 ;; *) pass=0 ;; esac
    options=defaults,nofail
    test ! -d /run/systemd/system || options=$with_systemd
    printf 'UUID=%s %s %s %s 0 %s\n' "$uuid" "$field" "$type" $options $pass
}

# The file is replaced as a whole, so a full disk or a crash leaves no half line.
write_fstab() {
    fstab=$(readlink -m /etc/fstab)
    test -e "$fstab" || touch "$fstab"
    wanted=$(new_fstab) && test "$wanted" = "$(cat "$fstab")" && return
    cp -p "$fstab" "$fstab.qlop" && new_fstab > "$fstab.qlop" && sync "$fstab.qlop" &&
        mv "$fstab.qlop" "$fstab" || fail "/etc/fstab can't be written"
    reload_fstab
}

need blockdev blkid findmnt mount sha256sum sed stat
field=$(printf %s "$path" | sed 's/\\/\\134/g; s/ /\\040/g')
find_disk
find_content
check_path
test -n "$type" || format

uuid=$(probe UUID "$device")
test -n "$uuid" && test "$(blkid -c /dev/null -o device -t "UUID=$uuid")" = "$device" ||
    fail "the file system on $device has no UUID, or another disk has the same"
has_path -S "$device" || mount_on_locked_folder
finish_new_file_system
write_fstab
finish "$device ($type) is mounted"
