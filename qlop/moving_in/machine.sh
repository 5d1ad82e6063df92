# The steps of `qlop copy-server` on the source and in the guest: sh machine.sh FUNCTION [ARGUMENT...]
# Each function may run twice. To put a source into service again by hand: sh machine.sh back
set -eu
export LC_ALL=C PATH="/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
cd /
umask 022
folder=/var/lib/qlop-copy
units=/etc/systemd/system
address_unit=qlop-copy-address.service

fail() {
    echo "$*" >&2
    exit 1
}

# Write the input to a file, completely or not at all.
save() {
    mkdir -p "${1%/*}"
    cat > "$1.part"
    sync "$1.part"
    mv "$1.part" "$1"
    sync "${1%/*}"
}

# ---- Reading ----

facts() {
    (. /etc/os-release && echo "system $ID ${VERSION_ID:-} $(uname -m)")
    echo "connection $SSH_CONNECTION"
    cat /sys/class/net/*/address | grep '[1-9a-f]' | sed 's/^/mac /'
    ip -o -4 address | sed 's/^[0-9]*:/address/'
    findmnt -rn -o FSTYPE,TARGET | sed 's/^/mount /'
    findmnt --fstab -rn -o FSTYPE,TARGET | sed 's/^/fstab /'
    for name in rsync systemctl pg_dump mariadb-dump; do
        if command -v $name > /dev/null; then echo "program $name"; fi
    done
    if arping -V 2>&1 | grep -q iputils; then echo "program arping"; fi
    if rsync -@-1 --version > /dev/null 2>&1; then echo "program rsync-nanoseconds"; fi
    if rsync --zc=zstd --version > /dev/null 2>&1 && rsync --version | grep -q " zstd"; then echo "program rsync-zstd"; fi
    for name in id used; do
        if [ -e $folder/$name ]; then echo "$name $(cat $folder/$name)"; fi
    done
    for unit; do
        if systemctl is-active --quiet "$unit"; then echo "active $unit"; fi
    done
    database_processes | sed 's/^/process /'
}

# Print the name and the id of the main process of each database server.
database_processes() {
    cat /proc/[0-9]*/stat 2> /dev/null | awk '
        $3 != "Z" && $2 ~ /^\((postgres|postmaster|mariadbd|mysqld|mongod|sqlservr|firebird)\)$/ {
            name[$1] = substr($2, 2, length($2) - 2); parent[$1] = $4
        }
        END { for (id in name) if (!(parent[id] in name)) print name[id], id }'
}

real_folders() {
    for path; do
        if [ -d "$path" ] && [ "$(readlink -f "$path")" = "$path" ]; then echo "$path"; fi
    done
}

# Print the first files with content that rsync finds with these arguments.
some_files() {
    found=$(rsync -rRn --min-size=1 --ignore-missing-args --out-format='file /%n' "$@" /run/qlop-copy-none/)
    printf '%s\n' "$found" | sed -n 's|^file /*\(/.*[^/]\)$|\1|p' | sed -n 1,5p
}

# Print the kind, number and name of each owner of the files that rsync finds with these arguments.
owners() {
    rsync -rlogRn --numeric-ids --out-format='owner %U %G' "$@" /run/qlop-copy-none/ |
        awk '$1 == "owner" && !seen[$0]++ { print "passwd", $2; print "group", $3 }' | sort -u |
        while read -r kind id; do echo "$kind $id $(getent "$kind" "$id" | cut -d: -f1)"; done
}

# Each argument is a line of `owners`. Print those that this machine lacks, and who has their number.
missing_owners() {
    printf '%s\n' "$@" | while read -r kind id name; do
        if [ -n "$kind" ] && { [ -z "$name" ] || ! getent "$kind" "$name" > /dev/null; }; then
            echo "$kind:$id:$name:$(getent "$kind" "$id" | cut -d: -f1)"
        fi
    done
}

require_free() {
    arping -q -D -c 1 -w 2 -I "$1" "${2%/*}" || fail "Address ${2%/*} is in use."
}

# ---- Files ----

# Run rsync. Its remote command and its protocol use the input and output of this script.
send() {
    exec rsync --blocking-io \
        -e 'sh -c "echo $* >&4; exec 5<&0 2>&-; cat <&5 >&4 & exec cat <&3 4>&-"' "$@" 3<&0 4>&1 >&2 < /dev/null
}

receive() {
    read -r command
    exec flock -w 600 /run/qlop-copy.lock $command
}

claim() {
    mkdir -p -m 700 $folder
    printf '%s' "$2" | save $folder/machine.sh
    echo "$1" | save $folder/id
}

forget_use() {
    rm -f $folder/used
}

note_use() {
    # findmnt writes unusual bytes of a path as \xNN, which the printf of coreutils reads.
    findmnt -rn -o TARGET -t ext3,ext4,xfs,btrfs,zfs | xargs -r -d '\n' printf '%b\0' | xargs -r -0 sync -f
    date | save $folder/used
}

# Record the files, accounts and packages of the new guest, such as its agent and cloud-init.
keep_system() {
    [ ! -e $folder/passwd ] || return 0
    for top in /etc /home; do
        find $top -mindepth 1 -printf '- /%P\n' | save $top/.qlop-copy-keep
    done
    find /var -xdev -mindepth 1 -maxdepth 3 -type d -printf '- /%P\n' | save /var/.qlop-copy-keep
    for file in /var/lib/dpkg/status /etc/group /etc/shadow /etc/passwd; do
        if [ -e $file ]; then save "$folder/${file##*/}" < $file; fi
    done
}

# Add the recorded accounts and packages that the source does not have.
merge_system() {
    awk -F: 'NR == FNR { has[$1]; next } !($1 in has)' /etc/group $folder/group |
        while IFS=: read -r name _ id _; do
            groupadd -g "$id" "$name" 2> /dev/null || groupadd -r "$name"
        done
    awk -F: 'NR == FNR { has[$1]; next } !($1 in has)' /etc/passwd $folder/passwd |
        while IFS=: read -r name _ id group _ home shell; do
            group=$(awk -F: -v id="$group" '$3 == id { print $1; exit }' $folder/group)
            others=$(grep -E "[:,]$name(,|\$)" $folder/group | cut -d: -f1 | paste -sd,)
            set -- -r -M -g "$group" -G "$others" -d "$home" -s "$shell" "$name"
            useradd -u "$id" "$@" 2> /dev/null || useradd "$@"
            grep "^$name:" $folder/shadow | cut -d: -f1,2 | chpasswd -e
            case $home in /home/?*) [ ! -d "$home" ] || chown -hR "$name:" "$home" ;; esac
        done
    if [ -e $folder/status ]; then
        merged=$(awk -v RS= -v ORS='\n\n' 'NR == FNR { has[$2]; print; next } !($2 in has)' \
            /var/lib/dpkg/status $folder/status)
        printf '%s\n\n' "$merged" | save /var/lib/dpkg/status
    fi
}

prepare_reboot() {
    ldconfig
    touch /run/qlop-copy-reboot
}

has_rebooted() {
    [ ! -e /run/qlop-copy-reboot ] || fail "The reboot has not begun."
}

# ---- Units ----

# Stop units. They stay stopped after a reboot.
hold() {
    for unit; do
        grep -qsxF "$unit" $folder/held || echo "$unit" >> $folder/held
        sync $folder/held
        printf '# Stopped by qlop copy-server: see %s\n[Unit]\nConditionPathExists=!%s\n' \
            $folder/machine.sh "$units/$unit.d/qlop-copy.conf" | save "$units/$unit.d/qlop-copy.conf"
    done
    systemctl daemon-reload
    failed=
    for unit; do
        systemctl stop "$unit" || ! systemctl is-active --quiet "$unit" || failed="$failed $unit"
    done
    [ -z "$failed" ] || fail "These units do not stop:$failed."
}

# Start the units that exist. One failure does not keep the others from starting.
release() {
    for unit; do
        rm -f "$units/$unit.d/qlop-copy.conf"
        rmdir "$units/$unit.d" 2> /dev/null || true
    done
    systemctl daemon-reload
    failed=
    for unit; do
        if systemctl cat "$unit" > /dev/null 2>&1; then
            systemctl start "$unit" || failed="$failed $unit"
        fi
    done
    [ -z "$failed" ] || fail "These units do not start:$failed."
}

release_all() {
    [ ! -e $folder/held ] || release $(tac $folder/held)
    rm -f $folder/held
}

# ---- Addresses ----

has_address() {
    ip -o -4 address show dev "$1" | grep -qF " ${2%/*}/"
}

add_address() {
    if has_address "$1" "$2"; then return; fi
    require_free "$1" "$2"
    ip address replace "$2" brd + dev "$1"
    announce "$1" "$2"
}

# One packet only: a later one could announce an address that an undo has removed meanwhile.
announce() {
    if has_address "$1" "$2"; then arping -q -U -c 1 -I "$1" "${2%/*}" < /dev/null > /dev/null 2>&1 & fi
}

# The kernel also deletes the routes with this source address, so they are added again.
remove_address() {
    has_address "$1" "$2" || return 0
    echo 1 > "/proc/sys/net/ipv4/conf/$1/promote_secondaries"
    routes=$(ip -4 route show dev "$1" | sed -n "s/ src ${2%/*} / /p" | grep -v 'proto kernel' || true)
    ip address del "$2" dev "$1"
    echo "$routes" | while read -r route; do
        [ -z "$route" ] || ip route replace $route dev "$1"
    done
}

# A clone of this machine has another MAC address, and takes no address.
apply_addresses() {
    read -r device mac added removed < $folder/addresses
    [ "$(cat "/sys/class/net/$device/address")" = "$mac" ] || return 0
    # After a boot, the network configuration of the machine comes first.
    ip -o -4 address show dev "$device" | grep -q . || return 0
    add_address "$device" "$added"
    [ -z "$removed" ] || remove_address "$device" "$removed"
}

# The network configuration is unchanged, so a reboot or a network manager may undo the addresses.
keep_addresses() {
    while true; do
        for _ in 1 2 3 4 5; do
            sh $folder/machine.sh apply_addresses || true
            sleep 2
        done
        # A source that boots has its old address for a moment, and routers remember that.
        read -r device _ added _ < $folder/addresses
        announce "$device" "$added"
    done
}

# Arguments: device, address to add, and perhaps an address to remove.
set_addresses() {
    echo "$1 $(cat "/sys/class/net/$1/address") $2 ${3:-}" | save $folder/addresses
    save $units/$address_unit << END
[Unit]
Description=Addresses that qlop copy-server has moved
After=network.target
[Service]
ExecStart=/bin/sh $folder/machine.sh keep_addresses
Restart=always
[Install]
WantedBy=multi-user.target
END
    systemctl daemon-reload
    systemctl stop $address_unit
    apply_addresses
    systemctl enable --now $address_unit
}

remove_address_unit() {
    [ -e $units/$address_unit ] || return 0
    systemctl daemon-reload
    systemctl disable --now $address_unit
    rm $units/$address_unit
    systemctl daemon-reload
}

remove_added_address() {
    remove_address_unit
    [ -e $folder/addresses ] || return 0
    read -r device _ added _ < $folder/addresses
    remove_address "$device" "$added"
    rm $folder/addresses
}

# Give the source its address again, and start its units.
back() {
    removed=
    [ ! -e $folder/addresses ] || read -r device _ _ removed < $folder/addresses
    if [ -n "$removed" ]; then
        require_free "$device" "$removed"
        remove_address_unit
        add_address "$device" "$removed"
    fi
    release_all
    [ -z "$removed" ] || announce "$device" "$removed"
}

clean_source() {
    remove_added_address
    rm -rf $folder
}

"$@"
