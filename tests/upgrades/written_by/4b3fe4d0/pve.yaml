# The nodes and storages of the hospital, without its templates and files.
nodes:
  - {name: pve1, cores: 8, memory_gib: 24, vlan_aware: [vmbr0]}
  - {name: pve2, cores: 8, memory_gib: 32, vlan_aware: [vmbr0]}
  - {name: pve3, cores: 4, memory_gib: 24, vlan_aware: [vmbr0]}
storages:
  - {name: local, type: dir, content: [iso, vztmpl, import, backup], total_gib: 94}
  - {name: local-lvm, type: lvmthin, content: [images, rootdir], total_gib: 830}
  - {name: local-zfs, type: zfspool, content: [images, rootdir], total_gib: 830, options: {pool: tank}}
  - {name: nas, type: nfs, content: [backup, iso, vztmpl, images], total_gib: 4000, shared: true}
