guests:
- vmid: 10000
  node: pve1
  running: true
  text: |
    #qlop/v1 cluster=hospital service=approved index=1 vmid=10000 build=template%3Adebian-12-cloud witness=uuid%3A28fe5baf-f218-5e7d-ae48-80a2b2bfa03d
    agent: 1
    boot: order=scsi0
    ciuser: admin
    cores: 2
    ide2: nas:10000/vm-10000-cloudinit.qcow2,media=cdrom,size=4M
    ipconfig0: ip=192.0.2.13/24
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798429172
    name: approved
    net0: virtio=BC:24:11:9B:91:FF,bridge=vmbr0,tag=20
    ostype: l26
    scsi0: nas:10000/vm-10000-disk-0.qcow2,size=3G
    scsihw: virtio-scsi-single
    serial0: socket
    smbios1: uuid=28fe5baf-f218-5e7d-ae48-80a2b2bfa03d
    tags: qlop
    vga: serial0
    vmgenid: cc22af58-be65-41cc-be24-34e37af027bc

    [PENDING]
    memory: 2048
- vmid: 10001
  node: pve3
  running: true
  text: |
    #qlop/v1 cluster=hospital service=asking index=1 vmid=10001 build=template%3Adebian-12-cloud witness=uuid%3A7bff4d59-67a8-57d6-85b8-91a69a561fb9
    agent: 1
    boot: order=scsi0
    ciuser: admin
    cores: 2
    ide2: nas:10001/vm-10001-cloudinit.qcow2,media=cdrom,size=4M
    ipconfig0: ip=192.0.2.17/24
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798429172
    name: asking
    net0: virtio=BC:24:11:BF:2C:E0,bridge=vmbr0,tag=20
    ostype: l26
    scsi0: nas:10001/vm-10001-disk-0.raw,size=3G
    scsihw: virtio-scsi-single
    serial0: socket
    smbios1: uuid=7bff4d59-67a8-57d6-85b8-91a69a561fb9
    tags: qlop
    vga: serial0
    vmgenid: 07923986-bb96-4a43-bd5c-8dfc5eda92d8
- vmid: 10002
  node: pve2
  running: true
  text: |
    #qlop/v1 cluster=hospital service=moved index=1 vmid=10002 build=template%3Adebian-12-cloud witness=uuid%3A619a6286-5750-5414-b8d6-73a2afaa77f9
    agent: 1
    boot: order=scsi0
    ciuser: admin
    cores: 2
    ide2: nas:10002/vm-10002-cloudinit.qcow2,media=cdrom,size=4M
    ipconfig0: ip=192.0.2.14/24
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798429172
    name: moved
    net0: virtio=BC:24:11:57:56:74,bridge=vmbr0,tag=20
    ostype: l26
    scsi0: nas:10002/vm-10002-disk-0.raw,size=3G
    scsihw: virtio-scsi-single
    serial0: socket
    smbios1: uuid=619a6286-5750-5414-b8d6-73a2afaa77f9
    tags: qlop
    vga: serial0
    vmgenid: f3d4e711-5804-4922-a386-8a29678a5aa3
- vmid: 10003
  node: pve1
  running: true
  text: |
    #qlop/v1 cluster=hospital service=planned index=1 vmid=10003 build=template%3Adebian-12-cloud witness=uuid%3A04f4bcd9-57a9-589f-94a8-0265b4aa075f
    agent: 1
    boot: order=scsi0
    ciuser: admin
    cores: 2
    ide2: nas:10003/vm-10003-cloudinit.qcow2,media=cdrom,size=4M
    ipconfig0: ip=192.0.2.15/24
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798429172
    name: planned
    net0: virtio=BC:24:11:BA:66:D3,bridge=vmbr0,tag=20
    ostype: l26
    scsi0: nas:10003/vm-10003-disk-0.qcow2,size=3G
    scsihw: virtio-scsi-single
    serial0: socket
    smbios1: uuid=04f4bcd9-57a9-589f-94a8-0265b4aa075f
    tags: qlop
    vga: serial0
    vmgenid: cdf84404-0729-4e42-9990-1c0475491bc3
- vmid: 10004
  node: pve3
  running: true
  text: |
    #qlop/v1 cluster=hospital service=reverted index=1 vmid=10004 build=template%3Adebian-12-cloud witness=uuid%3A33946152-6ba9-54e6-90f8-9e53e2cf62b0
    agent: 1
    boot: order=scsi0
    ciuser: admin
    cores: 2
    ide2: nas:10004/vm-10004-cloudinit.qcow2,media=cdrom,size=4M
    ipconfig0: ip=192.0.2.12/24
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798429172
    name: reverted
    net0: virtio=BC:24:11:82:10:24,bridge=vmbr0,tag=20
    ostype: l26
    scsi0: nas:10004/vm-10004-disk-0.raw,size=3G
    scsihw: virtio-scsi-single
    serial0: socket
    smbios1: uuid=33946152-6ba9-54e6-90f8-9e53e2cf62b0
    tags: qlop
    vga: serial0
    vmgenid: cc1b0c3e-1c07-424e-94c5-b4763fe31d03

    [PENDING]
    cores: 4
- vmid: 10005
  node: pve2
  running: true
  text: |
    #qlop/v1 cluster=hospital service=waiting index=1 vmid=10005 build=template%3Adebian-12-cloud witness=uuid%3Aa1e2fdf5-9aff-5e0f-bdec-7cf277615f46
    agent: 1
    boot: order=scsi0
    ciuser: admin
    cores: 2
    ide2: nas:10005/vm-10005-cloudinit.qcow2,media=cdrom,size=4M
    ipconfig0: ip=192.0.2.11/24
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798429172
    name: waiting
    net0: virtio=BC:24:11:51:82:56,bridge=vmbr0,tag=20
    net1: virtio=BC:24:11:C5:AF:D7,bridge=vmbr0,tag=40
    ostype: l26
    scsi0: nas:10005/vm-10005-disk-0.raw,size=3G
    scsihw: virtio-scsi-single
    serial0: socket
    smbios1: uuid=a1e2fdf5-9aff-5e0f-bdec-7cf277615f46
    tags: qlop
    vga: serial0
    vmgenid: 060cea63-1d3b-493f-a949-0eab7f1a355e

    [PENDING]
    memory: 2048
- vmid: 10006
  node: pve2
  running: true
  text: |
    #qlop/v1 cluster=hospital service=files index=1 vmid=10006 build=archive%3Alocal%3Avztmpl/debian-12-standard_12.7-1_amd64.tar.zst witness=mac%3A02%3Ae0%3A4b%3A4a%3A2f%3Ace
    arch: amd64
    hostname: files
    memory: 512
    mp0: local-lvm:vm-10006-disk-1,mp=/srv/a,size=1G
    mp1: local-lvm:vm-10006-disk-2,mp=/srv/b,size=1G
    net0: name=eth0,bridge=vmbr0,hwaddr=02:E0:4B:4A:2F:CE,ip=192.0.2.16/24,tag=20,type=veth
    net1: name=eth1,bridge=vmbr0,hwaddr=02:20:E6:7A:5C:71,tag=40,type=veth
    ostype: debian
    rootfs: local-lvm:vm-10006-disk-0,size=1G
    swap: 512
    tags: qlop
    unprivileged: 1

    [pve:pending]
    features: nesting=1
pools: {}
backup_jobs: {}
