base: trio
script:
  - {at: 100, sim: guest 10000 agent hang}
  - {at: 500, sim: guest 10000 agent answer}
  - {at: 600, sim: guest 10000 hang}
until: 1140
expect: {ready: 1, sent: {"POST */status/reboot": 1, "POST */status/reset": 1}}
