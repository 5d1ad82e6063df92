base: own-ha
start: empty
slow: replication and PVE HA take their time
script:
  - {at: 150, order: approve ha/vm:10000 1h}
  - {at: 300, replace: {db.yaml: ["debian-12-cloud", "debian-13-cloud"]}}
  - {at: 1000, delete: db.yaml}
until: 2200
expect: {ready: 1, sent: {"POST */move_disk": 1, "DELETE */qemu/*": 2}}
