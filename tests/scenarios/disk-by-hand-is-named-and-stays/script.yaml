base: web
script:
  - {at: 1, replace: {web.yaml: ["agent: true", "agent: true\n  changes: {byHand: ask}"]}}
  - {at: 20, hand: "PUT /nodes/pve1/qemu/10000/config memory=4096 scsi1=nas:50"}
  - {at: 200, order: approve web 1h}
until: converged
expect: {ready: 1, sent: {"*": 1, "PUT */config": 1}}
