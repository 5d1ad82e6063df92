apiVersion: qlop/v1
kind: Service
metadata: {name: planned}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cloudInit: {user: admin}
  memory: 1GiB
  networks:
    - {bridge: vmbr0, vlan: 20, address: 192.0.2.15/24}
  changes: {impact: {reboot: do}}
