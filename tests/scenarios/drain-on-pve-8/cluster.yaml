base: hospital
nodes:
  - {name: pve1, version: 8.2.2, vlan_aware: [vmbr0]}
  - {name: pve2, version: 8.2.2, vlan_aware: [vmbr0]}
  - {name: pve3, version: 8.2.2, vlan_aware: [vmbr0]}
