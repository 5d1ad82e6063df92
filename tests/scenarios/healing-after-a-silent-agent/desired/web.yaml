apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  replicas: 1
  source: {clone: {template: debian-12-cloud, storage: nas}}
  cpu: {cores: 2}
  memory: 2GiB
  scsiController: virtio-scsi-single
  disks:
    - {slot: scsi0, size: 8GiB}
  networks:
    - {bridge: vmbr0, vlan: 20, address: "10.0.20.1{index}/24", gateway: 10.0.20.1}
  cloudInit: {user: admin}
  agent: true
  shutdown: {timeout: 60s}
  health:
    - command: curl -fs http://localhost:8080/healthz
      heal: {mode: act, restart: true, reset: true}
