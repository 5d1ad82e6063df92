apiVersion: qlop/v1
kind: Cluster
metadata: {name: clinic}
spec:
  nodes: [pve1, pve2, pve3]
  policy: {prune: {mode: destroy, grace: 10s, backup: notNeeded}}
