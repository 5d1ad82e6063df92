apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  replicas: 1
  source: {clone: {template: base}}
  memory: 1GiB
  placement: {nodes: [pve1]}
  networks: [{bridge: vmbr0, address: "10.10.20.1{index}/24", gateway: 10.10.20.1}]
  cloudInit: {user: admin}
