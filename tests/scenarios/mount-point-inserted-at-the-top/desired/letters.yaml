apiVersion: qlop/v1
kind: Service
metadata: {name: letters}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  vmid: 10050
  memory: 512MiB
  rootfs: {storage: local-lvm, size: 2GiB}
  mountPoints:
    - {path: /srv/scans, storage: local-lvm, size: 4GiB}
