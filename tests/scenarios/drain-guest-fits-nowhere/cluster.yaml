base: hospital
guests:
  - {vmid: 500, node: pve3, running: true, config: {name: test, memory: 4096, scsi0: "nas:4"}}
