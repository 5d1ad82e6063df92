base: web
script:
  - {at: 1, replace: {web.yaml: ["agent: true", "agent: true\n  changes: {byHand: ask}"]}}
  - {at: 20, hand: "PUT /nodes/pve1/qemu/10000/config memory=4096"}
  - {at: 22, hand: "POST /nodes/pve1/qemu/10000/status/reboot"}
  - {at: 300, order: approve web 1h}
until: converged
expect: {ready: 1, sent: {"*": 2, "PUT */config": 1, "POST */reboot": 1}}
