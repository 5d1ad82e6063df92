base: web
grants: [POOLS]
script:
  - {at: 10, replace: {cluster.yaml: ["interval: 30s", "interval: 30s\n  policy: {prune: destroy}\n  pools:\n    - {name: hospital, comment: Patients depend on it}\n    - {name: production}"]}}
  - {at: 11, replace: {web.yaml: ["agent: true", "agent: true\n  pool: hospital"]}}
  - {at: 200, hand: "PUT /pools poolid=hospital 'comment=For tests [qlop/v1 clinic pool/hospital]'"}
  - {at: 400, sim: guest 10000 pool none}
  - {at: 400, hand: DELETE /pools poolid=hospital}
  - {at: 700, replace: {cluster.yaml: ["    - {name: hospital, comment: Patients depend on it}\n", ""]}}
  - {at: 1000, replace: {web.yaml: ["pool: hospital", "pool: production"]}}
until: 1400
expect: {ready: 1}
