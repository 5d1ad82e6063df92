start: empty
slow: replication runs every minute
script:
  - {at: 400, order: approve ha/vm:10000 1h}
  - {at: 900, sim: node pve1 down}
  - {at: 1500, sim: node pve1 up}
until: 2100
expect: {ready: 1}
