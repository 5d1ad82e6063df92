base: web
slow: several migrations
script:
  - {at: 20, order: drain pve1 1m}
  - {at: 23, sim: node pve2 down}
until: converged
expect: {ready: 2}
