base: trio
script:
  - {at: 100, hand: "POST /cluster/ha/resources sid=vm:10000 state=started"}
  - {at: 300, sim: "guest 10000 hang-app"}
  - {at: 900, sim: "guest 10000 hang"}
until: 1400
expect: {ready: 1, sent: {"POST */agent/exec": 1, "POST */status/reset": 1}}
