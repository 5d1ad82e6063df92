apiVersion: qlop/v1
kind: Cluster
metadata: {name: clinic}
spec:
  nodes: [pve1, pve2, pve3]
  storages: [local, local-lvm, nas]
  vmidRange: 10000-10999
  interval: 30s
---
apiVersion: qlop/v1
kind: Service
metadata: {name: router}
spec:
  type: vm
  source:
    image:
      url: https://files.example/router/router-1.img.xz
      checksum: abababababababababababababababababababababababababababababababab
  memory: 1GiB
  disks: [{slot: scsi0, size: 8GiB, storage: local-lvm}]
