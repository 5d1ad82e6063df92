base: web
grants: [POOLS]
script:
  - {at: 5, hand: "POST /pools poolid=ward"}
  - {at: 6, hand: "PUT /pools poolid=ward vms=10000"}
  - {at: 70, replace: {web.yaml: ["agent: true", "agent: true\n  pool: none"]}}
until: converged
expect: {ready: 1, sent: {"*": 3, "PUT /pools": 1}}
