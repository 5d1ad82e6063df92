apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  replicas: 3
  source: {clone: {template: debian-12-cloud, storage: local-lvm}}
  memory: 2GiB
  networks:
    - {bridge: vmbr0, vlan: 20, address: "10.0.20.1{index}/24", gateway: 10.0.20.1}
  cloudInit: {user: admin}
  agent: true
  health:
    - http: {port: 8080, path: /healthz}
  changes: {fields: {provision: do}}
  rollback: {mode: auto, watch: 2m}
  provision:
    playbooks: [provision/web/site.yml]
