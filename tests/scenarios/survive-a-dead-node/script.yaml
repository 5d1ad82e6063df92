base: surviving
start: empty
script:
  - {at: 150, order: approve ha/vm:10000 1h}
  - {at: 400, sim: node pve1 down}
  - {at: 900, sim: node pve1 up}
until: 1200
slow: twenty minutes of replication
expect: {ready: 1}
