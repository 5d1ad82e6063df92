base: own-ha
start: empty
slow: replication and PVE HA take their time
script:
  - {at: 150, order: approve ha/vm:10000 1h}
  - {at: 300, replace: {db.yaml: ["memory: 2GiB", "memory: 3GiB"]}}
  - {at: 900, sim: "guest 10001 hang-app"}
until: 1300
expect: {ready: 3, sent: {"POST */reboot": 4, "POST */start": 3}}
