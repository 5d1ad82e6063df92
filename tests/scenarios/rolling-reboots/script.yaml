base: trio
script:
  - {at: 19, hand: POST /nodes/pve2/qemu/10001/status/stop}
  - {at: 31, replace: {web.yaml: ["memory: 2GiB", "memory: 3GiB"]}}
until: converged
expect: {ready: 3, sent: {"POST */reboot": 3, "POST */start": 1}}
