base: mixed
script:
  - {at: 20, delete: web.yaml}
until: converged
expect: {ready: 2, sent: {"*": 3, "POST */shutdown": 1, "DELETE */10001": 1}}
