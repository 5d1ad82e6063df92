base: web
script:
  - {at: 20, replace: {web.yaml: ["memory: 2GiB", "memory: 4GiB\n  changes: {writeAhead: true}"]}}
  - {at: 200, hand: POST /nodes/pve1/qemu/10000/status/reboot}
until: converged
expect: {ready: 1, sent: {"*": 1, "PUT */config": 1}}
