apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  replicas: 3
  source: {clone: {template: base, follow: true}}
  whenMissing: recreate
  memory: 1GiB
  networks: [{bridge: vmbr0, vlan: 20, address: "10.0.20.1{index}/24", gateway: 10.0.20.1}]
  cloudInit: {user: admin}
  health: [{http: {port: 8080, path: /healthz}}]
  update: {batchSize: 2, pauseAfterCanary: 2m}
  publish: {port: 8080, host: web.example}
