base: mixed
script:
  - {at: 10, hand: "POST /nodes/pve2/vzdump vmid=10001 storage=nas mode=snapshot"}
  - {at: 60, delete: web.yaml}
  - {at: 4500, note: "the grace period is over, but the only backup is from before the shutdown"}
  - {at: 4600, hand: "POST /nodes/pve2/vzdump vmid=10001 storage=nas mode=stop"}
until: converged
limit: 9000
expect: {ready: 2, sent: {"*": 4, "POST */shutdown": 1, "DELETE */10001": 1}}
