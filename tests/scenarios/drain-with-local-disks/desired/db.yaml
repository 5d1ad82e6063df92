apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: local-lvm}}
  memory: 4GiB
  placement: {preferred: [pve1]}
