nodes: [{name: pve1, vlan_aware: [vmbr0]}, {name: pve2, vlan_aware: [vmbr0]}]
qdevice: true
storages:
  - {name: local, type: dir, content: [iso, import]}
  - {name: local-lvm, type: lvmthin, content: [images, rootdir]}
  - {name: nas, type: nfs, content: [backup, images], shared: true}
guests:
  - vmid: 9000
    node: pve1
    config: {name: debian-12-cloud, template: 1, agent: 1, scsi0: "nas:3", ide2: "nas:cloudinit"}
