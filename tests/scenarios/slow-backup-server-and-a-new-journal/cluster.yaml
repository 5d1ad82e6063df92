base: hospital
more_storages:
  - {name: pbs, type: pbs, content: [backup], total_gib: 4000, shared: true, options: {server: 192.0.2.8, datastore: main}}
guests:
  - {vmid: 100, node: pve1, config: {name: ledger, memory: "512", scsi0: "nas:1"}}
