apiVersion: qlop/v1
kind: Template
metadata: {name: base}
spec:
  image: debian-13
  storage: local-lvm
  networks: [{bridge: vmbr0, vlan: 30, address: 10.10.30.9/24, gateway: 10.10.30.1}]
  packages: [curl]
  health: [{agent: true}]
  renew: "5 8 * * 1"
