base: own-ha
start: empty
slow: replication and PVE HA take their time
script:
  - {at: 150, order: approve ha/vm:10000 1h}
  - {at: 300, replace: {db.yaml: ["power: running", "power: stopped"]}}
  - {at: 400, replace: {db.yaml: ["power: stopped", "power: running\n  shutdown: {thenStop: true}"]}}
  - {at: 500, replace: {db.yaml: ["power: running", "power: stopped"]}}
  - {at: 600, replace: {db.yaml: ["power: stopped", "power: running"]}}
  - {at: 700, sim: guest 10000 crash}
  - {at: 800, sim: fault task-fails task=qmstart seconds=0.5 times=all}
  - {at: 800, sim: guest 10000 crash}
  - {at: 1050, sim: faults clear}
  - {at: 1100, as_root: db}
until: 1300
expect: {ready: 1, sent: {"POST */shutdown": 2, "POST */start": 4}}
