base: web
script:
  - {at: 5, sim: fault task-fails task=qmigrate times=3 seconds=1}
  - {at: 10, order: drain pve1 1m}
  - {at: 100, order: undrain pve1 1m}
until: converged
expect: {ready: 1, sent: {"POST */migrate": 5, "*": 5}}
