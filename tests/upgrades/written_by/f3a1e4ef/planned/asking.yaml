apiVersion: qlop/v1
kind: Service
metadata: {name: asking}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  memory: 2GiB
  networks:
    - {bridge: vmbr0, vlan: 20, rate: 50, address: 192.0.2.17/24}
