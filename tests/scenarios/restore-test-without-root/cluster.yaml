base: hospital
nodes:
  - {name: pve1, memory_gib: 24, vlan_aware: [vmbr0], bridges: [vmbr0, vmbr9], isolated: [vmbr9]}
  - {name: pve2, memory_gib: 32, vlan_aware: [vmbr0]}
  - {name: pve3, memory_gib: 24, vlan_aware: [vmbr0]}
more_storages:
  - {name: tank, type: zfspool, content: [images, rootdir], total_gib: 2000, options: {pool: tank}}
  - {name: pbs, type: pbs, content: [backup], total_gib: 4000}
guests:
  - {vmid: 800, node: pve1, running: true, config: {name: test-runner, memory: 512, agent: 1,
     scsi0: "local-lvm:2", net0: "virtio,bridge=vmbr9"}}
