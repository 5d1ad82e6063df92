apiVersion: qlop/v1
kind: Service
metadata: {name: render}
spec:
  type: vm
  replicas: 2
  source: {clone: {template: debian-12-cloud, storage: nas}}
  memory: 2GiB
  pciDevices: [{mapping: gpu}]
