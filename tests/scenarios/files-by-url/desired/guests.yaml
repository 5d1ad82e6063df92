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
      url: https://files.example/router/router-1.qcow2
      checksum: https://files.example/router/SHA256SUMS
  memory: 1GiB
  disks: [{slot: scsi0, size: 8GiB, storage: local-lvm}]
---
apiVersion: qlop/v1
kind: Service
metadata: {name: dns}
spec:
  type: container
  source: {archive: debian-13}
  memory: 512MiB
  rootfs: {size: 4GiB, storage: local-lvm}
