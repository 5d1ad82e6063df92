apiVersion: qlop/v1
kind: Cluster
metadata: {name: clinic}
spec:
  nodes: [pve1, pve2, pve3]
  storages: [local, local-lvm, nas, tank, pbs]
  vmidRange: 10000-10999
  interval: 30s
  testNetwork: {bridge: vmbr9, storage: tank, vmids: 9900-9949, runner: 800}
---
apiVersion: qlop/v1
kind: RestoreTest
metadata: {name: daily}
spec:
  services: [web, files]
  schedule: "08:02"
