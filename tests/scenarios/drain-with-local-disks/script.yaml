base: web
runs_in: 500
slow: several migrations
script:
  - {at: 10, kill_when: migrate sent}
  - {at: 20, order: drain pve1 1m}
  - {at: 30, qlop: start}
  - {at: 200, order: approve files 1h}
  - {at: 400, sim: node pve1 down}
  - {at: 500, sim: node pve1 up}
  - {at: 560, order: undrain pve1 1m}
  - {at: 700, order: approve files 1h}
until: converged
expect: {ready: 3, sent: {"POST */migrate": 6, "*": 6}}
