base: own-ha
start: empty
slow: replication and PVE HA take their time
script:
  - {at: 150, order: approve all 1h}
  - {at: 300, order: restart files 10m}
until: 450
expect: {ready: 2, sent: {"POST */status/shutdown": 1, "POST */status/reboot": 0}}
