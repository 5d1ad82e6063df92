apiVersion: qlop/v1
kind: Service
metadata: {name: k6}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  memory: 1GiB
  agent: true
