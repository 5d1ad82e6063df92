apiVersion: qlop/v1
kind: Service
metadata: {name: files}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  memory: 1GiB
  rootfs: {storage: local-lvm, size: 4GiB}
  networks: [{bridge: vmbr0}]
  placement: {preferred: [pve1], spread: false}
  replicas: 2
