apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: tank}}
  memory: 2GiB
  placement: {preferred: [pve1]}
