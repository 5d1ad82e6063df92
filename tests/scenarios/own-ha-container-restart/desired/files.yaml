apiVersion: qlop/v1
kind: Service
metadata: {name: files}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  memory: 1GiB
  rootfs: {storage: tank, size: 8GiB}
  container: {unprivileged: true}
  placement: {preferred: [pve1]}
  changes: {impact: {downtime: do}}
  survive: {maxDataLoss: 5m}
