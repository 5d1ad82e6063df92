apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  memory: 6GiB
  placement: {nodes: [pve1]}
  replicas: 3
