base: trio
script:
  - {at: 700, sim: guest 10000 hang-app}
  - {at: 710, sim: "fault 595 route='POST */status/*' times=all"}
  - {at: 1640, sim: guest 10000 recover}
  - {at: 1641, sim: faults clear}
until: 2000
expect: {ready: 1}
