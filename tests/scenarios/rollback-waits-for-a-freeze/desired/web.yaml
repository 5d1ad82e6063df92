apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {image: "local:import/debian-12-genericcloud-amd64.qcow2"}
  cpu: {cores: 2}
  memory: 2GiB
  scsiController: virtio-scsi-single
  disks:
    - {slot: scsi0, storage: tank, size: 8GiB}
  networks:
    - {bridge: vmbr0, address: 10.0.20.11/24, gateway: 10.0.20.1}
  placement: {nodes: [pve1]}
  cloudInit: {user: admin}
  agent: true
  changes: {impact: {reboot: do}}
  health:
    - {http: {port: 8080, path: /healthz}, interval: 10s, failures: 3, startPeriod: 60s}
  snapshots: {prune: true}
  rollback: {mode: auto, watch: 3m, disks: true}
