base: web
script:
  - {at: 1, replace: {web.yaml: ["agent: true", "agent: true\n  changes: {byHand: ask}"]}}
  - {at: 20, hand: "POST /nodes/pve1/qemu/10000/status/shutdown"}
  - {at: 300, order: approve web 1h}
  - {at: 500, sim: guest 10000 crash}
until: converged
expect: {ready: 1, sent: {"*": 2, "POST */start": 2}}
