# The site `inherited`: what a small team has built in the GUI over five years.
name: inherited
nodes:
  - {name: pve1, cores: 16, memory_gib: 48, vlan_aware: [vmbr0]}
  - {name: pve2, cores: 16, memory_gib: 48, vlan_aware: [vmbr0]}
  - {name: pve3, cores: 8, memory_gib: 32, vlan_aware: [vmbr0]}

storages:
  - {name: local, type: dir, content: [iso, vztmpl, import, snippets, backup], total_gib: 94, options: {path: /var/lib/vz}}
  - {name: local-lvm, type: lvmthin, content: [images, rootdir], total_gib: 830, options: {thinpool: data, vgname: pve}}
  - {name: tank, type: zfspool, content: [images, rootdir], total_gib: 900, options: {pool: tank}}
  - name: nas
    type: nfs
    content: [backup, iso, vztmpl, images]
    total_gib: 4000
    shared: true
    options: {server: 192.0.2.9, export: /export/pve, path: /mnt/pve/nas}

volumes:
  - {volid: "local:iso/debian-11.6.0-amd64-netinst.iso", size_gib: 0.39, nodes: [pve3]}
  - {volid: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst", size_gib: 0.12}
  - {volid: "nas:iso/debian-12.8.0-amd64-netinst.iso", size_gib: 0.63}
  - {volid: "nas:iso/virtio-win.iso", size_gib: 0.7}

backup_jobs:
  backup-nightly:
    schedule: "00:30"
    storage: nas
    mode: snapshot
    compress: zstd
    prune-backups: keep-daily=7,keep-weekly=4
    vmid: "100,101,102,103,104,105,106,107,108,109,110,113,114,115,120,121,122,123,124"
  backup-weekly:
    schedule: sun 03:00
    storage: nas
    mode: snapshot
    compress: zstd
    prune-backups: keep-daily=7,keep-weekly=4
    vmid: "111,112,116"

guests:
  # An appliance without an agent, which starts first.
  - vmid: 100
    node: pve1
    running: true
    os: plain
    address: 10.10.10.100/24
    config:
      name: firewall
      memory: 1024
      cores: 2
      ostype: other
      scsihw: virtio-scsi-single
      scsi0: local-lvm:16
      net0: virtio,bridge=vmbr0
      onboot: 1
      net1: virtio,bridge=vmbr0,tag=20
      startup: order=1,up=30

  # Windows, with the CD of its drivers still in the drive.
  - vmid: 101
    node: pve1
    running: true
    address: 10.10.20.101/24
    config:
      name: dc1
      memory: 4096
      cores: 2
      ostype: win10
      scsihw: virtio-scsi-single
      scsi0: local-lvm:60
      net0: virtio,bridge=vmbr0,tag=20
      onboot: 1
      agent: 1
      bios: ovmf
      machine: pc-q35-8.1
      efidisk0: local-lvm:1,efitype=4m
      ide2: nas:iso/virtio-win.iso,media=cdrom
      startup: order=2,up=30
      tags: windows

  - vmid: 102
    node: pve2
    running: true
    address: 10.10.20.102/24
    config:
      name: dc2
      memory: 4096
      cores: 2
      ostype: win10
      scsihw: virtio-scsi-single
      scsi0: local-lvm:60
      net0: virtio,bridge=vmbr0,tag=20
      onboot: 1
      agent: 1
      machine: pc-i440fx-8.1
      startup: order=2
      tags: windows

  # In PVE HA, with a replica on ZFS.
  - vmid: 103
    node: pve3
    running: true
    ha: true
    replicated_to: [pve2]
    updates: [libssl3, openssl]
    address: 10.10.20.103/24
    config:
      name: erp-db
      memory: 6144
      cores: 4
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: tank:32
      net0: virtio,bridge=vmbr0,tag=20
      onboot: 1
      agent: 1
      scsi1: tank:100
      startup: order=3

  # The ordinary VM: Debian with an agent, and nothing special.
  - vmid: 104
    node: pve2
    running: true
    updates: [libssl3, openssl]
    address: 10.10.20.104/24
    config:
      name: erp-app
      memory: 4096
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: local-lvm:32
      net0: virtio,bridge=vmbr0,tag=20
      onboot: 1
      agent: 1

  # Its data is on the NAS, and in no backup.
  - vmid: 105
    node: pve1
    running: true
    updates: [libssl3, openssl]
    address: 10.10.20.105/24
    config:
      name: files
      memory: 2048
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: local-lvm:20
      net0: virtio,bridge=vmbr0,tag=20
      onboot: 1
      agent: 1
      scsi1: nas:500,format=qcow2,backup=0

  # Replicated, but not in PVE HA.
  - vmid: 106
    node: pve2
    running: true
    replicated_to: [pve1]
    updates: [libssl3, openssl]
    address: 10.10.20.106/24
    config:
      name: lis
      memory: 2048
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: tank:32
      net0: virtio,bridge=vmbr0,tag=20
      onboot: 1
      agent: 1
      description: Laboratory system. Call the vendor before a reboot.

  # In PVE HA, on the NAS.
  - vmid: 107
    node: pve1
    running: true
    ha: true
    updates: [libssl3, openssl]
    address: 10.10.20.107/24
    config:
      name: pacs
      memory: 4096
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: nas:80,format=qcow2
      net0: virtio,bridge=vmbr0,tag=20
      onboot: 1
      agent: 1

  # Windows without an agent, and with the snapshot of a vendor's visit.
  - vmid: 108
    node: pve3
    running: true
    snapshots: {before-vendor: 210}
    os: plain
    address: 10.10.20.108/24
    config:
      name: billing
      memory: 4096
      cores: 2
      ostype: win10
      scsihw: virtio-scsi-single
      scsi0: local-lvm:80
      net0: e1000,bridge=vmbr0,tag=20
      onboot: 1
      machine: pc-i440fx-7.2
      tags: windows

  # Its installation CD is on the local storage of its node.
  - vmid: 109
    node: pve3
    running: true
    updates: [libssl3, openssl]
    address: 10.10.20.109/24
    config:
      name: pharmacy
      memory: 2048
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: local-lvm:32
      net0: virtio,bridge=vmbr0,tag=20
      onboot: 1
      agent: 1
      ide2: local:iso/debian-11.6.0-amd64-netinst.iso,media=cdrom

  # Two forgotten snapshots.
  - vmid: 110
    node: pve2
    running: true
    snapshots: {before-upgrade: 400, works: 95}
    updates: [libssl3, openssl]
    address: 10.10.30.110/24
    config:
      name: mail
      memory: 2048
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: local-lvm:40
      net0: virtio,bridge=vmbr0,tag=30
      onboot: 1
      agent: 1
      tags: dmz;linux

  # Linux without an agent.
  - vmid: 111
    node: pve1
    running: true
    os: plain
    address: 10.10.40.111/24
    config:
      name: pbx
      memory: 1024
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: local-lvm:16
      net0: virtio,bridge=vmbr0,tag=40
      onboot: 1

  # The agent is turned on in PVE, but was never installed.
  - vmid: 112
    node: pve3
    running: true
    os: plain
    address: 10.10.40.112/24
    config:
      name: cctv
      memory: 2048
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: local-lvm:20
      net0: virtio,bridge=vmbr0,tag=40
      onboot: 1
      agent: 1
      scsi1: local-lvm:400,backup=0

  # On ZFS without a replica. Its address comes from DHCP.
  - vmid: 113
    node: pve3
    running: true
    updates: [libssl3, openssl]
    config:
      name: zabbix
      memory: 2048
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: tank:32
      net0: virtio,bridge=vmbr0,tag=20
      onboot: 1
      agent: 1

  # The two VMs with cloud-init.
  - vmid: 114
    node: pve2
    running: true
    updates: [libssl3, openssl]
    config:
      name: intranet
      memory: 2048
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: local-lvm:16
      net0: virtio,bridge=vmbr0,tag=20
      onboot: 1
      agent: 1
      ide2: local-lvm:cloudinit
      ciuser: admin
      ipconfig0: ip=10.10.20.114/24,gw=10.10.20.1

  - vmid: 115
    node: pve1
    running: true
    updates: [libssl3, openssl]
    config:
      name: booking
      memory: 2048
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: local-lvm:16
      net0: virtio,bridge=vmbr0,tag=30
      onboot: 1
      agent: 1
      ide2: local-lvm:cloudinit
      ciuser: admin
      ipconfig0: ip=10.10.30.115/24,gw=10.10.30.1

  # Kept for an audit, and off.
  - vmid: 116
    node: pve2
    running: false
    os: plain
    address: 10.10.20.116/24
    config:
      name: old-his
      memory: 2048
      cores: 2
      ostype: win7
      scsihw: virtio-scsi-single
      scsi0: local-lvm:40
      net0: virtio,bridge=vmbr0,tag=20
      machine: pc-i440fx-5.1
      protection: 1

  # A test that nobody has deleted.
  - vmid: 117
    node: pve3
    running: false
    address: 10.10.20.117/24
    config:
      name: test
      memory: 1024
      cores: 2
      ostype: l26
      scsihw: virtio-scsi-single
      scsi0: local-lvm:16
      net0: virtio,bridge=vmbr0,tag=20
      agent: 1
      ide2: nas:iso/debian-12.8.0-amd64-netinst.iso,media=cdrom

  - vmid: 120
    node: pve1
    kind: lxc
    running: true
    used_gib: 1
    config:
      hostname: dns
      memory: 512
      swap: 512
      cores: 1
      arch: amd64
      ostype: debian
      unprivileged: 1
      rootfs: local-lvm:4
      net0: name=eth0,bridge=vmbr0,tag=20,ip=10.10.20.120/24,gw=10.10.20.1
      onboot: 1
      startup: order=1

  # The ordinary container.
  - vmid: 121
    node: pve3
    kind: lxc
    running: true
    used_gib: 1
    updates: [libssl3, openssl]
    config:
      hostname: wiki
      memory: 1024
      swap: 512
      cores: 1
      arch: amd64
      ostype: debian
      unprivileged: 1
      rootfs: local-lvm:8
      net0: name=eth0,bridge=vmbr0,tag=20,ip=10.10.20.121/24,gw=10.10.20.1
      onboot: 1

  # A privileged container.
  - vmid: 122
    node: pve2
    kind: lxc
    running: true
    used_gib: 1
    config:
      hostname: print
      memory: 512
      swap: 512
      cores: 1
      arch: amd64
      ostype: debian
      rootfs: local-lvm:8
      net0: name=eth0,bridge=vmbr0,tag=20,ip=10.10.20.122/24,gw=10.10.20.1
      onboot: 1

  # A replicated container.
  - vmid: 123
    node: pve2
    kind: lxc
    running: true
    used_gib: 1
    replicated_to: [pve3]
    config:
      hostname: proxy
      memory: 512
      swap: 512
      cores: 1
      arch: amd64
      ostype: debian
      unprivileged: 1
      rootfs: tank:4
      net0: name=eth0,bridge=vmbr0,tag=20,ip=10.10.20.123/24,gw=10.10.20.1
      onboot: 1

  # It has a second volume, and an old snapshot.
  - vmid: 124
    node: pve1
    kind: lxc
    running: true
    used_gib: 1
    snapshots: {v2: 60}
    config:
      hostname: helpdesk
      memory: 1024
      swap: 512
      cores: 1
      arch: amd64
      ostype: debian
      unprivileged: 1
      rootfs: local-lvm:8
      net0: name=eth0,bridge=vmbr0,tag=20,ip=10.10.20.124/24,gw=10.10.20.1
      onboot: 1
      mp0: local-lvm:20,mp=/srv,backup=1
      features: nesting=1

  # Its address comes from DHCP, and no job saves it.
  - vmid: 125
    node: pve3
    kind: lxc
    running: true
    used_gib: 1
    config:
      hostname: unifi
      memory: 1024
      swap: 512
      cores: 1
      arch: amd64
      ostype: debian
      unprivileged: 1
      rootfs: local-lvm:8
      net0: name=eth0,bridge=vmbr0,ip=dhcp
      onboot: 1

  - vmid: 9000
    node: pve1
    config:
      name: debian-12-cloud
      template: 1
      memory: 2048
      cores: 2
      ostype: l26
      agent: 1
      scsihw: virtio-scsi-single
      scsi0: nas:3,format=qcow2
      ide2: nas:cloudinit
      net0: virtio,bridge=vmbr0
      boot: order=scsi0
