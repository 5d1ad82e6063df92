apiVersion: qlop/v1
kind: Service
metadata: {name: photos}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  memory: 1GiB
  rootfs: {storage: local-lvm, size: 8GiB}
  mountPoints: [{path: /photos, volume: "tank:subvol-999-photos"}]
  networks: [{bridge: vmbr0}]
