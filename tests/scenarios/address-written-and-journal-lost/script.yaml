base: web
script:
  - {at: 20, replace: {web.yaml: ["10.0.20.11", "10.0.20.31"]}}
  - {at: 50, kill_when: configure ended}
  - {at: 60, order: approve web 1h}
  - {at: 90, journal: lost}
  - {at: 100, qlop: start}
until: converged
expect: {ready: 1, sent: {"PUT */config": 1, "POST */reboot": 1, "PUT */cloudinit": 0}}
