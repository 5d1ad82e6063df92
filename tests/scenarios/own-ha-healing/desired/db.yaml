apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: vm
  replicas: 3
  source: {clone: {template: debian-12-cloud, storage: nas}}
  memory: 2GiB
  scsiController: virtio-scsi-single
  disks:
    - {slot: scsi0, size: 8GiB}
  networks:
    - {bridge: vmbr0, address: "10.0.20.1{index}/24", gateway: 10.0.20.1}
  cloudInit: {user: admin}
  agent: true
  power: running
  changes: {impact: {reboot: do, downtime: do}}
  survive: {maxDataLoss: 5m}
  health:
    - http: {port: 8080, path: /healthz}
      heal: {mode: act, restart: true}
