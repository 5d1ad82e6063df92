base: web
slow: several migrations
script:
  - {at: 20, replace: {cluster.yaml: ["  interval:", "  maintenance: [pve2]\n  interval:"]}}
  - {at: 200, hand: POST /nodes/pve3/qemu/500/status/stop}
until: converged
expect: {ready: 2, sent: {"*": 1}}
