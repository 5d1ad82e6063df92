# A Debian 13 VM, cloned from the template that qlop builds (template.yaml).
apiVersion: qlop/v1
kind: Profile
metadata:
  name: debian-vm
spec:
  type: vm
  source:
    clone:
      template: debian
      full: true
      storage: local-lvm
  cpu:
    sockets: 1
    cores: 2
    # `host` would be faster, but the nodes have different CPUs: live migration would fail.
    type: x86-64-v2-AES
  osType: l26
  scsiController: virtio-scsi-single
  disks:
    # The disk of the template, enlarged to this size. `source` sets its storage, so there is
    # no `storage` here.
    - slot: scsi0
      size: 16GiB
      discard: true
      ssd: true
      iothread: true
  cloudInit:
    user: admin
    # Replace this key with your own: the content of a .pub file.
    sshKeys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOUQSN2lFGLYMcyV0Z/6r1oSGt4RLTyxfXh1hKckkCQ8 it@rsu-queen-latifa
  bootOrder: [scsi0]
---
# A Debian 13 container. It starts in half a second and needs little memory. A migration
# restarts it.
apiVersion: qlop/v1
kind: Profile
metadata:
  name: debian-container
spec:
  type: container
  source:
    # qlop lets PVE download the archive.
    archive: debian-13
  cpu: {cores: 1}
  swap: 512MiB
  rootfs: {storage: local-lvm, size: 8GiB}
  container:
    unprivileged: true
    features: {nesting: true}
    timezone: Asia/Jakarta
  changes: {fields: {placement: do}}
