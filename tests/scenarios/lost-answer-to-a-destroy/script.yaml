base: mixed
script:
  - {at: 10, sim: fault half route="DELETE *"}
  - {at: 20, delete: web.yaml}
until: converged
expect: {ready: 2, sent: {"*": 3, "DELETE *": 1}}
