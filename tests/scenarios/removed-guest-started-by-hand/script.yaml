base: mixed
script:
  - {at: 20, delete: web.yaml}
  - {at: 1500, hand: "POST /nodes/pve2/qemu/10001/status/start"}
until: converged
limit: 9000
expect: {ready: 2, sent: {"*": 4, "POST */shutdown": 2, "DELETE */10001": 1}}
