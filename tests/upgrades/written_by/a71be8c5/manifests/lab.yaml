apiVersion: qlop/v1
kind: Service
metadata: {name: lab}
spec:
  profiles: [debian]
  source: {clone: {template: debian-12-cloud}}
  health: [{agent: true, interval: 1s}]
