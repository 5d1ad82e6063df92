base: own-ha
start: empty
slow: replication and PVE HA take their time
script:
  - {at: 150, order: approve ha/vm:10000 1h}
  - {at: 300, order: drain pve1 1m}
  - {at: 500, sim: node pve1 down}
  - {at: 520, replace: {files.yaml: ["power: stopped", "power: running"]}}
  - {at: 700, sim: node pve1 up}
  - {at: 705, order: undrain pve1 1m}
  - {at: 900, order: approve files 1h}
until: 1300
expect: {ready: 2, sent: {"POST */migrate": 4}}
