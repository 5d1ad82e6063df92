apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec: {nodes: [pve1, pve2, pve3]}
