base: web
script:
  - {at: 1, replace: {web.yaml: ["agent: true", "agent: true\n  changes: {byHand: ask}"]}}
  - {at: 20, hand: "PUT /nodes/pve1/qemu/10000/config tags=qlop;web;urgent"}
  - {at: 200, replace: {web.yaml: ["tags: [web]", "tags: [web, urgent]"]}}
until: converged
expect: {ready: 1, sent: 0}
