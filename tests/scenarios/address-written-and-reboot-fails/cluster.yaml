base: hospital
nodes:
  - {name: pve1, memory_gib: 32, bridges: [vmbr0, vmbr9], isolated: [vmbr9]}
  - {name: pve2, memory_gib: 32, bridges: [vmbr0, vmbr9], isolated: [vmbr9]}
  - {name: pve3, memory_gib: 32, bridges: [vmbr0, vmbr9], isolated: [vmbr9]}
