apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  replicas: 2
  source: {clone: {template: debian-12-cloud, storage: local-lvm}}
  memory: 2GiB
  cpu: {cores: 2}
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
  publish: {port: 8080, host: web.example}
  windows: [{name: early, cron: '0 8 * * *', duration: 1h}]
  loadTest: {production: true, runner: k6, port: 8080, duration: 20s}
