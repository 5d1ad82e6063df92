apiVersion: qlop/v1
kind: Service
metadata: {name: moved}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  memory: 1GiB
  networks:
    - {bridge: vmbr0, vlan: 30, address: 192.0.2.14/24}
