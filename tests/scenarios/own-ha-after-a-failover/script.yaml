base: own-ha
start: empty
slow: replication and PVE HA take their time
script:
  - {at: 150, order: approve ha/vm:10000 1h}
  - {at: 300, sim: node pve1 down}
  - {at: 600, sim: node pve1 up}
  - {at: 601, order: drain pve2 1m}
  - {at: 798, sim: volume tank:vm-10000-cloudinit@pve1 remove}
until: 1000
expect: {ready: 1, sent: {"POST */migrate": 1, "POST */start": 1}}
