guests:
- vmid: 100
  node: pve2
  running: true
  text: |
    #Mail of the wards.
    #
    #qlop/v1 cluster=hospital service=mail-example index=1 vmid=100 witness=uuid%3Aec148cb4-8e73-4a47-8a90-a8f0d66b829e
    boot: order=scsi0;net0
    cores: 2
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798202806
    name: Mail.Example
    net0: virtio=BC:24:11:94:0B:D5,bridge=vmbr0
    scsi0: local-lvm:vm-100-disk-0,size=4G
    smbios1: uuid=ec148cb4-8e73-4a47-8a90-a8f0d66b829e
    tags: prod;qlop
    vmgenid: b94067ed-fe17-4330-a11d-459a2f978d87
- vmid: 101
  node: pve3
  running: true
  text: |
    #qlop/v1 cluster=hospital service=wiki index=1 vmid=101 witness=mac%3Abc%3A24%3A11%3Aaa%3Ad8%3A61
    hostname: wiki
    memory: 512
    net0: name=eth0,bridge=vmbr0,hwaddr=BC:24:11:AA:D8:61,ip=dhcp,type=veth
    rootfs: local-lvm:vm-101-disk-0,size=4G
    unprivileged: 1
- vmid: 10003
  node: pve3
  running: true
  text: |
    #qlop/v1 cluster=hospital service=dns index=1 vmid=10003 build=archive%3Alocal%3Avztmpl/debian-12-standard_12.7-1_amd64.tar.zst witness=mac%3A02%3A9f%3Aee%3A57%3A4c%3Aab
    arch: amd64
    features: nesting=1
    hostname: dns
    memory: 512
    mp0: local-lvm:vm-10003-disk-1,backup=1,mp=/srv/zones,size=1G
    nameserver: 192.0.2.2
    net0: name=eth0,bridge=vmbr0,gw=192.0.2.1,hwaddr=02:9F:EE:57:4C:AB,ip=192.0.2.2/24,type=veth
    onboot: 1
    ostype: debian
    rootfs: local-lvm:vm-10003-disk-0,size=4G
    searchdomain: example.org
    swap: 512
    tags: qlop
    unprivileged: 1
- vmid: 10000
  node: pve1
  running: true
  text: |
    #qlop/v1 cluster=hospital service=db index=1 vmid=10000 build=template%3Adebian-12-cloud witness=uuid%3Ae08d8f9f-9cdb-52b6-8025-009f94cd6c16
    agent: 1
    balloon: 0
    boot: order=scsi0
    ciuser: admin
    cores: 2
    cpu: x86-64-v2-AES
    ide2: local-lvm:vm-10000-cloudinit,media=cdrom,size=4M
    memory: 3072
    meta: creation-qemu=10.0.13,ctime=1798202806
    name: db
    nameserver: 192.0.2.2
    net0: virtio=BC:24:11:9D:C9:57,bridge=vmbr0
    onboot: 1
    ostype: l26
    parent: accepted
    protection: 1
    scsi0: local-lvm:vm-10000-disk-0,size=4G
    scsi1: local-lvm:vm-10000-disk-1,cache=none,size=8G
    scsihw: virtio-scsi-single
    searchdomain: example.org
    serial0: socket
    smbios1: uuid=e08d8f9f-9cdb-52b6-8025-009f94cd6c16
    sshkeys: ssh-ed25519%20AAAAC3NzaC1lZDI1NTE5AAAAIOUQSN2lFGLYMcyV0Z%2F6r1oSGt4RLTyxfXh1hKckkCQ8%20ani
    tags: qlop
    vga: serial0
    vmgenid: f3d4e711-5804-4922-a386-8a29678a5aa3

    [accepted]
    #qlop/v1 cluster=hospital service=db index=1 vmid=10000 build=template%3Adebian-12-cloud witness=uuid%3Ae08d8f9f-9cdb-52b6-8025-009f94cd6c16
    agent: 1
    balloon: 0
    boot: order=scsi0
    ciuser: admin
    cores: 2
    cpu: x86-64-v2-AES
    ide2: local-lvm:vm-10000-cloudinit,media=cdrom,size=4M
    memory: 2048
    meta: creation-qemu=10.0.13,ctime=1798202806
    name: db
    nameserver: 192.0.2.2
    net0: virtio=BC:24:11:9D:C9:57,bridge=vmbr0
    onboot: 1
    ostype: l26
    protection: 1
    scsi0: local-lvm:vm-10000-disk-0,size=4G
    scsi1: local-lvm:vm-10000-disk-1,cache=none,size=8G
    scsihw: virtio-scsi-single
    searchdomain: example.org
    serial0: socket
    smbios1: uuid=e08d8f9f-9cdb-52b6-8025-009f94cd6c16
    snaptime: 1798289270
    sshkeys: ssh-ed25519%20AAAAC3NzaC1lZDI1NTE5AAAAIOUQSN2lFGLYMcyV0Z%2F6r1oSGt4RLTyxfXh1hKckkCQ8%20ani
    tags: qlop
    vga: serial0
    vmgenid: f3d4e711-5804-4922-a386-8a29678a5aa3
- vmid: 10001
  node: pve3
  running: false
  text: |
    #qlop/v1 cluster=hospital service=kiosk index=1 vmid=10001 build=empty witness=uuid%3Aa4d5ac8a-34af-5251-9a96-be6bc6ce7a3e
    agent: 1
    bios: ovmf
    boot: order=scsi0
    efidisk0: nas:10001/vm-10001-disk-0.raw,efitype=4m,size=528K
    machine: q35
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798289256
    name: kiosk
    onboot: 1
    scsi0: nas:10001/vm-10001-disk-1.qcow2,size=2G
    smbios1: uuid=a4d5ac8a-34af-5251-9a96-be6bc6ce7a3e
    tags: qlop
    vmgenid: 0326324d-fb69-4ffb-9a18-90c78092b4d4
- vmid: 10002
  node: pve1
  running: false
  text: |
    #qlop/v1 cluster=hospital service=lab index=1 vmid=10002 build=template%3Adebian-11-cloud yields=template%3Adebian-12-cloud boots witness=uuid%3Ad60cae1d-d15d-59ab-b907-c59de42f30f9
    agent: 1
    boot: order=scsi0
    ciuser: admin
    cores: 2
    cpu: x86-64-v2-AES
    ide2: local-lvm:vm-10002-cloudinit,media=cdrom,size=4M
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798202806
    name: lab
    nameserver: 192.0.2.2
    net0: virtio=BC:24:11:42:69:DA,bridge=vmbr0
    onboot: 0
    ostype: l26
    scsi0: local-lvm:vm-10002-disk-0,discard=on,iothread=1,size=4G,ssd=1
    scsihw: virtio-scsi-single
    searchdomain: example.org
    serial0: socket
    smbios1: uuid=d60cae1d-d15d-59ab-b907-c59de42f30f9
    sshkeys: ssh-ed25519%20AAAAC3NzaC1lZDI1NTE5AAAAIOUQSN2lFGLYMcyV0Z%2F6r1oSGt4RLTyxfXh1hKckkCQ8%20ani
    tags: qlop
    vga: serial0
    vmgenid: 8d103ed3-cc66-4e97-a773-308cdc6b13ab
- vmid: 10005
  node: pve3
  running: true
  pool: wards
  text: |
    #Web server 2
    #
    #qlop/v1 cluster=hospital service=web index=2 vmid=10005 build=template%3Adebian-12-cloud witness=uuid%3A2e0f17e8-36fc-5365-9aee-ccc7f1a21088
    agent: 1
    boot: order=scsi0
    ciuser: admin
    cores: 2
    cpu: x86-64-v2-AES
    ide2: local-lvm:vm-10005-cloudinit,media=cdrom,size=4M
    ipconfig0: gw=192.0.2.1,ip=192.0.2.22/24
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798202806
    name: web-2
    nameserver: 192.0.2.2
    net0: virtio=BC:24:11:66:D3:F8,bridge=vmbr0,firewall=1,tag=20
    onboot: 1
    ostype: l26
    scsi0: local-lvm:vm-10005-disk-0,discard=on,iothread=1,size=4G,ssd=1
    scsihw: virtio-scsi-single
    searchdomain: example.org
    serial0: socket
    smbios1: uuid=2e0f17e8-36fc-5365-9aee-ccc7f1a21088
    sshkeys: ssh-ed25519%20AAAAC3NzaC1lZDI1NTE5AAAAIOUQSN2lFGLYMcyV0Z%2F6r1oSGt4RLTyxfXh1hKckkCQ8%20ani
    startup: 20,up=10
    tags: patient-facing;qlop
    vga: serial0
    vmgenid: 73f7ba8e-0445-4656-8e3a-5db5154ed512
- vmid: 10004
  node: pve2
  running: true
  pool: wards
  text: |
    #Web server 1
    #
    #qlop/v1 cluster=hospital service=web index=1 vmid=10004 build=template%3Adebian-12-cloud witness=uuid%3Aa029c9e4-d413-51b2-afe8-ce94768a4bf0
    agent: 1
    boot: order=scsi0
    ciuser: admin
    cores: 2
    cpu: x86-64-v2-AES
    ide2: local-lvm:vm-10004-cloudinit,media=cdrom,size=4M
    ipconfig0: gw=192.0.2.1,ip=192.0.2.21/24
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798202806
    name: web-1
    nameserver: 192.0.2.2
    net0: virtio=BC:24:11:A9:EA:0E,bridge=vmbr0,firewall=1,tag=20
    onboot: 1
    ostype: l26
    scsi0: local-lvm:vm-10004-disk-0,discard=on,iothread=1,size=4G,ssd=1
    scsihw: virtio-scsi-single
    searchdomain: example.org
    serial0: socket
    smbios1: uuid=a029c9e4-d413-51b2-afe8-ce94768a4bf0
    sshkeys: ssh-ed25519%20AAAAC3NzaC1lZDI1NTE5AAAAIOUQSN2lFGLYMcyV0Z%2F6r1oSGt4RLTyxfXh1hKckkCQ8%20ani
    startup: 20,up=10
    tags: patient-facing;qlop
    vga: serial0
    vmgenid: 2f429ce5-9ff3-478f-ac1b-0c3e1c07724e
- vmid: 10006
  node: pve2
  running: true
  text: |
    #qlop/v1 cluster=hospital service=lab index=1 vmid=10006 generation=1 build=template%3Adebian-12-cloud witness=uuid%3A2a81a4c9-69a6-5dda-8f39-18fec6363ef8
    agent: 1
    boot: order=scsi0
    ciuser: admin
    cores: 2
    cpu: x86-64-v2-AES
    ide2: local-lvm:vm-10006-cloudinit,media=cdrom,size=4M
    memory: 1024
    meta: creation-qemu=10.0.13,ctime=1798202806
    name: lab
    nameserver: 192.0.2.2
    net0: virtio=BC:24:11:37:81:6B,bridge=vmbr0
    onboot: 1
    ostype: l26
    scsi0: local-lvm:vm-10006-disk-0,discard=on,iothread=1,size=4G,ssd=1
    scsihw: virtio-scsi-single
    searchdomain: example.org
    serial0: socket
    smbios1: uuid=2a81a4c9-69a6-5dda-8f39-18fec6363ef8
    sshkeys: ssh-ed25519%20AAAAC3NzaC1lZDI1NTE5AAAAIOUQSN2lFGLYMcyV0Z%2F6r1oSGt4RLTyxfXh1hKckkCQ8%20ani
    tags: qlop
    vga: serial0
    vmgenid: 257e8454-65b6-45cd-8492-c4f539b21c95
pools:
  wards: '[qlop/v1 hospital pool/wards]'
backup_jobs:
  qlop-db:
    enabled: '1'
    schedule: '2:30'
    storage: nas
    mode: snapshot
    vmid: '10000'
    prune-backups: keep-daily=7
    repeat-missed: '1'
    compress: zstd
    notes-template: '{{guestname}} [qlop/v1 hospital]'
    comment: '[qlop/v1 hospital backup-job/db]'
