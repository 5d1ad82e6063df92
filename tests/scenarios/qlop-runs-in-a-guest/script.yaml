base: web
runs_in: 10000
script:
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 2GiB\n  power: stopped"]}}
  - {at: 120, replace: {web.yaml: ["memory: 2GiB\n  power: stopped", "memory: 3GiB"]}}
  - {at: 200, order: approve web 1h}
  - {at: 300, hand: POST /nodes/pve1/qemu/10000/status/reboot}
until: converged
expect: {ready: 1, sent: {"*": 1, "PUT */config": 1}}
