apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec:
  nodes: [pve1, pve2, pve3]
  vmidRange: 10000-10099
  interval: 1s
  policy: {backoff: {first: 1s, max: 5s}}
  defaults: {update: {readyAfter: 1s}}
