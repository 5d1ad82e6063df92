base: own-ha
start: empty
slow: replication and PVE HA take their time
script:
  - {at: 150, order: approve ha/vm:10000 1h}
  - {at: 295, order: drain pve2 1m}
  - {at: 300, replace: {db.yaml: ["nodes: [pve1, pve2], preferred: [pve1]", "nodes: [pve3, pve2], preferred: [pve3]"]}}
until: 1000
expect: {ready: 1, sent: {"POST */migrate": 1}}
