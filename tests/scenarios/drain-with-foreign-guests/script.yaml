base: web
slow: several migrations
script:
  - {at: 20, order: drain pve1 1m}
  - {at: 100, hand: POST /nodes/pve1/qemu/501/migrate target=pve3 online=1}
  - {at: 200, order: drain pve1+unmanaged 1m}
  - {at: 400, order: undrain pve1 1m}
until: converged
expect: {ready: 1, sent: {"POST */500/migrate": 2, "*": 4}}
