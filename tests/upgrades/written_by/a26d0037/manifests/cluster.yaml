apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec:
  nodes: [pve1, pve2, pve3]
  vmidRange: 10000-10099
  interval: 1s
  policy:
    prune: never
    timezone: Asia/Jakarta
    windows: [{name: night, days: [mon-thu], start: "23:00", end: "04:00"}]
  pools: [{name: wards}]
  defaults:
    onBoot: true
    agent: true
    dns: {servers: [192.0.2.2], search: [example.org]}
---
apiVersion: qlop/v1
kind: Profile
metadata: {name: debian}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, full: true, storage: local-lvm}}
  cpu: {sockets: 1, cores: 2, type: x86-64-v2-AES}
  memory: 1GiB
  osType: l26
  scsiController: virtio-scsi-single
  disks: [{slot: scsi0, size: 4GiB, discard: true, ssd: true, iothread: true}]
  bootOrder: [scsi0]
  cloudInit:
    user: admin
    sshKeys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOUQSN2lFGLYMcyV0Z/6r1oSGt4RLTyxfXh1hKckkCQ8 ani]
