base: own-ha
start: empty
slow: replication and PVE HA take their time
script:
  - {at: 150, order: approve ha/vm:10000 1h}
  - {at: 200, sim: "guest 10000 app needs memory=2048"}
  - {at: 300, replace: {db.yaml: ["memory: 2GiB", "memory: 4GiB"]}}
  - {at: 700, replace: {db.yaml: ["memory: 4GiB", "memory: 2GiB"]}}
until: 1000
expect: {ready: 1, sent: {"POST */reboot": 1, "POST */rollback": 1, "POST */start": 1}}
