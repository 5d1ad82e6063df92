apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: container
  replicas: 2
  source: {clone: {template: debian-ct, storage: local-lvm}}
  memory: 512MiB
  networks: [{bridge: vmbr0, address: dhcp}]
