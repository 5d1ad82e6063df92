base: web
grants: [POOLS]
script:
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  pool: production"]}}
  - {at: 60, sim: guest 10000 pool none}
  - {at: 120, sim: guest 10000 pool test}
until: converged
expect: {ready: 1, sent: {"*": 9, "PUT /pools": 3}}
