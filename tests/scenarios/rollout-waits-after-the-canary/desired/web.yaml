apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  replicas: 3
  source: {clone: {template: debian-12-cloud, storage: local-lvm}}
  cpu: {cores: 2}
  memory: 2GiB
  scsiController: virtio-scsi-single
  disks:
    - {slot: scsi0, size: 8GiB}
  networks:
    - {bridge: vmbr0, vlan: 20, address: "10.0.20.1{index}/24", gateway: 10.0.20.1}
  cloudInit: {user: admin}
  agent: true
  changes: {impact: {reboot: do}}
  health:
    - {http: {port: 8080, path: /healthz}, interval: 10s, failures: 3, startPeriod: 60s}
  update: {canary: 1, pauseAfterCanary: 1h, batchSize: 2, maxUnavailable: 2}
  rollback: {mode: none}
