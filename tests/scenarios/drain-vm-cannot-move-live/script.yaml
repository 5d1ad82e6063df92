base: web
slow: several migrations
script:
  - {at: 5, hand: POST /nodes/pve1/qemu/10000/snapshot snapname=before}
  - {at: 20, order: drain pve1 1m}
  - {at: 50, sim: fault task-fails task=qmigrate seconds=0.5}
  - {at: 60, order: approve web 1h}
  - {at: 300, order: approve web 1h}
until: converged
expect: {ready: 1, sent: {"*/shutdown": 2, "*/migrate": 2, "*/start": 2}}
