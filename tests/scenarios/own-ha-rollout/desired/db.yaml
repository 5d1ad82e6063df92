apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: tank}}
  memory: 2GiB
  scsiController: virtio-scsi-single
  disks:
    - {slot: scsi0, size: 8GiB}
    - {slot: scsi1, storage: tank, size: 8GiB, persistent: true}
  networks:
    - {bridge: vmbr0, address: 10.0.20.11/24, gateway: 10.0.20.1}
  cloudInit: {user: admin}
  agent: true
  power: running
  placement: {nodes: [pve1, pve2], preferred: [pve1]}
  changes: {impact: {reboot: do, downtime: do}}
  survive: {maxDataLoss: 5m}
  health:
    - {http: {port: 8080, path: /healthz}, interval: 10s, failures: 3, startPeriod: 60s}
  snapshots: {prune: true}
  rollback: {mode: auto, watch: 3m, disks: true}
