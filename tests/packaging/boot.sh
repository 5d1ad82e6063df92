#!/bin/sh
# Process 1 of a throw-away machine: boot.sh DIRECTORY systemd|plain. machine.py creates the namespaces.
set -eu
[ $$ = 1 ] || { echo "boot.sh must run in new namespaces" >&2; exit 1; }
here=$(dirname "$0")

# Everything that the machine writes is in memory.
mount -t tmpfs -o mode=755 machine "$1/memory"
cd "$1/memory"
mkdir root upper work
mount --bind root root
# In a user namespace, only directories that exist in the upper layer can be written.
(cd upper && mkdir -p bin sbin local/bin lib/systemd/system lib/sysusers.d share/doc share/man/man1 \
    share/bash-completion/completions)
cp -r "$1/files/." root
cd root
mkdir -p usr proc sys dev/pts dev/shm run/systemd tmp root opt srv mnt old var/tmp var/backups var/log/apt \
    var/cache/apt/archives/partial var/lib/apt/lists/partial var/lib/dpkg/updates var/lib/prometheus
chmod 1777 tmp var/tmp var/lib/prometheus
options=lowerdir=/usr,upperdir=../upper,workdir=../work
[ "$2" = systemd ] || options=$options,userxattr
mount -t overlay -o "$options" usr usr
# In a Docker image, this file forbids packages to start and stop their services.
[ ! -e usr/sbin/policy-rc.d ] || rm usr/sbin/policy-rc.d
for name in bin sbin lib lib64; do ln -s "usr/$name" "$name"; done
for name in alternatives ld.so.cache os-release manpath.config groff ssl/certs/ca-certificates.crt; do
    [ ! -e "/etc/$name" ] || cp -rP --parents "/etc/$name" .
done

mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t tmpfs -o mode=755 dev dev
mkdir dev/pts dev/shm
for name in null zero full random urandom tty; do
    touch "dev/$name"
    mount --bind "/dev/$name" "dev/$name"
done
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
ip link set lo up

if [ "$2" = plain ]; then
    mkdir run/systemd/system
    for name in systemctl journalctl; do mount --bind -o ro "$here/systemctl.sh" "usr/bin/$name"; done
fi
pivot_root . old
cd /
umount --lazy /old

if [ "$2" = plain ]; then
    echo ready
    read -r _ # until the test ends
    exit
fi
mount -t sysfs -o ro sys /sys
mount -t cgroup2 cgroup /sys/fs/cgroup
mount --make-rshared / # for credentials
echo ready
# No generators, and only the units of throw-away.target: nothing may configure the real hardware.
exec env container=test SYSTEMD_GENERATOR_PATH=/none \
    setpriv --bounding-set=-audit_control,-audit_read,-sys_module,-sys_rawio,-sys_time,-syslog \
    /lib/systemd/systemd --unit=throw-away.target
