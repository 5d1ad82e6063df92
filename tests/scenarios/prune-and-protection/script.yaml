base: mixed
script:
  - {at: 10, hand: "PUT /nodes/pve2/qemu/10001/config protection=1"}
  - {at: 20, delete: web.yaml}
  - {at: 200, hand: "PUT /nodes/pve2/qemu/10001/config protection=0"}
until: converged
expect: {ready: 2, sent: {"*": 3, "DELETE */10001": 1}}
