base: web
start: empty
script:
  - {at: 0, manifests: vanish}
  - {at: 0, sim: backup 100 pbs}
  - {at: 0, sim: pbs pbs list 60}
  - {at: 5, manifests: back}
  - {at: 100, order: confirm-missing all 1h}
until: converged
limit: 400
expect: {ready: 1, sent: {"POST */clone": 1}}
