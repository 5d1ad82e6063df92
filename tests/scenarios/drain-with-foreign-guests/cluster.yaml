base: hospital
guests:
  - {vmid: 500, node: pve1, running: true, config: {name: legacy, memory: 1024, scsi0: "local-lvm:4"}}
  - {vmid: 501, node: pve1, running: true, config: {name: vendor, memory: 1024, scsi0: "nas:4"}}
