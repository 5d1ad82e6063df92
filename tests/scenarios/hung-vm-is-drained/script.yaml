base: web
script:
  - {at: 5, hand: POST /nodes/pve1/qemu/10000/snapshot snapname=before}
  - {at: 15, sim: guest 10000 hang}
  - {at: 20, order: drain pve1 1m}
  - {at: 60, order: approve web 1h}
  - {at: 300, order: approve web 1h}
until: converged
transcript: short
expect: {ready: 1, sent: {"*/shutdown": 2, "*/migrate": 1, "*/start": 1}}
