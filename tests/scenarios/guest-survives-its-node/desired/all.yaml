apiVersion: qlop/v1
kind: Cluster
metadata: {name: clinic}
spec:
  nodes: [pve1, pve2, pve3]
  storages: [tank, nas]
  vmidRange: 10000-10999
  interval: 30s
---
apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, full: true, storage: tank}}
  memory: 2GiB
  survive: {maxDataLoss: 5m}
