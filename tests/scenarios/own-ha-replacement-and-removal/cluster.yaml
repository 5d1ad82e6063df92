base: hospital
more_storages:
  - {name: tank, type: zfspool, content: [images, rootdir], options: {pool: tank}}
guests:
  - {vmid: 9100, node: pve1, os: agent, config: {template: 1, name: debian-13-cloud, memory: 2048, cores: 2,
     agent: 1, ostype: l26, scsihw: virtio-scsi-single, scsi0: "nas:3", ide2: "nas:cloudinit", boot: "order=scsi0",
     serial0: socket, vga: serial0}}
