base: trio
script:
  - {at: 300, sim: lock 10000 backup}
  - {at: 301, sim: guest 10000 hang-app}
  - {at: 610, sim: guest 10000 recover}
  - {at: 610, sim: unlock 10000}
  - {at: 1300, order: suspend web 5m}
  - {at: 1301, sim: guest 10000 hang-app}
  - {at: 1540, sim: guest 10000 recover}
  - {at: 1540, sim: guest 10000 agent block}
  - {at: 1800, sim: guest 10000 agent allow}
  - {at: 1900, order: suspend web 5m}
  - {at: 1901, sim: guest 10000 hang-app}
  - {at: 2199, sim: guest 10000 recover}
  - {at: 2300, sim: lock 10000 backup}
  - {at: 2301, sim: guest 10000 hang-app}
  - {at: 2600, sim: unlock 10000}
until: 2900
expect: {ready: 1, sent: {"POST */status/reboot": 1}}
