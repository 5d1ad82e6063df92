"""Changes that were made by hand during the recordings."""

from collections.abc import Mapping

_FAILS = "fault task-fails times=all"

_SPOILS = "fault task-spoiled"

_NO_QEMU = "start failed: QEMU exited with code 1"

_DUMP_210 = "UPID:pve1:00003E9F:0009FC9D:6B050C53:vzdump:210:root@pam!test:"

_GUEST_401 = (
    "name=ha401 memory=192 serial0=socket kvm=0 boot=order=scsi0"
    " scsi0=shared:401/vm-401-disk-0.raw,size=64M"
)
"""The recording does not show this disk. It is shared, because the VM starts after a recovery."""
_GUEST_420 = "hostname=ct420 memory=128 arch=amd64 rootfs=shared:420/vm-420-disk-0.raw,size=1G"

_GUEST_404 = (
    "name=liv404 memory=192 kvm=0 agent=1 serial0=socket "
    "boot=order=scsi0 scsi0=local:404/vm-404-disk-0.qcow2,size=64M "
    "net0=virtio=BC:24:11:00:04:04,bridge=vmbr0"
)

_TEMPLATE_9000 = (
    "make qemu 9000 pve1 name=lab-template template=1 agent=1 ostype=l26 cores=1 memory=256 "
    "boot=order=scsi0;net0 scsihw=virtio-scsi-single serial0=socket tags=template "
    "scsi0=nas:9000/base-9000-disk-0.qcow2,size=48M net0=virtio=BC:24:11:00:90:00,bridge=vmbr0 "
    "smbios1=uuid=00000000-0000-4000-8000-000000009000 "
    "vmgenid=00000000-0000-4000-8000-000000009001 meta=creation-qemu=10.0.2,ctime=1797491904"
)

_TEMPLATE_9100 = (
    "make lxc 9100 pve1 hostname=lab-ct cores=1 memory=64 swap=512 arch=amd64 ostype=alpine "
    "unprivileged=1 template=1 tags=template rootfs=nas:9100/base-9100-disk-0.raw,size=102M"
)

_GUEST_3002 = (
    "make lxc 3002 pve1 arch=amd64 hostname=bk-ct memory=64 onboot=1 ostype=alpine swap=512 "
    "net0=name=eth0,bridge=vmbr0,hwaddr=BC:24:11:30:02:00,ip=10.99.0.232/24,type=veth "
    "rootfs=nas:3002/vm-3002-disk-0.raw,size=1G tags=bk;prod unprivileged=1 description=mark"
)

_CLOUD_INIT = (
    "call PUT /nodes/pve3/qemu/3501/config ide2=nas:cloudinit&ciuser=ops&cipassword=secret&"
    "ipconfig0=ip%3D10.99.0.135/24,gw%3D10.99.0.1&nameserver=10.99.0.1&searchdomain=lab&"
    "sshkeys=ssh-ed25519%2520AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"
    "%2520a%2540b"
)

_GUEST_10008 = (
    "make lxc 10008 pve3 hostname=files memory=64 swap=512 arch=amd64 ostype=alpine tags=qlop "
    "rootfs=nas:10008/vm-10008-disk-0.raw,size=1G unprivileged=1"
)

_GUEST_10007 = (
    "make qemu 10007 pve2 name=edge memory=288 cores=1 tags=ha-test;qlop "
    "scsi0=nas:10007/vm-10007-disk-0.qcow2,size=48M"
)

_NO_SUCH_PROGRAM = 'fault 5xx route="POST *agent/exec" status=596 text="Broken pipe"'
"""The guests of this laboratory do not have ``/bin/true``."""

_ETC_PVE = "node%3Dpve1%2Cpath%3D%2Fetc%2Fpve"

_THE_OLD_3604 = "name=moved-run memory=256 scsi0=nas:3604/vm-3604-disk-0.qcow2,size=48M"

_DESTROYED_AFTER_RESTORES = (
    *(3001, 3002, 3003, 3004, 3010, 3011, 3012, 3013, 3015, 3021, 3022, 3023),
    *(3030, 3031, 3032, 3036, 3045, *range(3050, 3058)),
)

ACTS: Mapping[str, Mapping[int, tuple[str, ...]]] = {
    "daemon down": {20_000: ("node pve1 daemon down",)},
    "running vm": {
        9_000: ("image local:150/vm-150-state-suspend-2026-11-24.raw",),
        9_071: (f'{_SPOILS} task=qmsnapshot text="WARNINGS: 2"',),
        9_038: ("call PUT /nodes/pve1/qemu/150/config delete=net1",),
    },
    "stopped guests": {
        5_000: ("guest 102 set memory=256", "guest 102 unset scsi3 unused0"),
        5_102: ("lock 122 backup",),
        10_000: ("guest 200 destroy",),
        12_015: ("guest 160 destroy",),
    },
    "two nodes": {
        13_058: ("node cl2 proxy down",),
        13_064: ("node cl2 down", "wait 9"),
    },
    "guest os": {
        30_000: ("adopt 500", "guest 500 set cores=1 memory=256", "guest 500 unset description"),
        30_012: ("guest 212 destroy",),
        30_059: ("adopt 500", "guest 500 stop", "guest 500 agent hang"),
        30_070: ("guest 500 agent answer",),
        30_106: ("guest 500 stop", "lock 500 suspended"),
        30_109: (
            "adopt 500",
            "guest 500 stop",
            "guest 500 set cores=1 memory=256",
            "guest 500 unset lock vmstate runningmachine runningcpu running-nets-host-mtu",
        ),
        30_353: ("guest 500 crash",),
    },
    "containers": {
        32_084: ("guest 210 acpi deaf",),
        32_150: (
            "guest 210 acpi listen",
            f"call DELETE /nodes/pve1/tasks/{_DUMP_210}",
            "guest 210 crash",
            "unlock 210",
        ),
        32_166: ("guest 210 crash",),
        32_172: ("guest 210 crash",),
    },
    "ha": {
        31_000: (
            "guest 420 destroy",
            f"make qemu 401 cl1 {_GUEST_401}",
            "guest 302 set scsi0=local:302/vm-302-disk-0.qcow2,size=1G",
        ),
        31_057: ("guest 400 crash",),
        31_060: (f'{_FAILS} task=qmigrate vmid=400 seconds=4 text="migration problems"',),
        31_121: ("faults clear",),
        31_130: ("call DELETE /cluster/ha/resources/vm:400", "adopt 400"),
        31_160: (
            "call DELETE /cluster/ha/resources/vm:401",
            "call DELETE /cluster/ha/resources/vm:403",
        ),
        31_195: (f"make lxc 420 cl2 {_GUEST_420}", "guest 420 start"),
        31_209: (f'{_FAILS} task=qmstart vmid=402 seconds=0.4 text="{_NO_QEMU}"',),
        31_211: ("call PUT /cluster/ha/resources/vm:401 state=disabled",),
        31_223: ("call PUT /cluster/ha/resources/vm:401 state=started",),
        31_230: ("wait 12", "node cl1 maintenance on"),
        31_245: ("node cl1 maintenance off",),
        31_268: ("node cl1 down",),
        31_284: ("quorum force",),
    },
    "containers, two nodes": {
        32_291: (f'{_SPOILS} task=vzmigrate vmid=421 skip=0 text="migration problems" times=2',),
    },
    "log and tasks": {
        33_077: ("guest 450 set memory=80",),
        33_080: ("guest 450 set name=byhand",),
        33_088: ("guest 450 move cl2",),
        33_092: ("guest 450 move cl1",),
        33_098: ("volume local:450/vm-450-disk-0.qcow2 remove",),
        33_105: ("guest 450 set memory=72",),
        33_107: ("guest 450 unset scsi0",),
    },
    "agent": {
        45_000: (_TEMPLATE_9000, _TEMPLATE_9100, _GUEST_10008, "guest 10008 start"),
        45_187: (_CLOUD_INIT,),
        45_196: ("guest 3501 agent hang",),
    },
    "firewall": {
        43_000: (_TEMPLATE_9000, _TEMPLATE_9100),
        # The calls that made this set, alias and rule are not in the recording.
        43_188: (
            "call POST /nodes/pve1/qemu/3301/firewall/ipset name=ipfilter-net0",
            "call POST /nodes/pve1/qemu/3301/firewall/aliases name=me&cidr=192.0.2.9",
            "call POST /nodes/pve1/qemu/3301/firewall/rules type=out&action=ACCEPT&source=guest/me",
        ),
    },
    "missing guests": {
        46_000: (
            _TEMPLATE_9000,
            _TEMPLATE_9100,
            "call POST /access/users userid=qlop@pve",
            "image nas:import/lab.raw 50331648",
            "image nas:snippets/hook.pl 24",
        ),
        46_037: ("call DELETE /cluster/backup/rec-missing",),
        46_088: ("call DELETE /nodes/pve1/qemu/3602 purge=1&destroy-unreferenced-disks=1",),
        46_118: ("guest 3603 move pve2",),
        46_135: ("guest 3604 move pve2",),
        46_143: ("guest 3604 move pve1",),
        46_145: ("guest 3604 forget",),
        46_156: (f"guest 3604 set {_THE_OLD_3604}",),
        46_168: ("call DELETE /nodes/pve1/qemu/3604 purge=1",),
    },
    "restore": {
        40_000: (
            _TEMPLATE_9000,
            _TEMPLATE_9100,
            "image nas:import/lab.raw 50331648",
            "image nas:snippets/hook.pl 24",
            "call POST /pools poolid=lab",
            _GUEST_3002,
            "guest 3002 notes a container",
            "volume nas:3001/vm-3001-disk-0.qcow2 write 33674240",
            "guest 3001 start",
            "guest 3002 start",
            "wait 15",
        ),
        40_032: ("archives nas",),
        40_182: ("lock 3010 migrate", "lock 3030 migrate"),
        40_196: ("unlock 3010", "unlock 3030", "storage recsmall fill 99.999%"),
        40_228: ("no archives recbk", "archives recbk"),
        40_254: ("no archives recbk",),
        40_287: ("volume nas:3003/vm-3003-disk-1.raw write 900M",),
        40_311: ("task vzdump 3003 kill",),
        40_337: ("unlock 3003",),
        40_358: ("wait 0.7",),
        40_361: ("task qmrestore 3041 kill",),
        40_389: ("volume nas:3004/vm-3004-disk-0.raw write 900M",),
        40_394: ("wait 0.7",),
        40_411: (
            "call PUT /nodes/pve1/qemu/3011/config scsi1=nas:1,backup%3D0",
            "call POST /nodes/pve1/vzdump vmid=3011&storage=nas&compress=zstd",
            "wait 3",
        ),
        40_494: ("wait 0.7",),
        40_520: ("wait 0.7", "task vzdump 3004 kill"),
        40_538: ("unlock 3004",),
        40_630: tuple(f"guest {vmid} destroy" for vmid in _DESTROYED_AFTER_RESTORES),
    },
    "backup jobs": {
        41_000: (_TEMPLATE_9000, _TEMPLATE_9100),
        41_163: (
            "call POST /cluster/backup id=rec-missing&schedule=03%3A00&vmid=3202&storage=nas",
            "guest 3202 destroy",
        ),
    },
    "node maintenance": {
        42_000: (
            _TEMPLATE_9000,
            _TEMPLATE_9100,
            _GUEST_10007,
            "guest 10007 start",
            "call POST /cluster/ha/resources sid=vm:10007",
            "call POST /pools poolid=lab",
            "call POST /access/users userid=recl@pve",
            "token recl@pve!lease give TOKEN-SECRET",
            f"call POST /cluster/mapping/dir id=qlop-lease&map={_ETC_PVE}",
        ),
        42_025: ("image local:iso/rec.iso@pve3 1048576",),
        42_180: tuple(f"lock {vmid} suspending" for vmid in (3402, 3405, 3406)),
        42_228: ("unlock 3402", "unlock 3405", "unlock 3406"),
        42_298: ("node pve3 maintenance on",),
        42_335: ("node pve3 maintenance off",),
        42_353: ("node pve3 down",),
        42_385: ("node pve3 up", "call DELETE /cluster/ha/rules/rec-nodes"),
    },
    "lease and lost quorum": {
        44_000: (
            _TEMPLATE_9000,
            _TEMPLATE_9100,
            "call POST /access/users userid=qlop@pve",
            "call POST /pools poolid=lab",
            _GUEST_10007,
            "guest 10007 start",
            "call POST /cluster/ha/resources sid=vm:10007",
            "image nas:import/lab.raw 50331648",
            "image nas:snippets/hook.pl 24",
        ),
        44_224: (f"call PUT /cluster/mapping/dir/other description=theirs+3&map={_ETC_PVE}",),
        44_312: ("wait 3",),
        44_322: (
            f"call PUT /cluster/mapping/dir/qlop-lease description=epoch%3D7&map={_ETC_PVE}",
        ),
        44_377: ("wait 1.4", "node pve1 down", "node pve3 down"),
        44_478: (_NO_SUCH_PROGRAM,),
        44_508: ("node pve1 up", "node pve3 up"),
        44_523: (
            *(f"guest {vmid} destroy" for vmid in range(3701, 3709)),
            "call DELETE /cluster/mapping/dir/qlop-lease",
        ),
        44_547: ("wait 11", "node pve3 isolate", "wait 8"),
        44_565: ("guest 3781 move pve1",),
        44_569: ("node pve3 rejoin",),
        44_574: ("guest 3781 move pve3",),
    },
    "guest os, two nodes": {
        30_365: (f"make qemu 404 cl1 {_GUEST_404}",),
    },
}
"""The changes by story and entry number. They were made before that entry."""
