apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: local-lvm}}
  cloudInit: {user: admin}
  replicas: 3
  memory: 1GiB
  networks:
    - {bridge: vmbr0, address: "10.0.20.1{index}/24"}
  health:
    - http: {port: 8080, path: /healthz}
  update: {canary: 1}
  rollback: {mode: auto}
