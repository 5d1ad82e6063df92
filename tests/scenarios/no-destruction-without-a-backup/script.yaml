base: mixed
script:
  - {at: 20, delete: web.yaml}
  - {at: 1200, hand: POST /nodes/pve2/vzdump vmid=10001 storage=nas mode=stop}
until: converged
limit: 3600
expect: {ready: 2, sent: {"*": 4, "DELETE */10001": 1}}
