apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  rootfs: {storage: local-lvm, size: 8GiB}
  replicas: 3
  memory: 1GiB
  networks:
    - {bridge: vmbr0, address: "10.0.20.1{index}/24"}
  health:
    - http: {port: 8080, path: /healthz}
  update: {canary: 1}
  rollback: {mode: auto}
