guests:
- vmid: 10000
  node: pve1
  running: false
  text: |
    #qlop/v1 cluster=hospital service=kiosk index=1 vmid=10000 build=empty witness=uuid%3Ac20517dc-d770-56c2-a07f-f81fac05587b
    agent: 1
    bios: ovmf
    boot: order=scsi0
    efidisk0: nas:10000/vm-10000-disk-0.raw,efitype=4m,size=528K
    machine: q35
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798289536
    name: kiosk
    onboot: 1
    scsi0: nas:10000/vm-10000-disk-1.qcow2,size=2G
    smbios1: uuid=c20517dc-d770-56c2-a07f-f81fac05587b
    tags: qlop
    vmgenid: d707107e-855c-4844-b9e8-21a4c74803e3
- vmid: 10001
  node: pve1
  running: true
  text: |
    #qlop/v1 cluster=hospital service=dns index=1 vmid=10001 build=archive%3Alocal%3Avztmpl/debian-12-standard_12.7-1_amd64.tar.zst witness=mac%3A02%3A37%3A19%3A2a%3A5f%3A35
    arch: amd64
    features: nesting=1
    hostname: dns
    memory: 512
    mp0: local-lvm:vm-10001-disk-1,backup=1,mp=/srv/zones,size=1G
    nameserver: 192.0.2.2
    net0: name=eth0,bridge=vmbr0,gw=192.0.2.1,hwaddr=02:37:19:2A:5F:35,ip=192.0.2.2/24,type=veth
    onboot: 1
    ostype: debian
    rootfs: local-lvm:vm-10001-disk-0,size=4G
    searchdomain: example.org
    swap: 512
    tags: qlop
    unprivileged: 1
pools: {}
backup_jobs: {}
