base: balanced
slow: five guests are created and equipped first
script:
  - {at: 200, sim: guest 10003 agent hang}
  - {at: 600, sim: guest 10001 hang-app}
  - {at: 900, order: restart web-1 1h}
  - {at: 1000, sim: guest 10003 hang}
until: 1200
expect: {sent: {"POST */reboot": 1}}
